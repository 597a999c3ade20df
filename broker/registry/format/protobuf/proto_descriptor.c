/* Table-driven codec for base64 FileDescriptorProto, which some serializers send and request. */
#include <stddef.h>

#include "base/base64.h"
#include "registry/format/protobuf/proto.h"
#include "registry/format/protobuf/proto_wire.h"

#define MAX_DEPTH 60

enum member_type {
  MEMBER_TEXT,   /* struct slice; also undecoded messages */
  MEMBER_NUMBER, /* int32_t */
  MEMBER_INDEX,  /* int32_t stored as value + 1; 0: absent */
  MEMBER_FLAG,   /* bool */
  MEMBER_TEXTS,  /* repeated variants */
  MEMBER_NUMBERS,
  MEMBER_STRUCTS,
};

struct layout {
  size_t size;
  const struct member {
    uint32_t number;
    enum member_type type;
    size_t offset;
    const struct layout *layout;
  } * members;
  unsigned count;
};

#define LAYOUT(of, list) \
  { sizeof(struct of), list, sizeof(list) / sizeof *(list) }

#define RANGE(number, member) \
  { number, MEMBER_NUMBER, offsetof(struct proto_range, member), NULL }
static const struct member range_members[] = {
    RANGE(1, start),
    RANGE(2, end),
    {3, MEMBER_TEXT, offsetof(struct proto_range, options.bytes), NULL}};
static const struct layout range_layout = LAYOUT(proto_range, range_members);

#define FIELD(number, type, member) \
  { number, type, offsetof(struct proto_field, member), NULL }
static const struct member field_members[] = {FIELD(1, MEMBER_TEXT, name),
                                              FIELD(2, MEMBER_TEXT, extendee),
                                              FIELD(3, MEMBER_NUMBER, number),
                                              FIELD(4, MEMBER_NUMBER, label),
                                              FIELD(5, MEMBER_NUMBER, kind),
                                              FIELD(6, MEMBER_TEXT, type_name),
                                              FIELD(7, MEMBER_TEXT, default_value),
                                              FIELD(8, MEMBER_TEXT, options.bytes),
                                              FIELD(9, MEMBER_INDEX, oneof),
                                              FIELD(10, MEMBER_TEXT, json_name),
                                              FIELD(17, MEMBER_FLAG, is_proto3_optional)};
static const struct layout field_layout = LAYOUT(proto_field, field_members);

static const struct member oneof_members[] = {
    {1, MEMBER_TEXT, offsetof(struct proto_oneof, name), NULL},
    {2, MEMBER_TEXT, offsetof(struct proto_oneof, options.bytes), NULL}};
static const struct layout oneof_layout = LAYOUT(proto_oneof, oneof_members);

static const struct member value_members[] = {
    {1, MEMBER_TEXT, offsetof(struct proto_value, name), NULL},
    {2, MEMBER_NUMBER, offsetof(struct proto_value, number), NULL},
    {3, MEMBER_TEXT, offsetof(struct proto_value, options.bytes), NULL}};
static const struct layout value_layout = LAYOUT(proto_value, value_members);

#define ENUM(number, type, member, layout) \
  { number, type, offsetof(struct proto_enum, member), layout }
static const struct member enum_members[] = {
    ENUM(1, MEMBER_TEXT, base.name, NULL), ENUM(2, MEMBER_STRUCTS, values, &value_layout),
    ENUM(3, MEMBER_TEXT, options.bytes, NULL),
    ENUM(4, MEMBER_STRUCTS, reserved_ranges, &range_layout),
    ENUM(5, MEMBER_TEXTS, reserved_names, NULL)};
static const struct layout enum_layout = LAYOUT(proto_enum, enum_members);

static const struct layout message_layout;
#define MESSAGE(number, type, member, layout) \
  { number, type, offsetof(struct proto_message, member), layout }
