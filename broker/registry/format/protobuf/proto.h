/* A Protobuf schema in the shape of a FileDescriptorProto (google/protobuf/descriptor.proto),
 * whether it arrived as text or serialized. Syntactic sugar such as maps, proto3 optional fields
 * and relative type names is expanded. */
#ifndef PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_H
#define PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_H

#include "registry/format/name_index.h"
#include "registry/format/schema_private.h"

/* Values match FieldDescriptorProto.Type. */
enum proto_kind {
  PROTO_DOUBLE = 1,
  PROTO_FLOAT,
  PROTO_INT64,
  PROTO_UINT64,
  PROTO_INT32,
  PROTO_FIXED64,
  PROTO_FIXED32,
  PROTO_BOOL,
  PROTO_STRING,
  PROTO_GROUP,
  PROTO_MESSAGE,
  PROTO_BYTES,
  PROTO_UINT32,
  PROTO_ENUM,
  PROTO_SFIXED32,
  PROTO_SFIXED64,
  PROTO_SINT32,
  PROTO_SINT64,
  PROTO_KINDS
};

#define PROTO_MAX_FIELD_NUMBER 536870911

/* The range of a google.protobuf.Duration, in seconds. */
#define PROTO_MAX_DURATION 315576000000

/* Maximum length of a fully qualified name. */
#define PROTO_MAX_NAME 500

enum proto_label { PROTO_OPTIONAL = 1, PROTO_REQUIRED, PROTO_REPEATED };

/* Pointers to structs, in source order. */
struct proto_list {
  void **items;
  uint32_t count, capacity;
};

void proto_append(struct proto_list *list, struct arena *arena, void *item);

/* Appends a zeroed item and returns it. */
void *proto_add(struct proto_list *list, struct arena *arena, size_t size);

struct proto_options {
  struct slice bytes;        /* an encoded message such as FieldOptions */
  struct proto_list unknown; /* struct proto_option: uninterpreted options */
};

struct proto_option {
  struct slice name, value; /* as written */
};

struct proto_range {
  int32_t start, end; /* `end` is inclusive only in enums */
  struct proto_options options;
};

/* A message or an enum. */
struct proto_type {
  struct slice full_name; /* fully qualified, without a leading dot */
  struct slice name;
  bool is_enum;
  const struct proto_file *file;
};

struct proto_field {
  struct slice full_name; /* fully qualified for extensions, otherwise the name */
  struct slice name;
  struct slice extendee; /* empty unless it is an extension */
  int32_t number;
  int32_t label, kind;
  struct slice type_name;
  struct slice default_value; /* `data` is NULL: none */
  struct slice json_name;     /* empty: the default */
  struct proto_options options;
  int32_t oneof; /* oneof index + 1; 0: none */
  bool is_proto3_optional;
  bool has_label;                    /* the label is explicit */
  bool is_owner;                     /* a map or group, which defines its type inline */
  struct proto_type *type;           /* for messages, groups and enums */
  const struct proto_type *extended; /* the type named by `extendee`, or NULL */
};

struct proto_oneof {
  struct slice name;
  struct proto_options options;
  struct proto_list fields; /* sorted by number; also in the message */
};

struct proto_message {
  struct proto_type base;
  struct proto_list fields, messages, enums, oneofs, extensions;
  struct proto_list extension_ranges, reserved_ranges, reserved_names;
  struct proto_options options;
  bool is_map_entry;
  bool is_owned;  /* see is_owner */
  uint32_t index; /* index in its parent's list */
  struct name_index field_index;
  struct proto_field **by_number; /* the fields, sorted */
};

static inline const struct proto_message *proto_message_of(const struct proto_type *type) {
  return container_of(type, struct proto_message, base);
}

struct proto_value {
  struct slice name;
  int32_t number;
  struct proto_options options;
};

struct proto_enum {
  struct proto_type base;
  struct proto_list values, reserved_ranges, reserved_names;
  struct proto_options options;
};

static inline const struct proto_enum *proto_enum_of(const struct proto_type *type) {
  return container_of(type, struct proto_enum, base);
}

