/* THE table of the registry of schemas, with the paths, words and numbers that Kafka's serialisers
 * know. Dispatch, checks and docs/reference/schemas.md come from it. */
#include <string.h>

#include "base/text.h"
#include "http/registry_api/schemas.h"

/* ------------------------------------------------------------------ errors */

/* Numbers that clients look at; the first three digits are the status of the answer. Every other
 * error is known by its status alone. */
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
    {"invalid_version", 42202},
    {"invalid_compatibility", 42203},
    {"invalid_mode", 42204},
    {"mode_forbids", 42205},
    {"number_taken", 42207},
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
  /* Of a single version these two have numbers of their own. */
  bool is_about_deleting = number == 40404 || number == 40405;
  if (is_about_deleting && api_text(call, "version").data) number += 2;
  buffer_append_format(&call->reply.body, "{\"error_code\":%d,\"message\":", number);
  text_append_json_string(&call->reply.body, text);
  buffer_append_u8(&call->reply.body, '}');
}

/* ------------------------------------------------------------------ THE table */

#define ADMIN CONFIG_PERMISSION_ADMIN
#define WRITE CONFIG_PERMISSION_TOPIC_WRITE
#define ANY CONFIG_PERMISSION_TOPIC_READ | CONFIG_PERMISSION_TOPIC_WRITE

#define SUBJECT \
  { .name = "subject", .help = "Its name", .is_required = true }
#define VERSION \
  { .name = "version", .help = "Its number, or `latest`", .is_required = true }
#define ID \
  { .name = "id", .help = "Its number", .is_required = true, .type = DB_INT8 }
#define GUID                                                                    \
  {                                                                             \
    .name = "guid", .help = "A hash of the schema, the same in all registries", \
    .is_required = true                                                         \
  }
/* New schemas get numbers behind the greatest, so there must be some left. */
#define MOST 2000000000
#define NUMBER(title, text, least)                                                   \
  {                                                                                  \
    .name = title, .help = text, .type = DB_INT8, .minimum = least, .maximum = MOST, \
    .otherwise = least, .has_default = true                                          \
  }
#define FLAG(title, text) \
  { .name = title, .help = text, .type = DB_BOOL }
#define FORMAT                                                                              \
  {                                                                                         \
    .name = "format",                                                                       \
    .help = "`serialized`: of Protobuf a `FileDescriptorProto` in base64, in place of text" \
  }
#define DELETED FLAG("deleted", "Deleted ones, too")
#define COMPATIBILITY                                                                         \
  {                                                                                           \
    .name = "compatibility", .is_required = true,                                             \
    .help = "`NONE`, `BACKWARD`, `FORWARD` or `FULL`, the last three also with `_TRANSITIVE`" \
  }
#define MODE                                                                            \
  {                                                                                     \
    .name = "mode",                                                                     \
    .help = "`READWRITE`, `READONLY`, or `IMPORT` to take schemas over with their ids", \
    .is_required = true                                                                 \
  }
#define PAGE NUMBER("offset", "How many to leave out", 0), NUMBER("limit", "How many (-1: all)", -1)
#define SCHEMA                                                                           \
  {.name = "schema", .help = "Its text"},                                                \
      {.name = "schemaType", .help = "`AVRO` when left out, `JSON` or `PROTOBUF`"},      \
      {.name = "references",                                                             \
       .help = "What the text refers to: objects with `name`, `subject` and `version`"}, \
      FLAG("normalize", "Keep the text in a form that is the same for all ways to write it")