static const struct member message_members[] = {
    MESSAGE(1, MEMBER_TEXT, base.name, NULL),
    MESSAGE(2, MEMBER_STRUCTS, fields, &field_layout),
    MESSAGE(3, MEMBER_STRUCTS, messages, &message_layout),
    MESSAGE(4, MEMBER_STRUCTS, enums, &enum_layout),
    MESSAGE(5, MEMBER_STRUCTS, extension_ranges, &range_layout),
    MESSAGE(6, MEMBER_STRUCTS, extensions, &field_layout),
    MESSAGE(7, MEMBER_TEXT, options.bytes, NULL),
    MESSAGE(8, MEMBER_STRUCTS, oneofs, &oneof_layout),
    MESSAGE(9, MEMBER_STRUCTS, reserved_ranges, &range_layout),
    MESSAGE(10, MEMBER_TEXTS, reserved_names, NULL)};
static const struct layout message_layout = LAYOUT(proto_message, message_members);

#define METHOD(number, type, member) \
  { number, type, offsetof(struct proto_method, member), NULL }
static const struct member method_members[] = {METHOD(1, MEMBER_TEXT, name),
                                               METHOD(2, MEMBER_TEXT, input),
                                               METHOD(3, MEMBER_TEXT, output),
                                               METHOD(4, MEMBER_TEXT, options.bytes),
                                               METHOD(5, MEMBER_FLAG, is_client_streaming),
                                               METHOD(6, MEMBER_FLAG, is_server_streaming)};
static const struct layout method_layout = LAYOUT(proto_method, method_members);

static const struct member service_members[] = {
    {1, MEMBER_TEXT, offsetof(struct proto_service, name), NULL},
    {2, MEMBER_STRUCTS, offsetof(struct proto_service, methods), &method_layout},
    {3, MEMBER_TEXT, offsetof(struct proto_service, options.bytes), NULL}};
static const struct layout service_layout = LAYOUT(proto_service, service_members);

/* Omits the file name and source info. */
#define FILE_MEMBER(number, type, member, layout) \
  { number, type, offsetof(struct proto_file, member), layout }
static const struct member file_members[] = {
    FILE_MEMBER(2, MEMBER_TEXT, package, NULL),
    FILE_MEMBER(3, MEMBER_TEXTS, imports, NULL),
    FILE_MEMBER(4, MEMBER_STRUCTS, messages, &message_layout),
    FILE_MEMBER(5, MEMBER_STRUCTS, enums, &enum_layout),
    FILE_MEMBER(6, MEMBER_STRUCTS, services, &service_layout),
    FILE_MEMBER(7, MEMBER_STRUCTS, extensions, &field_layout),
    FILE_MEMBER(8, MEMBER_TEXT, options.bytes, NULL),
    FILE_MEMBER(10, MEMBER_NUMBERS, public_imports, NULL),
    FILE_MEMBER(11, MEMBER_NUMBERS, weak_imports, NULL),
    FILE_MEMBER(12, MEMBER_TEXT, syntax, NULL)};
static const struct layout file_layout = LAYOUT(proto_file, file_members);

static bool read_struct(struct arena *arena, const struct layout *layout, struct slice bytes,
                        void *target, unsigned depth);

static bool read_member(struct arena *arena, const struct member *member,
                        const struct proto_entry *entry, void *address, unsigned depth) {
  bool is_text =
      member->type == MEMBER_TEXT || member->type == MEMBER_TEXTS || member->type == MEMBER_STRUCTS;
  if (entry->wire != (is_text ? PROTO_LENGTH : PROTO_VARINT)) return false;
  switch (member->type) {
    case MEMBER_TEXT:
      *(struct slice *)address = entry->bytes;
      return true;
    case MEMBER_NUMBER:
      *(int32_t *)address = (int32_t)entry->value;
      return true;
    case MEMBER_INDEX:
      *(int32_t *)address = (int32_t)(uint32_t)(entry->value + 1);
      return true;
    case MEMBER_FLAG:
      *(bool *)address = entry->value;
      return true;
    case MEMBER_TEXTS:
      *(struct slice *)proto_add(address, arena, sizeof(struct slice)) = entry->bytes;
      return true;
    case MEMBER_NUMBERS:
      *(int32_t *)proto_add(address, arena, sizeof(int32_t)) = (int32_t)entry->value;
      return true;
    default:
      return depth < MAX_DEPTH &&
             read_struct(arena, member->layout, entry->bytes,
                         proto_add(address, arena, member->layout->size), depth + 1);
  }
}

