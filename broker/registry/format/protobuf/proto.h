/* A Protobuf schema as its compiler sees it: what google/protobuf/descriptor.proto calls a
 * FileDescriptorProto, whether it came as text or in that form. So what the language only writes in
 * another way (maps, optional fields of proto3, short names of types) is the same here. */
#ifndef PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_H
#define PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_H

#include "registry/format/name_index.h"
#include "registry/format/schema_private.h"

/* The numbers are those of the descriptor. */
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

/* With all packages and messages around it. */
#define PROTO_MAX_NAME 500

enum proto_label { PROTO_OPTIONAL = 1, PROTO_REQUIRED, PROTO_REPEATED };

/* Pointers to structs, in the order of the text. */
struct proto_list {
  void **items;
  uint32_t count, capacity;
};

void proto_append(struct proto_list *list, struct arena *arena, void *item);

/* Appends a zeroed item and returns it. */
void *proto_add(struct proto_list *list, struct arena *arena, size_t size);

struct proto_options {
  struct slice bytes;        /* a message like google.protobuf.FieldOptions */
  struct proto_list unknown; /* struct proto_option: what no import explains */
};

struct proto_option {
  struct slice name, value; /* as they are written */
};

struct proto_range {
  int32_t start, end; /* `end` belongs to it in enums only */
  struct proto_options options;
};

/* A message or an enum. */
struct proto_type {
  struct slice full_name; /* with the package, without a dot in front */
  struct slice name;
  bool is_enum;
  const struct proto_file *file;
};

struct proto_field {
  struct slice full_name; /* with package and messages of an extension, else the name */
  struct slice name;
  struct slice extendee; /* empty: it is no extension */
  int32_t number;
  int32_t label, kind;
  struct slice type_name;
  struct slice default_value; /* `data` is NULL: none */
  struct slice json_name;     /* empty: the usual one */
  struct proto_options options;
  int32_t oneof; /* its place in the message's list, from 1; 0: none */
  bool is_proto3_optional;
  bool has_label; /* it is written, not only meant */
  bool is_owner;  /* the language has the type's definition in the field's: of a map or a group */
  struct proto_type *type; /* of messages, groups and enums */
};

struct proto_oneof {
  struct slice name;
  struct proto_options options;
  struct proto_list fields; /* by their numbers; the message has them, too */
};

struct proto_message {
  struct proto_type;
  struct proto_list fields, messages, enums, oneofs, extensions;
  struct proto_list extension_ranges, reserved_ranges, reserved_names;
  struct proto_options options;
  bool is_map_entry;
  bool is_owned;  /* see is_owner */
  uint32_t place; /* in the list that it stands in */
  struct name_index field_index;
  struct proto_field **by_number; /* the fields, sorted */
};

struct proto_value {
  struct slice name;
  int32_t number;
  struct proto_options options;
};

struct proto_enum {
  struct proto_type;
  struct proto_list values, reserved_ranges, reserved_names;
  struct proto_options options;
};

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
  struct slice path;   /* by which others import it */
  bool was_serialized; /* it came as a descriptor */
  struct slice package;
  struct slice syntax;                            /* empty for proto2, as in descriptors */
  struct proto_list imports;                      /* struct slice */
  struct proto_list public_imports, weak_imports; /* int32_t: places in `imports` */
  struct proto_list messages, enums, services, extensions;
  struct proto_options options;
};

struct proto_schema {
  struct schema;
  struct proto_file *file;
  struct proto_list files;      /* the file and all that it imports */
  struct name_index types;      /* struct proto_type of all files, by their full names */
  struct proto_list extensions; /* sorted by numbers, then by what they extend */
  struct name_index extension_index;
};

extern const char *const proto_kind_names[PROTO_KINDS]; /* NULL for what has a name of its own */

/* Parses a text that lives as long as the arena. Types are only names then, and options texts. */
bool proto_parse_text(struct arena *arena, const struct schema_source *source, struct slice text,
                      struct proto_file *file);

/* Parses a copy of the text, which may also be a FileDescriptorProto in base64. */
bool proto_parse_file(struct arena *arena, const struct schema_source *source, struct slice text,
                      struct proto_file *file);

/* The text of a file that everybody may import; `data` is NULL when it is none of them. */
struct slice proto_known_import(struct slice path);

/* NULL: `scope` does not have it. */
void *proto_find_in(const struct name_index *index, struct slice scope, struct slice name);

/* What a name within a scope stands for, which is the full name of a message or package: looked for
 * there, then further and further out. A dot in front means that the name is full. NULL: nothing.
 */
void *proto_find(const struct name_index *index, struct slice scope, struct slice name);

/* The name of the message that holds the pairs of a map: foo_bar has FooBarEntry. */
struct slice proto_entry_name(struct arena *arena, struct slice field);

/* Finds the imports of the schema's file, and what names stand for in all of them. */
bool proto_link(struct proto_schema *schema, const struct schema_source *source);

void proto_write_serialized(const struct schema *schema, struct buffer *out);
void proto_write_normal(const struct schema *schema, struct buffer *out);
bool proto_reads(struct comparison *comparison);

#endif
