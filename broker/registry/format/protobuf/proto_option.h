/* Options: messages that .proto files write as names and values. Their fields are defined by
 * descriptor.proto and by extensions in imports. */
#ifndef PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_OPTION_H
#define PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_OPTION_H

#include "registry/format/protobuf/proto.h"
#include "registry/format/protobuf/proto_wire.h"

/* Option message names, without the google.protobuf prefix. */
#define PROTO_FILE_OPTIONS "FileOptions"
#define PROTO_MESSAGE_OPTIONS "MessageOptions"
#define PROTO_FIELD_OPTIONS "FieldOptions"
#define PROTO_ONEOF_OPTIONS "OneofOptions"
#define PROTO_ENUM_OPTIONS "EnumOptions"
#define PROTO_VALUE_OPTIONS "EnumValueOptions"
#define PROTO_SERVICE_OPTIONS "ServiceOptions"
#define PROTO_METHOD_OPTIONS "MethodOptions"
#define PROTO_RANGE_OPTIONS "ExtensionRangeOptions"

/* Maximum nesting of option values. */
#define PROTO_MAX_VALUE_DEPTH 30

enum proto_wire proto_wire_of(int32_t kind);

/* Returns NULL if descriptor.proto does not define that message. */
const struct proto_message *proto_options_type(const struct proto_schema *schema, const char *name);

/* Compares pointers to fields by number, then by extendee. */
int proto_compare_numbers(const void *a, const void *b);

/* Finds a message's field or extension by number, or returns NULL. */
const struct proto_field *proto_find_number(const struct proto_schema *schema,
                                            const struct proto_message *message, uint32_t number);

/* Interprets all options of the schema's file whose definitions are known, and the
 * defaults in its imports. */
void proto_read_options(struct proto_schema *schema);

/* Appends one value in .proto syntax. */
void proto_write_value(const struct proto_schema *schema, struct buffer *out,
                       const struct proto_field *field, const struct proto_entry *entry);

#endif