static const struct api_route routes[] = {
    {"GET",
     "/subjects",
     ANY,
     "Lists subjects.",
     {{.name = "subjectPrefix", .help = "How their names begin"},
      DELETED,
      FLAG("deletedOnly", "Only deleted ones"),
      PAGE},
     .handle = schemas_show_subjects},
    {"POST",
     "/subjects/{subject}",
     ANY,
     "Finds the version that has this schema.",
     {SUBJECT, SCHEMA, DELETED, FORMAT},
     .handle = schemas_find_version},
    {"DELETE",
     "/subjects/{subject}",
     WRITE,
     "Deletes a subject. Its schemas can still be read by their ids.",
     {SUBJECT, FLAG("permanent", "Remove what is deleted already, and the ids with it")},
     .handle = schemas_delete_subject},
    {"GET",
     "/subjects/{subject}/versions",
     ANY,
     "Lists the numbers of a subject's versions.",
     {SUBJECT, DELETED, FLAG("deletedOnly", "Only deleted ones"), PAGE},
     .handle = schemas_show_versions},
    {"POST",
     "/subjects/{subject}/versions",
     WRITE,
     "Registers a schema as the next version, or finds that it is there.",
     {SUBJECT, SCHEMA, NUMBER("id", "That of another registry, in the mode IMPORT", 0),
      NUMBER("version", "Likewise", 0)},
     .handle = schemas_register_version},
    {"GET",
     "/subjects/{subject}/versions/{version}",
     ANY,
     "Shows a version.",
     {SUBJECT, VERSION, DELETED, FORMAT},
     .handle = schemas_show_version},
    {"DELETE",
     "/subjects/{subject}/versions/{version}",
     WRITE,
     "Deletes a version.",
     {SUBJECT, VERSION, FLAG("permanent", "Remove it, when it is deleted already")},
     .handle = schemas_delete_version},
    {"GET",
     "/subjects/{subject}/versions/{version}/schema",
     ANY,
     "Shows its text alone.",
     {SUBJECT, VERSION, DELETED},
     .handle = schemas_show_version_text},
    {"GET",
     "/subjects/{subject}/versions/{version}/referencedby",
     ANY,
     "Lists the ids of the schemas that refer to it.",
     {SUBJECT, VERSION, DELETED, PAGE},
     .handle = schemas_show_referrers},

    {"GET",
     "/schemas",
     ANY,
     "Lists versions with their schemas, at most 1,000 or 8 MiB at once.",
     {{.name = "subjectPrefix", .help = "How the subjects' names begin"},
      DELETED,
      FLAG("latestOnly", "Only the last of each subject"),
      PAGE},
     .handle = schemas_show_schemas},
    {"GET", "/schemas/types", ANY, "Lists the languages of schemas.", .handle = schemas_show_types},
    {"GET",
     "/schemas/ids/{id}",
     ANY,
     "Shows the schema that records with this id were written by.",
     {ID, FORMAT, FLAG("fetchMaxId", "Tell the greatest id, too")},
     .handle = schemas_show_schema},
    {"GET",
     "/schemas/ids/{id}/schema",
     ANY,
     "Shows its text alone.",
     {ID},
     .handle = schemas_show_schema_text},
    {"GET",
     "/schemas/ids/{id}/subjects",
     ANY,
     "Lists the subjects that have it.",
     {ID, DELETED, PAGE},
     .handle = schemas_show_schema_subjects},
    {"GET",
     "/schemas/ids/{id}/versions",
     ANY,
     "Lists the versions of subjects that have it.",
     {ID, DELETED, PAGE},
     .handle = schemas_show_schema_versions},

    {"GET",
     "/schemas/guids/{guid}",
     ANY,
     "Shows the schema that records with this guid in a header were written by.",
     {GUID, FORMAT},
     .handle = schemas_show_schema_of_guid},
    {"GET",
     "/schemas/guids/{guid}/ids",
     ANY,
     "Tells its id.",
     {GUID},
     .handle = schemas_show_guid_ids},

    {"POST",
     "/compatibility/subjects/{subject}/versions",
     ANY,
     "Tells whether a schema could be the next version.",
     {SUBJECT, SCHEMA, FLAG("verbose", "Say why not")},
     .handle = schemas_compare_with_all},
    {"POST",
     "/compatibility/subjects/{subject}/versions/{version}",
     ANY,
     "Tells whether a schema gets along with one version.",
     {SUBJECT, VERSION, SCHEMA, FLAG("verbose", "Say why not")},
     .handle = schemas_compare_with_version},

    {"GET", "/config", ANY, "Shows the compatibility of all subjects that have none themselves.",
     .handle = schemas_show_setting},
    {"PUT", "/config", ADMIN, "Sets it.", {COMPATIBILITY}, .handle = schemas_set_setting},
    {"DELETE", "/config", ADMIN, "Takes it back.", .handle = schemas_unset_setting},
    {"GET",
     "/config/{subject}",
     ANY,
     "Shows the compatibility of a subject.",
     {SUBJECT, FLAG("defaultToGlobal", "That of all, when the subject has none itself")},
     .handle = schemas_show_setting},
    {"PUT",
     "/config/{subject}",
     ADMIN,
     "Sets it.",
     {SUBJECT, COMPATIBILITY},
     .handle = schemas_set_setting},
    {"DELETE",
     "/config/{subject}",
     ADMIN,
     "Takes it back.",
     {SUBJECT},
     .handle = schemas_unset_setting},
    {"GET", "/mode", ANY, "Shows the mode of all subjects that have none themselves.",
     .handle = schemas_show_setting},
    {"PUT", "/mode", ADMIN, "Sets it.", {MODE}, .handle = schemas_set_setting},
    {"DELETE", "/mode", ADMIN, "Takes it back.", .handle = schemas_unset_setting},
    {"GET",
     "/mode/{subject}",
     ANY,
     "Shows the mode of a subject.",
     {SUBJECT, FLAG("defaultToGlobal", "That of all, when the subject has none itself")},
     .handle = schemas_show_setting},
    {"PUT", "/mode/{subject}", ADMIN, "Sets it.", {SUBJECT, MODE}, .handle = schemas_set_setting},
    {"DELETE",
     "/mode/{subject}",
     ADMIN,
     "Takes it back.",
     {SUBJECT},
     .handle = schemas_unset_setting},

    {"GET", "/contexts", ANY, "There is one.", .handle = schemas_show_contexts},
    {"GET",
     "/associations/resources/{namespace}/{resource}",
     ANY,
     "Tells that no subject was given to a topic by hand: clients then go by its name.",
     {{.name = "namespace", .help = "A cluster"}, {.name = "resource", .help = "A topic"}},
     .handle = schemas_show_associations},
    {NULL},
};

const struct api registry_api = {.path = "",
                                 .routes = routes,
                                 .content_type = "application/vnd.schemaregistry.v1+json",
                                 .write_error = write_error};
