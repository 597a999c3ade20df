/* The schema registry's route table, with the paths and error codes of the Confluent Schema
 * Registry API. It drives dispatch, validation and docs/reference/schemas.md. */
#include <string.h>

#include "base/text_json.h"
#include "http/registry_api/schemas.h"

/* ------------------------------------------------------------------ errors */

/* Confluent error codes; the first three digits are the HTTP status. Other errors use the status as
 * their code. */
static const struct {
  const char *error;
  int number;
} error_numbers[] = {
    {"subject_not_found", 40401},
    {"version_not_found", 40402},
    {"schema_not_found", 40403},
    {"deleted_already", 40404},
    {"not_deleted_yet", 40405},
    {"no_compatibility", 40408},
    {"no_mode", 40409},
    {"incompatible_schema", 40901},
    {"invalid_schema", 42201},
    {"version_not_next", 42201},
    {"invalid_version", 42202},
    {"invalid_compatibility", 42203},
    {"invalid_mode", 42204},
    {"mode_forbids", 42205},
    {"number_taken", 42205},
    {"import_needs_force", 42205},
    {"schema_in_use", 42206},
    {"invalid_subject", 42208},
    {"failed", 50001},
    {"outcome_unknown", 50001},
};

static void write_error(struct api_call *call, unsigned status, const char *error,
                        struct slice text) {
  int number = (int)status;
  for (size_t i = 0; i < sizeof error_numbers / sizeof *error_numbers; i++) {
    if (strcmp(error_numbers[i].error, error) == 0) number = error_numbers[i].number;
  }
  /* These two errors have different codes for a version than for a subject. */
  bool is_about_deleting = number == 40404 || number == 40405;
  if (is_about_deleting && api_text(call, "version").data) number += 2;
  buffer_append_format(&call->reply.body, "{\"error_code\":%d,\"message\":", number);
  text_append_json_string(&call->reply.body, text);
  buffer_append_u8(&call->reply.body, '}');
}

/* ------------------------------------------------------------------ routes */

#define SUBJECT \
  { .name = "subject", .help = "Subject name", .is_required = true }
#define VERSION \
  { .name = "version", .help = "Version number, or `latest`", .is_required = true }
#define ID \
  { .name = "id", .help = "Schema ID", .is_required = true, .type = DB_INT8 }
#define GUID                                                                          \
  {                                                                                   \
    .name = "guid", .help = "Schema GUID, a hash that is the same in all registries", \
    .is_required = true                                                               \
  }
/* New schemas get IDs above the highest one, so imports must leave headroom. */
#define MAX_IMPORT_ID 2000000000
#define NUMBER(title, text, min)                                                            \
  {                                                                                         \
    .name = title, .help = text, .type = DB_INT8, .minimum = min, .maximum = MAX_IMPORT_ID, \
    .otherwise = min, .has_default = true                                                   \
  }
#define FLAG(title, text) \
  { .name = title, .help = text, .type = DB_BOOL }
#define FORMAT                                                                           \
  {                                                                                      \
    .name = "format",                                                                    \
    .help =                                                                              \
        "`serialized` returns a Protobuf schema as a base64 `FileDescriptorProto`, and " \
        "`resolved` an Avro schema with the types that it references"                    \
  }
#define DELETED FLAG("deleted", "Include soft-deleted entries")
#define CONFIG                                                                                  \
  {.name = "compatibility",                                                                     \
   .help = "`NONE`, `BACKWARD`, `FORWARD` or `FULL`, the last three also with `_TRANSITIVE`"},  \
      {.name = "normalize", .help = "`true` stores new schemas in normalized form"}, {          \
    .name = "validateNewSchemas",                                                               \
    .help =                                                                                     \
        "`false` accepts invalid Avro defaults and namespaces, unless the schema is normalized" \
  }
#define MODE                                                                                     \
  {.name = "mode",                                                                               \
   .help =                                                                                       \
       "`READWRITE`, `READONLY`, `READONLY_OVERRIDE`, or `IMPORT` to import schemas with their " \
       "IDs; `null` removes the setting"},                                                       \
      FLAG("force", "Enter IMPORT mode although there are versions")
#define PREFERRED_SUBJECT \
  { .name = "subject", .help = "The subject to report, if it has the schema" }
#define CONTEXT_SUBJECT \
  { .name = "subject", .help = "A subject name, which must not name a context" }
#define PAGE                                        \
  NUMBER("offset", "Number of results to skip", 0), \
      NUMBER("limit", "Maximum number of results (-1: all)", -1)
#define SCHEMA                                                                             \
  {.name = "schema", .help = "Schema text"},                                               \
      {.name = "schemaType", .help = "`AVRO` (default), `JSON` or `PROTOBUF`"},            \
      {.name = "references",                                                               \
       .help = "Schema references: objects with `name`, `subject` and `version`"},         \
      {.name = "metadata", .help = "An object with `tags`, `properties` and `sensitive`"}, \
      FLAG("normalize", "Normalize the schema")

