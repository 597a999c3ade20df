/* Kafka's topic configs: their types, defaults, valid values and effect in pgcursus. */
#ifndef PGCURSUS_TOPIC_TOPIC_CONFIGS_H
#define PGCURSUS_TOPIC_TOPIC_CONFIGS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"
#include "db/control.h"

enum topic_config_type {
  TOPIC_CONFIG_BOOLEAN,
  TOPIC_CONFIG_STRING,
  TOPIC_CONFIG_INT,
  TOPIC_CONFIG_LONG,
  TOPIC_CONFIG_DOUBLE,
  TOPIC_CONFIG_LIST,
};

/* A config that affects record semantics is either enforced or rejected. */
enum topic_config_effect {
  TOPIC_CONFIG_ENFORCED = 1, /* stored and acted on */
  TOPIC_CONFIG_DEFAULT_ONLY, /* any value but the default is rejected */
  TOPIC_CONFIG_STORAGE_ONLY, /* applies only to Kafka's storage: stored, but has no effect */
};

struct topic_config {
  const char *name;
  enum topic_config_effect effect;
  enum topic_config_type type;
  const char *initial; /* Kafka's default; see broker_settings_topic_default() */
  const char *choices; /* allowed values, comma-separated; NULL: any */
  int64_t min, max;    /* integer range; max 0: the type's maximum */
  const char *column;  /* its name for set_topic_configs(); NULL: kept in topic_configs */
  const char *synonym; /* the broker config that supplies the default (KIP-226); may be NULL */
  bool synonym_lacks_default; /* Kafka lists the synonym only if the broker sets it */
  bool is_unlisted;           /* not in Kafka 4, and described only if it is set */
  const char *hint;           /* DEFAULT_ONLY: why other values are rejected */
};

extern const struct topic_config topic_configs[];
extern const unsigned topic_config_count;

/* NULL if the name is unknown. */
const struct topic_config *topic_config_find(struct slice name);

/* Validates a value for a config. Returns NULL, or an error message in `arena` that names the
 * config and the value. */
const char *topic_config_check(const struct topic_config *config, struct slice value,
                               struct arena *arena);

/* A valid value as Kafka describes it: without white space, plus signs, leading zeros or repeated
 * choices, and with booleans in lower case. */
struct slice topic_config_normalize(const struct topic_config *config, struct slice value,
                                    struct arena *arena);

/* Adds a config to one of the two JSON objects that set_topic_configs() takes. A value without data
 * becomes null, which restores the default. */
void topic_config_append(const struct topic_config *config, struct slice value,
                         struct buffer *columns, struct buffer *others);

/* Wraps the members in a JSON object in the arena, and releases the buffer. */
struct slice topic_config_end(struct buffer *members, struct arena *arena);

/* APPEND and SUBTRACT for list configs (KIP-339): adds the missing `items` at the end, or removes
 * them. */
struct slice topic_config_edit_list(struct slice list, struct slice items, bool removes,
                                    struct arena *arena);

#endif
