/* The registry of schemas, whatever the protocol that asks: which schemas there are, under which
 * ids, and whether the next one of a subject gets along with those before it.
 *
 * PostgreSQL keeps them (sql/functions/registry) and gives the numbers; schemas/ understands them.
 * What takes both is here: a schema is compared on a worker with what PostgreSQL has said, and
 * registered only if that is still so. What takes PostgreSQL alone is asked by the statements
 * below. */
#ifndef PGCURSUS_REGISTRY_REGISTRY_H
#define PGCURSUS_REGISTRY_REGISTRY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "auth/acls.h"
#include "base/slice.h"
#include "db/control.h"
#include "registry/format/schema.h"

struct json_object;
struct request;

struct registry_reference {
  struct slice name, subject;
  int32_t version;
};

enum registry_outcome {
  REGISTRY_DONE,
  REGISTRY_INVALID,      /* it is no schema: `reason` says why */
  REGISTRY_INCOMPATIBLE, /* `reason` has a line for each */
  REGISTRY_FAILED,       /* PostgreSQL has refused it, or cannot be asked: see `result` */
};

/* Valid during the callback. */
struct registry_answer {
  enum registry_outcome outcome;
  struct slice reason;
  struct slice serialized; /* of registry_serialize() */
  int32_t schema_id, version;
  struct slice guid;                   /* of registry_register() */
  const struct control_result *result; /* of registry_find(): a row of enum schema_column */
};

/* A schema that somebody brings along. The caller fills a zeroed struct in the request's arena;
 * texts are valid for PostgreSQL and stay so until the answer. Until then the request's `state` is
 * this struct. */
struct registry_draft {
  struct slice subject;
  enum schema_type type;
  struct slice text;
  const struct registry_reference *references;
  size_t reference_count;
  void (*on_done)(struct request *request, const struct registry_answer *answer);
  bool keeps_normal_form; /* of the text, in its place */
  bool with_deleted;      /* for registry_find() */
  int32_t version;        /* for registry_compare(), and with an id */
  int32_t schema_id;      /* see registry_register(); 0: none */

  /* private to registry.c */
  void (*on_parsed)(struct request *request);
  struct schema *schema;
  struct slice normal_form;
  struct slice serialized;
  uint8_t fingerprint[32];
  const PGresult *imports; /* what it refers to */
  const PGresult *earlier; /* those that it is just compared with */
  struct slice reason;     /* without data: nothing is wrong */
  int64_t revision;
  bool is_new;        /* it is to be registered */
  bool is_serialized; /* likewise */
};

/* Reads an array of {name, subject, version} into the arena; NULL is an empty one. False: it is
 * something else. */
bool registry_read_references(struct request *request, struct json_object *list,
                              const struct registry_reference **references, size_t *count);

/* Makes it the subject's next version, unless it is one already: then these numbers are given. With
 * an id it is taken over from another registry: under that id, as `version` or, if that is 0, as
 * the next one, and without a comparison. */
void registry_register(struct request *request, struct registry_draft *draft);

/* Finds the version of the subject that has this schema, however it is written there. */
void registry_find(struct request *request, struct registry_draft *draft);

/* Whether it gets along with the subject's schemas: with those that its compatibility names, or
 * with `version` alone if that is not 0; REGISTRY_LATEST is the latest, if there is one. */
#define REGISTRY_LATEST (-1)
void registry_compare(struct request *request, struct registry_draft *draft);

/* Gives a schema that is registered the form that some serialisers ask for
 * (registry/format/schema.h). It takes no subject, and asks for no rights. */
void registry_serialize(struct request *request, struct registry_draft *draft);

/* Whether the client may do something with a subject, which entries know as the topic
 * _schema_SUBJECT. What takes a permission takes that too. */
bool registry_allows(struct request *request, struct slice subject, enum acl_operation operation);

/* A name that a subject may have. */
bool registry_name_is_valid(struct slice subject);

/* "AVRO" and so on, in any case; false: there is none of this name. */
extern const char *const schema_type_names[];
#define SCHEMA_TYPES 3
bool schema_type_find(struct slice name, enum schema_type *type);

/* The word for a compatibility as PostgreSQL has it, for one in any case, with underscores or
 * without: BACKWARD_TRANSITIVE. NULL: there is none of this name. */
const char *registry_find_compatibility(struct slice name);

/* As the functions of these names explain. */
extern const struct control_statement find_schema, schema_of_id, schema_of_guid, list_schemas,
    list_subjects, list_subject_versions, list_schema_referrers, delete_subject_versions,
    read_subject_settings, set_subject_settings;
enum schema_column {
  SCHEMA_ID,
  SCHEMA_VERSION,
  SCHEMA_TYPE,
  SCHEMA_TEXT,
  SCHEMA_REFERS_TO, /* a JSON array of {name, subject, version}, or NULL */
  SCHEMA_GUID,      /* by which some records name it */
  SCHEMA_SUBJECT,   /* of list_schemas */
};
enum schema_of_id_column {
  MEANING_TYPE,
  MEANING_TEXT,
  MEANING_REFERS_TO,
  MEANING_SUBJECTS, /* an array, with ... */
  MEANING_VERSIONS, /* ... that of the versions there */
  MEANING_LAST_ID,
  MEANING_ID,
  MEANING_GUID,
};
enum subject_settings_column {
  SETTINGS_COMPATIBILITY,
  SETTINGS_MODE,
  SETTINGS_OWN_COMPATIBILITY,
  SETTINGS_OWN_MODE,
};

#endif