static const struct api_route routes[] = {
    {"GET",
     "/subjects",
     {OPERATION_DESCRIBE_SUBJECT},
     "Lists subjects.",
     {{.name = "subjectPrefix", .help = "Subject name prefix"},
      DELETED,
      FLAG("deletedOnly", "Return only soft-deleted entries"),
      PAGE},
     .handle = schemas_show_subjects},
    {"POST",
     "/subjects/{subject}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Looks up a schema under a subject.",
     {SUBJECT, SCHEMA, DELETED, FORMAT},
     .handle = schemas_find_version},
    {"DELETE",
     "/subjects/{subject}",
     {OPERATION_DELETE_SUBJECT, OPERATION_PURGE_SUBJECT},
     "Soft-deletes a subject. Its schemas remain readable by ID.",
     {SUBJECT, FLAG("permanent", "Permanently delete a soft-deleted subject and its schema IDs")},
     .handle = schemas_delete_subject},
    {"GET",
     "/subjects/{subject}/versions",
     {OPERATION_DESCRIBE_SUBJECT},
     "Lists the version numbers of a subject.",
     {SUBJECT, DELETED, FLAG("deletedOnly", "Return only soft-deleted entries"), PAGE},
     .handle = schemas_show_versions},
    {"POST",
     "/subjects/{subject}/versions",
     {OPERATION_REGISTER_SCHEMA, OPERATION_DESCRIBE_SUBJECT, OPERATION_ALTER_SUBJECT_CONFIGS},
     "Registers a schema as the next version, or returns its ID if it is already registered.",
     {SUBJECT,
      SCHEMA,
      NUMBER("id", "Schema ID to assign, in IMPORT mode", -1),
      {.name = "version",
       .help = "Version to assign. Outside IMPORT mode it must be the next, or -1 for the next "
               "unless the latest has this schema",
       .type = DB_INT8,
       .minimum = -1,
       .maximum = MAX_IMPORT_ID},
      FLAG("force", "Skip the compatibility check"),
      {.name = "guid", .help = "GUID to assign, in IMPORT mode"},
      FLAG("deleted", "Store the version as soft-deleted, in IMPORT mode")},
     .handle = schemas_register_version},
    {"GET",
     "/subjects/{subject}/versions/{version}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns a version of a subject.",
     {SUBJECT, VERSION, DELETED, FORMAT},
     .handle = schemas_show_version},
    {"DELETE",
     "/subjects/{subject}/versions/{version}",
     {OPERATION_DELETE_SUBJECT, OPERATION_PURGE_SUBJECT},
     "Soft-deletes a version.",
     {SUBJECT, VERSION, FLAG("permanent", "Permanently delete a soft-deleted version")},
     .handle = schemas_delete_version},
    {"GET",
     "/subjects/{subject}/versions/{version}/schema",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns only the schema text.",
     {SUBJECT, VERSION, DELETED},
     .handle = schemas_show_version_text},
    {"GET",
     "/subjects/{subject}/versions/{version}/referencedby",
     {OPERATION_DESCRIBE_SUBJECT},
     "Lists the IDs of the schemas that reference a version.",
     {SUBJECT, VERSION, DELETED, PAGE},
     .handle = schemas_show_referrers},

    {"GET",
     "/schemas",
     {OPERATION_DESCRIBE_SUBJECT},
     "Lists versions with their schemas, at most 1,000 or 8 MiB per response.",
     {{.name = "subjectPrefix", .help = "Subject name prefix"},
      DELETED,
      FLAG("latestOnly", "Return only the latest version of each subject"),
      PAGE},
     .handle = schemas_show_schemas},
    {"GET",
     "/schemas/types",
     {OPERATION_CONNECT},
     "Lists the supported schema types.",
     .handle = schemas_show_types},
    {"GET",
     "/schemas/ids/{id}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns the schema with this ID.",
     {ID, PREFERRED_SUBJECT, FORMAT, FLAG("fetchMaxId", "Also return the highest schema ID")},
     .handle = schemas_show_schema},
    {"GET",
     "/schemas/ids/{id}/schema",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns only the schema text.",
     {ID, CONTEXT_SUBJECT},
     .handle = schemas_show_schema_text},
    {"GET",
     "/schemas/ids/{id}/subjects",
     {OPERATION_DESCRIBE_SUBJECT},
     "Lists the subjects that use a schema.",
     {ID, CONTEXT_SUBJECT, DELETED, PAGE},
     .handle = schemas_show_schema_subjects},
    {"GET",
     "/schemas/ids/{id}/versions",
     {OPERATION_DESCRIBE_SUBJECT},
     "Lists the subject versions that use a schema.",
     {ID, CONTEXT_SUBJECT, DELETED, PAGE},
     .handle = schemas_show_schema_versions},

    {"GET",
     "/schemas/guids/{guid}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns the schema with this GUID.",
     {GUID, FORMAT},
     .handle = schemas_show_schema_of_guid},
    {"GET",
     "/schemas/guids/{guid}/ids",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns the schema ID for a GUID.",
     {GUID},
     .handle = schemas_show_guid_ids},

    {"POST",
     "/compatibility/subjects/{subject}/versions",
     {OPERATION_DESCRIBE_SUBJECT},
     "Checks whether a schema is compatible as the next version of a subject.",
     {SUBJECT, SCHEMA, FLAG("verbose", "Include the incompatibilities")},
     .handle = schemas_compare_with_all},
    {"POST",
     "/compatibility/subjects/{subject}/versions/{version}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Checks a schema for compatibility with one version.",
     {SUBJECT, VERSION, SCHEMA, FLAG("verbose", "Include the incompatibilities")},
     .handle = schemas_compare_with_version},

    {"GET",
     "/config",
     {OPERATION_CONNECT},
     "Returns the global configuration.",
     .handle = schemas_show_setting},
    {"PUT",
     "/config",
     {OPERATION_ALTER_CLUSTER_CONFIGS},
     "Changes the global configuration. `null` resets a setting.",
     {CONFIG},
     .handle = schemas_set_setting},
    {"DELETE",
     "/config",
     {OPERATION_ALTER_CLUSTER_CONFIGS},
     "Resets the global configuration.",
     .handle = schemas_unset_setting},
    {"GET",
     "/config/{subject}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns the configuration of a subject.",
     {SUBJECT, FLAG("defaultToGlobal", "Fall back to the global setting")},
     .handle = schemas_show_setting},
    {"PUT",
     "/config/{subject}",
     {OPERATION_ALTER_SUBJECT_CONFIGS},
     "Changes the configuration of a subject. `null` removes a setting.",
     {SUBJECT, CONFIG},
     .handle = schemas_set_setting},
    {"DELETE",
     "/config/{subject}",
     {OPERATION_ALTER_SUBJECT_CONFIGS},
     "Removes the subject's overrides of the global configuration.",
     {SUBJECT},
     .handle = schemas_unset_setting},
    {"GET",
     "/mode",
     {OPERATION_CONNECT},
     "Returns the global mode.",
     .handle = schemas_show_setting},
    {"PUT",
     "/mode",
     {OPERATION_ADMINISTER},
     "Sets the global mode.",
     {MODE},
     .handle = schemas_set_setting},
    {"DELETE",
     "/mode",
     {OPERATION_ADMINISTER},
     "Resets the global mode.",
     {FLAG("recursive", "Also remove the modes of all subjects")},
     .handle = schemas_unset_setting},
    {"GET",
     "/mode/{subject}",
     {OPERATION_DESCRIBE_SUBJECT},
     "Returns the mode of a subject.",
     {SUBJECT, FLAG("defaultToGlobal", "Fall back to the global setting")},
     .handle = schemas_show_setting},
    {"PUT",
     "/mode/{subject}",
     {OPERATION_SET_SUBJECT_MODE},
     "Sets the mode of a subject.",
     {SUBJECT, MODE},
     .handle = schemas_set_setting},
    {"DELETE",
     "/mode/{subject}",
     {OPERATION_SET_SUBJECT_MODE},
     "Removes the subject's override of the global setting.",
     {SUBJECT},
     .handle = schemas_unset_setting},

    {"GET",
     "/contexts",
     {OPERATION_CONNECT},
     "Lists contexts. Only the default context exists.",
     {PAGE},
     .handle = schemas_show_contexts},
    {"GET",
     "/v1/metadata/id",
     {OPERATION_CONNECT},
     "Returns the cluster ID.",
     .handle = schemas_show_cluster_id},
    {"GET",
     "/v1/metadata/version",
     {OPERATION_CONNECT},
     "Returns the broker's version.",
     .handle = schemas_show_server_version},
    {"GET",
     "/v1/metadata/deployment",
     {OPERATION_CONNECT},
     "Reports no deployment attributes.",
     .handle = schemas_show_deployment},
    {"GET",
     "/associations/resources/{namespace}/{resource}",
     {OPERATION_CONNECT},
     "Reports no associations, so that clients derive the subject from the topic name.",
     {{.name = "namespace", .help = "Cluster ID"}, {.name = "resource", .help = "Topic name"}},
     .handle = schemas_show_associations},
    {0},
};

const struct api registry_api = {.path = "",
                                 .tables = (const struct api_route *const[]){routes, NULL},
                                 .content_type = "application/vnd.schemaregistry.v1+json",
                                 .write_error = write_error};
