/* Options, which are messages that the language writes as names and values. Which fields such a
 * message has is known from descriptor.proto, and from the extensions in imports. */
#ifndef PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_OPTION_H
#define PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_OPTION_H

#include "registry/format/protobuf/proto.h"
#include "registry/format/protobuf/proto_wire.h"

/* The messages of options, without google.protobuf before it. */
#define PROTO_FILE_OPTIONS "FileOptions"
#define PROTO_MESSAGE_OPTIONS "MessageOptions"
#define PROTO_FIELD_OPTIONS "FieldOptions"
#define PROTO_ONEOF_OPTIONS "OneofOptions"
#define PROTO_ENUM_OPTIONS "EnumOptions"
#define PROTO_VALUE_OPTIONS "EnumValueOptions"
#define PROTO_SERVICE_OPTIONS "ServiceOptions"
#define PROTO_METHOD_OPTIONS "MethodOptions"
#define PROTO_RANGE_OPTIONS "ExtensionRangeOptions"

/* How deep values may lie in one another. */
#define PROTO_MAX_VALUE_DEPTH 30

enum proto_wire proto_wire_of(int32_t kind);

/* NULL: descriptor.proto does not say what options there are. */
const struct proto_message *proto_options_type(const struct proto_schema *schema, const char *name);

/* Of pointers to fields: by their numbers, then by what they extend. */
int proto_compare_numbers(const void *a, const void *b);

/* A field or extension of a message by its number, or NULL. */
const struct proto_field *proto_find_number(const struct proto_schema *schema,
                                            const struct proto_message *message, uint32_t number);

/* Reads all options of the schema's file, as far as their meaning is known. */
void proto_read_options(struct proto_schema *schema);

/* Appends one value in the way of the language. */
void proto_write_value(const struct proto_schema *schema, struct buffer *out,
                       const struct proto_field *field, const struct proto_entry *entry);

#endif
