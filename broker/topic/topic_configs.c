#include "topic/topic_configs.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "base/text_json.h"

#define CONFIG(effect, name, type, initial, minimum, maximum, choices, remark) \
  { name, TOPIC_CONFIG_##effect, TOPIC_CONFIG_##type, initial, choices, remark }

const struct topic_config topic_configs[] = {
#include "topic_config_rows.h"
};
const unsigned topic_config_count = sizeof topic_configs / sizeof *topic_configs;

const struct topic_config *topic_config_find(struct slice name) {
  for (unsigned i = 0; i < topic_config_count; i++) {
    if (slice_equals_text(name, topic_configs[i].name)) return &topic_configs[i];
  }
  return NULL;
}

/* Kafka ignores white space around values and around the items of a list. */
static bool is_among(struct slice value, struct slice choices) {
  struct slice choice;
  while (text_take_item(&choices, ',', &choice)) {
    if (slice_equals(text_trim(value), text_trim(choice))) return true;
  }
  return false;
}

const char *topic_config_append(struct buffer *members, struct slice name, struct slice value,
                                struct arena *arena) {
  if (!text_is_storable(name) || !text_is_storable(value)) {
    return arena_format(arena, "invalid config \"%.*s\": expected UTF-8 text without NUL",
                        SLICE_PRINT(text_truncate(name, 249)));
  }
  buffer_append_u8(members, members->length ? ',' : '{');
  text_append_json_string(members, name);
  buffer_append_u8(members, ':');
  if (value.data) {
    text_append_json_string(members, value);
  } else {
    buffer_append_text(members, "null");
  }
  return NULL;
}

struct slice topic_config_end(struct buffer *members, struct arena *arena) {
  buffer_append_text(members, members->length ? "}" : "{}");
  struct slice object = slice_text(arena_copy_text(arena, buffer_slice(members)));
  buffer_release(members);
  return object;
}

static void append_items(struct buffer *out, struct slice items, struct slice others) {
  struct slice item;
  while (text_take_item(&items, ',', &item)) {
    item = text_trim(item);
    if (is_among(item, others)) continue;
    if (out->length) buffer_append_u8(out, ',');
    buffer_append_slice(out, item);
  }
}

/* Repeated items are removed only from a list of choices, where that takes linear time. */
static struct slice normalize_list(const struct topic_config *config, struct slice list,
                                   struct arena *arena) {
  struct buffer out = {0};
  struct slice item;
  while (text_take_item(&list, ',', &item)) {
    append_items(&out, item, config->choices ? buffer_slice(&out) : slice_of(NULL, 0));
  }
  struct slice normalized = slice_text(arena_copy_text(arena, buffer_slice(&out)));
  buffer_release(&out);
  return normalized;
}

struct slice topic_config_normalize(const struct topic_config *config, struct slice value,
                                    struct arena *arena) {
  value = text_trim(value);
  const char *text = arena_copy_text(arena, value);
  switch (config->type) {
    case TOPIC_CONFIG_BOOLEAN:
      return slice_text(strcasecmp(text, "true") == 0 ? "true" : "false");
    case TOPIC_CONFIG_INT:
    case TOPIC_CONFIG_LONG:
      return slice_text(arena_format(arena, "%lld", strtoll(text, NULL, 10)));
    case TOPIC_CONFIG_LIST:
      return normalize_list(config, value, arena);
    default:
      return slice_text(text);
  }
}

struct slice topic_config_edit_list(struct slice list, struct slice items, bool removes,
                                    struct arena *arena) {
  struct buffer out = {0};
  append_items(&out, list, removes ? items : slice_of(NULL, 0));
  if (!removes) append_items(&out, items, list);
  struct slice edited = slice_text(arena_copy_text(arena, buffer_slice(&out)));
  buffer_release(&out);
  return edited;
}