struct proto_method {
  struct slice name, input, output;
  bool is_client_streaming, is_server_streaming;
  struct proto_options options;
};

struct proto_service {
  struct slice name;
  struct proto_list methods;
  struct proto_options options;
};

struct proto_file {
  struct slice path;   /* import path */
  bool was_serialized; /* parsed from a descriptor */
  struct slice package;
  struct slice syntax;                            /* empty for proto2, as in descriptors */
  struct proto_list imports;                      /* struct slice */
  struct proto_list public_imports, weak_imports; /* int32_t indexes into `imports` */
  struct proto_list messages, enums, services, extensions;
  struct proto_options options;
};

struct proto_schema {
  struct schema base;
  struct proto_file *file;
  struct proto_list files;      /* the file and its transitive imports */
  struct name_index types;      /* struct proto_type of all files, by full name */
  struct proto_list extensions; /* sorted by number, then extendee */
  struct name_index extension_index;
};

static inline const struct proto_schema *proto_schema_of(const struct schema *schema) {
  return container_of(schema, struct proto_schema, base);
}

extern const char *const proto_kind_names[PROTO_KINDS]; /* NULL for named types */

/* Parses .proto text, which must live as long as the arena. Type names and options stay
 * unresolved. */
bool proto_parse_text(struct arena *arena, const struct schema_source *source, struct slice text,
                      struct proto_file *file);

/* Parses a copy of .proto text or of a base64 FileDescriptorProto. */
bool proto_parse_file(struct arena *arena, const struct schema_source *source, struct slice text,
                      struct proto_file *file);

/* The text of a well-known import. `data` is NULL for other paths. */
struct slice proto_known_import(struct slice path);

/* Looks up a name directly in `scope`. Returns NULL if not found. */
void *proto_find_in(const struct name_index *index, struct slice scope, struct slice name);

/* Resolves a name in `scope` (the full name of a message or package), then in each enclosing scope.
 * A leading dot marks a fully qualified name. Returns NULL if not found. */
void *proto_find(const struct name_index *index, struct slice scope, struct slice name);

/* The name of a map field's entry message: FooBarEntry for foo_bar. */
struct slice proto_entry_name(struct arena *arena, struct slice field);

/* Loads the imports and resolves the names in all files. */
bool proto_link(struct proto_schema *schema, const struct schema_source *source);

static inline bool proto_is_message(const struct proto_field *field) {
  return field->type && !field->type->is_enum;
}

/* Whether the field is a repeated number, bool or enum. */
static inline bool proto_is_packable(const struct proto_field *field) {
  return field->label == PROTO_REPEATED && !proto_is_message(field) &&
         field->kind != PROTO_STRING && field->kind != PROTO_BYTES;
}

/* The JSON mapping (proto_describe.c). */

/* Whether the field is a map. Its entry then has exactly a key and a value. */
bool proto_is_map(const struct proto_field *field);

/* Returns "any", "timestamp", "duration", "field_mask", "wrapper" or "decimal" for a message with a
 * JSON form of its own, and otherwise NULL. */
const char *proto_well_known_form(const struct proto_message *message);

/* Finds the message that the type URL of an Any names, or returns NULL. */
const struct proto_message *proto_find_url(const struct proto_schema *schema, struct slice url);

/* Writes the value of an absent scalar, enum or repeated field. */
void proto_write_default(struct buffer *out, const struct proto_field *field);
void proto_write_enum_value(struct buffer *out, const struct proto_type *type, struct slice name);

void proto_write_serialized(const struct schema *schema, struct buffer *out);
void proto_write_normal(const struct schema *schema, struct buffer *out);
void proto_write_unsorted(const struct schema *schema, struct buffer *out);
void proto_write_description(const struct schema *schema, struct buffer *out);
bool proto_reads(struct comparison *comparison);
bool proto_decode(struct conversion *conversion, const struct payload *payload);
bool proto_encode(struct conversion *conversion, struct slice name, struct slice json);

#endif