static bool read_struct(struct arena *arena, const struct layout *layout, struct slice bytes,
                        void *target, unsigned depth) {
  struct cursor cursor = cursor_over(bytes);
  struct proto_entry entry;
  while (proto_take_entry(&cursor, &entry)) {
    for (unsigned i = 0; i < layout->count; i++) {
      const struct member *member = &layout->members[i];
      if (member->number == entry.number &&
          !read_member(arena, member, &entry, (char *)target + member->offset, depth))
        return false;
    }
  }
  return !cursor.failed;
}

static void write_struct(const struct layout *layout, const void *source, struct buffer *out);

static void write_item(const struct member *member, const void *item, struct buffer *out) {
  struct buffer inner = {0};
  switch (member->type) {
    case MEMBER_TEXT:
    case MEMBER_TEXTS:
      proto_put_bytes(out, member->number, *(const struct slice *)item);
      break;
    case MEMBER_STRUCTS:
      write_struct(member->layout, item, &inner);
      proto_put_bytes(out, member->number, buffer_slice(&inner));
      buffer_release(&inner);
      break;
    case MEMBER_FLAG:
      proto_put_number(out, member->number, PROTO_VARINT, 1);
      break;
    default:
      proto_put_number(
          out, member->number, PROTO_VARINT,
          (uint64_t)(int64_t)(*(const int32_t *)item - (member->type == MEMBER_INDEX)));
  }
}

static void write_struct(const struct layout *layout, const void *source, struct buffer *out) {
  for (unsigned i = 0; i < layout->count; i++) {
    const struct member *member = &layout->members[i];
    const void *address = (const char *)source + member->offset;
    const struct proto_list *list = address;
    bool has_value = member->type == MEMBER_TEXT    ? ((const struct slice *)address)->data != NULL
                     : member->type == MEMBER_FLAG  ? *(const bool *)address
                     : member->type == MEMBER_INDEX ? *(const int32_t *)address != 0
                                                    : true;
    if (member->type < MEMBER_TEXTS) {
      if (has_value) write_item(member, address, out);
      continue;
    }
    for (uint32_t j = 0; j < list->count; j++) write_item(member, list->items[j], out);
  }
}

/* Valid .proto text is never valid base64, so the formats cannot be confused. */
static bool decode_base64(struct arena *arena, struct slice text, struct slice *bytes) {
  if (text.length < 4 || text.length % 4) return false;
  uint8_t *decoded = arena_try_allocate(arena, text.length);
  int length = base64_decode_lenient(text, decoded);
  if (length <= 0) return false;
  *bytes = slice_of(decoded, (size_t)length);
  return true;
}

bool proto_parse_file(struct arena *arena, const struct schema_source *source, struct slice text,
                      struct proto_file *file) {
  struct slice bytes;
  struct slice copy = arena_copy(arena, text);
  if (!decode_base64(arena, copy, &bytes)) return proto_parse_text(arena, source, copy, file);
  if (!read_struct(arena, &file_layout, bytes, file, 0))
    return schema_error(source, "the base64 data is not a valid FileDescriptorProto");
  file->was_serialized = true;
  return true;
}

void proto_write_serialized(const struct schema *schema, struct buffer *out) {
  struct buffer bytes = {0};
  write_struct(&file_layout, proto_schema_of(schema)->file, &bytes);
  base64_append(out, buffer_slice(&bytes));
  buffer_release(&bytes);
}
