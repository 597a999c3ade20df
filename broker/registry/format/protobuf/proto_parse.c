/* Parses .proto text into descriptors, expanding maps, groups and proto3 optional fields. */
#include <ctype.h>
#include <stdio.h>

#include "base/text.h"
#include "registry/format/protobuf/proto.h"
#include "registry/format/protobuf/proto_scan.h"

#define MAX_DEPTH 50

struct parser {
  struct proto_scanner scan;
  struct arena *arena;
  struct proto_file *file;
  unsigned depth;
};

static bool parse_message(struct parser *parser, struct proto_list *messages);
static bool parse_enum(struct parser *parser, struct proto_list *enums);
static bool parse_message_body(struct parser *parser, struct proto_message *message);

/* Takes an unqualified name. */
static bool take_name(struct parser *parser, struct slice *name) {
  struct slice written = parser->scan.written;
  if (written.length && memchr(written.data, '.', written.length))
    return proto_fail(&parser->scan, "a name without dots");
  return proto_take_word(&parser->scan, "a name", name);
}

static bool take_number(struct parser *parser, int32_t smallest, int32_t largest, int32_t *number) {
  struct proto_scanner before = parser->scan;
  bool is_negative;
  uint64_t bits;
  char expected[60];
  if (!proto_take_integer(&parser->scan, &is_negative, &bits)) return false;
  int64_t value = (int64_t)bits;
  *number = (int32_t)value;
  if (is_negative == (value < 0) && value >= smallest && value <= largest) return true;
  snprintf(expected, sizeof expected, "a number from %d to %d", smallest, largest);
  return proto_fail(&before, expected);
}

/* Captures a value without interpreting it, because its type may be defined later. */
static bool skip_value(struct parser *parser, struct slice *value) {
  struct proto_scanner *scan = &parser->scan;
  const uint8_t *start = scan->written.data;
  size_t length;
  unsigned open = 0;
  bool was_text;
  (void)proto_accept(scan, "-");
  do {
    if (scan->token == PROTO_TOKEN_END) return proto_fail(scan, "a value");
    open += proto_is(scan, "{");
    open -= open && proto_is(scan, "}");
    length = (size_t)(scan->text.data + scan->next - start);
    was_text = scan->token == PROTO_TOKEN_TEXT;
    proto_next(scan);
  } while (open || (was_text && scan->token == PROTO_TOKEN_TEXT));
  *value = slice_of(start, length);
  return true;
}

/* `(a.b).c = value`. The name is kept without spaces. */
static bool parse_option(struct parser *parser, struct proto_options *options) {
  struct proto_scanner *scan = &parser->scan;
  struct proto_option *option = proto_add(&options->unknown, parser->arena, sizeof *option);
  struct buffer name = {0};
  while (scan->token == PROTO_TOKEN_WORD || proto_is(scan, "(") || proto_is(scan, ")")) {
    buffer_append_slice(&name, scan->written);
    proto_next(scan);
  }
  option->name = slice_text(arena_copy_text(parser->arena, buffer_slice(&name)));
  buffer_release(&name);
  if (option->name.length == 0) return proto_fail(scan, "an option's name");
  return proto_expect(scan, "=") && skip_value(parser, &option->value);
}

static bool parse_option_list(struct parser *parser, struct proto_options *options) {
  if (!proto_accept(&parser->scan, "[")) return true;
  do {
    if (!parse_option(parser, options)) return false;
  } while (proto_accept(&parser->scan, ","));
  return proto_expect(&parser->scan, "]");
}

/* After the keyword `option`. */
static bool parse_option_line(struct parser *parser, struct proto_options *options) {
  return parse_option(parser, options) && proto_expect(&parser->scan, ";");
}

static int32_t find_kind(struct slice name) {
  for (int32_t kind = 1; kind < PROTO_KINDS; kind++)
    if (proto_kind_names[kind] && slice_equals_text(name, proto_kind_names[kind])) return kind;
  return 0;
}

static bool parse_type_name(struct parser *parser, struct proto_field *field) {
  if (!proto_take_dotted(&parser->scan, parser->arena, "a type", &field->type_name)) return false;
  field->kind = find_kind(field->type_name);
  return true;
}

/* `name = 1 [options]` */
static bool parse_field_end(struct parser *parser, struct proto_field *field) {
  return take_name(parser, &field->name) && proto_expect(&parser->scan, "=") &&
         take_number(parser, 1, PROTO_MAX_FIELD_NUMBER, &field->number) &&
         parse_option_list(parser, &field->options);
}

/* After the keyword `map`. Expands to a repeated entry message. */
static bool parse_map(struct parser *parser, struct proto_message *message) {
  struct arena *arena = parser->arena;
  struct proto_field *field = proto_add(&message->fields, arena, sizeof *field);
  struct proto_message *entry = proto_add(&message->messages, arena, sizeof *entry);
  struct proto_field *key = proto_add(&entry->fields, arena, sizeof *key);
  struct proto_field *value = proto_add(&entry->fields, arena, sizeof *value);
  *key = (struct proto_field){.name = slice_text("key"), .number = 1, .label = PROTO_OPTIONAL};
  *value = (struct proto_field){.name = slice_text("value"), .number = 2, .label = PROTO_OPTIONAL};
  if (!proto_expect(&parser->scan, "<") || !parse_type_name(parser, key) ||
      !proto_expect(&parser->scan, ",") || !parse_type_name(parser, value) ||
      !proto_expect(&parser->scan, ">") || !parse_field_end(parser, field))
    return false;
  static const uint8_t map_entry[] = {7 << 3, true}; /* google.protobuf.MessageOptions */
  entry->options.bytes = slice_of(map_entry, sizeof map_entry);
  entry->base.name = field->type_name = proto_entry_name(parser->arena, field->name);
  field->label = PROTO_REPEATED;
  return proto_expect(&parser->scan, ";");
}

/* After the keyword `group`. Expands to a message and a field of the same name. */
static bool parse_group(struct parser *parser, struct proto_field *field,
                        struct proto_list *messages) {
  struct proto_message *message = proto_add(messages, parser->arena, sizeof *message);
  if (!parse_field_end(parser, field)) return false;
  message->base.name = field->type_name = field->name;
  char *name = arena_copy_text(parser->arena, field->name);
  for (char *at = name; *at; at++) *at = (char)tolower((unsigned char)*at);
  field->name = slice_text(name);
  field->kind = PROTO_GROUP;
  return proto_expect(&parser->scan, "{") && parse_message_body(parser, message);
}

static bool parse_field(struct parser *parser, struct proto_list *fields,
                        struct proto_list *messages, int32_t oneof) {
  static const char *const labels[] = {
      [PROTO_OPTIONAL] = "optional", [PROTO_REQUIRED] = "required", [PROTO_REPEATED] = "repeated"};
  struct proto_scanner *scan = &parser->scan;
  struct proto_field *field = proto_add(fields, parser->arena, sizeof *field);
  bool is_proto3 = slice_equals_text(parser->file->syntax, "proto3");
  field->oneof = oneof;
  for (int32_t label = PROTO_OPTIONAL; !oneof && label <= PROTO_REPEATED; label++)
    if (!field->label && proto_accept(scan, labels[label])) field->label = label;
  if (is_proto3 ? field->label == PROTO_REQUIRED : !oneof && !field->label)
    return proto_fail(scan, is_proto3 ? "optional or repeated instead of required before"
                                      : "optional, required or repeated");
  field->has_label = field->label;
  field->is_proto3_optional = is_proto3 && field->label == PROTO_OPTIONAL;
  if (!field->label) field->label = PROTO_OPTIONAL;
  if (proto_accept(scan, "group")) return parse_group(parser, field, messages);
  return parse_type_name(parser, field) && parse_field_end(parser, field) &&
         proto_expect(scan, ";");
}

static bool parse_oneof(struct parser *parser, struct proto_message *message) {
  struct proto_oneof *oneof = proto_add(&message->oneofs, parser->arena, sizeof *oneof);
  int32_t number = (int32_t)message->oneofs.count;
  if (!take_name(parser, &oneof->name) || !proto_expect(&parser->scan, "{")) return false;
  while (!proto_accept(&parser->scan, "}")) {
    if (proto_accept(&parser->scan, ";")) continue;
    if (!(proto_accept(&parser->scan, "option")
              ? parse_option_line(parser, &oneof->options)
              : parse_field(parser, &message->fields, &message->messages, number)))
      return false;
  }
  return true;
}

/* `1, 5 to 9, 20 to max`. In messages, the stored end is exclusive. */
static bool parse_ranges(struct parser *parser, struct proto_list *ranges, bool is_enum) {
  int32_t smallest = is_enum ? INT32_MIN : 1,
          largest = is_enum ? INT32_MAX : PROTO_MAX_FIELD_NUMBER;
  do {
    struct proto_range *range = proto_add(ranges, parser->arena, sizeof *range);
    if (!take_number(parser, smallest, largest, &range->start)) return false;
    range->end = range->start;
    if (proto_accept(&parser->scan, "to")) {
      if (proto_accept(&parser->scan, "max"))
        range->end = largest;
      else if (!take_number(parser, range->start, largest, &range->end))
        return false;
    }
    range->end += !is_enum;
  } while (proto_accept(&parser->scan, ","));
  return true;
}

/* After the keyword `reserved`: numbers or names. */
static bool parse_reserved(struct parser *parser, struct proto_list *ranges,
                           struct proto_list *names, bool is_enum) {
  if (parser->scan.token != PROTO_TOKEN_TEXT)
    return parse_ranges(parser, ranges, is_enum) && proto_expect(&parser->scan, ";");
  do {
    struct slice *name = proto_add(names, parser->arena, sizeof *name);
    if (!proto_take_text(&parser->scan, parser->arena, name)) return false;
  } while (proto_accept(&parser->scan, ","));
  return proto_expect(&parser->scan, ";");
}

/* After the keyword `extensions`. */
static bool parse_extension_ranges(struct parser *parser, struct proto_message *message) {
  uint32_t first = message->extension_ranges.count;
  struct proto_options options = {0};
  if (!parse_ranges(parser, &message->extension_ranges, false) ||
      !parse_option_list(parser, &options))
    return false;
  for (uint32_t i = first; i < message->extension_ranges.count; i++)
    ((struct proto_range *)message->extension_ranges.items[i])->options = options;
  return proto_expect(&parser->scan, ";");
}

/* After the keyword `extend`. */
static bool parse_extend(struct parser *parser, struct proto_list *extensions,
                         struct proto_list *messages) {
  struct slice extendee;
  if (!proto_take_dotted(&parser->scan, parser->arena, "a message's name", &extendee) ||
      !proto_expect(&parser->scan, "{"))
    return false;
  while (!proto_accept(&parser->scan, "}")) {
    if (proto_accept(&parser->scan, ";")) continue;
    if (!parse_field(parser, extensions, messages, 0)) return false;
    ((struct proto_field *)extensions->items[extensions->count - 1])->extendee = extendee;
  }
  return true;
}

/* Keywords take precedence over field types of the same name. */
static bool parse_message_statement(struct parser *parser, struct proto_message *message) {
  struct proto_scanner *scan = &parser->scan;
  if (proto_accept(scan, ";")) return true;
  if (proto_accept(scan, "message")) return parse_message(parser, &message->messages);
  if (proto_accept(scan, "enum")) return parse_enum(parser, &message->enums);
  if (proto_accept(scan, "oneof")) return parse_oneof(parser, message);
  if (proto_accept(scan, "map")) return parse_map(parser, message);
  if (proto_accept(scan, "option")) return parse_option_line(parser, &message->options);
  if (proto_accept(scan, "extensions")) return parse_extension_ranges(parser, message);
  if (proto_accept(scan, "extend"))
    return parse_extend(parser, &message->extensions, &message->messages);
  if (proto_accept(scan, "reserved"))
    return parse_reserved(parser, &message->reserved_ranges, &message->reserved_names, false);
  return parse_field(parser, &message->fields, &message->messages, 0);
}

/* Each proto3 optional field gets a synthetic oneof, after the explicit ones. */
static void add_hidden_oneofs(struct parser *parser, struct proto_message *message) {
  for (uint32_t i = 0; i < message->fields.count; i++) {
    struct proto_field *field = message->fields.items[i];
    if (!field->is_proto3_optional) continue;
    struct proto_oneof *oneof = proto_add(&message->oneofs, parser->arena, sizeof *oneof);
    oneof->name = slice_text(arena_format(parser->arena, "_%.*s", SLICE_PRINT(field->name)));
    field->oneof = (int32_t)message->oneofs.count;
  }
}

static bool parse_message_body(struct parser *parser, struct proto_message *message) {
  if (++parser->depth > MAX_DEPTH)
    return proto_fail(&parser->scan, "messages that are nested less deeply");
  while (!proto_accept(&parser->scan, "}"))
    if (!parse_message_statement(parser, message)) return false;
  add_hidden_oneofs(parser, message);
  parser->depth--;
  return true;
}

static bool parse_message(struct parser *parser, struct proto_list *messages) {
  struct proto_message *message = proto_add(messages, parser->arena, sizeof *message);
  return take_name(parser, &message->base.name) && proto_expect(&parser->scan, "{") &&
         parse_message_body(parser, message);
}

static bool parse_enum_value(struct parser *parser, struct proto_enum *type) {
  struct proto_value *value = proto_add(&type->values, parser->arena, sizeof *value);
  return take_name(parser, &value->name) && proto_expect(&parser->scan, "=") &&
         take_number(parser, INT32_MIN, INT32_MAX, &value->number) &&
         parse_option_list(parser, &value->options) && proto_expect(&parser->scan, ";");
}

static bool parse_enum(struct parser *parser, struct proto_list *enums) {
  struct proto_scanner *scan = &parser->scan;
  struct proto_enum *type = proto_add(enums, parser->arena, sizeof *type);
  if (!take_name(parser, &type->base.name) || !proto_expect(scan, "{")) return false;
  while (!proto_accept(scan, "}")) {
    if (proto_accept(scan, ";")) continue;
    bool is_parsed =
        proto_accept(scan, "option") ? parse_option_line(parser, &type->options)
        : proto_accept(scan, "reserved")
            ? parse_reserved(parser, &type->reserved_ranges, &type->reserved_names, true)
            : parse_enum_value(parser, type);
    if (!is_parsed) return false;
  }
  return true;
}

/* `(stream Type)` */
static bool parse_method_type(struct parser *parser, struct slice *type, bool *is_streaming) {
  if (!proto_expect(&parser->scan, "(")) return false;
  *is_streaming = proto_accept(&parser->scan, "stream");
  return proto_take_dotted(&parser->scan, parser->arena, "a message's name", type) &&
         proto_expect(&parser->scan, ")");
}

/* After the keyword `rpc`. */
static bool parse_method(struct parser *parser, struct proto_service *service) {
  struct proto_scanner *scan = &parser->scan;
  struct proto_method *method = proto_add(&service->methods, parser->arena, sizeof *method);
  if (!take_name(parser, &method->name) ||
      !parse_method_type(parser, &method->input, &method->is_client_streaming) ||
      !proto_expect(scan, "returns") ||
      !parse_method_type(parser, &method->output, &method->is_server_streaming))
    return false;
  if (proto_accept(scan, ";")) return true;
  if (!proto_expect(scan, "{")) return false;
  while (!proto_accept(scan, "}")) {
    if (proto_accept(scan, ";")) continue;
    if (!proto_expect(scan, "option") || !parse_option_line(parser, &method->options)) return false;
  }
  return true;
}

static bool parse_service(struct parser *parser) {
  struct proto_scanner *scan = &parser->scan;
  struct proto_service *service =
      proto_add(&parser->file->services, parser->arena, sizeof *service);
  if (!take_name(parser, &service->name) || !proto_expect(scan, "{")) return false;
  while (!proto_accept(scan, "}")) {
    if (proto_accept(scan, ";")) continue;
    bool is_parsed = proto_accept(scan, "option")
                         ? parse_option_line(parser, &service->options)
                         : proto_expect(scan, "rpc") && parse_method(parser, service);
    if (!is_parsed) return false;
  }
  return true;
}

static bool parse_import(struct parser *parser) {
  struct proto_file *file = parser->file;
  struct proto_list *kind = proto_accept(&parser->scan, "public") ? &file->public_imports
                            : proto_accept(&parser->scan, "weak") ? &file->weak_imports
                                                                  : NULL;
  if (kind)
    *(int32_t *)proto_add(kind, parser->arena, sizeof(int32_t)) = (int32_t)file->imports.count;
  struct slice *path = proto_add(&file->imports, parser->arena, sizeof *path);
  return proto_take_text(&parser->scan, parser->arena, path) && proto_expect(&parser->scan, ";");
}

/* The optional first statement. The default is proto2. */
static bool parse_syntax(struct parser *parser) {
  struct proto_scanner *scan = &parser->scan;
  bool is_edition = proto_is(scan, "edition");
  if (!is_edition && !proto_accept(scan, "syntax")) return true;
  if (is_edition || !proto_expect(scan, "=")) return proto_fail(scan, "proto2 or proto3");
  if (proto_is(scan, "\"proto3\"") || proto_is(scan, "'proto3'"))
    parser->file->syntax = slice_text("proto3");
  else if (!proto_is(scan, "\"proto2\"") && !proto_is(scan, "'proto2'"))
    return proto_fail(scan, "proto2 or proto3");
  proto_next(scan);
  return proto_expect(scan, ";");
}

static bool parse_statement(struct parser *parser) {
  struct proto_scanner *scan = &parser->scan;
  struct proto_file *file = parser->file;
  if (proto_accept(scan, ";")) return true;
  if (proto_accept(scan, "message")) return parse_message(parser, &file->messages);
  if (proto_accept(scan, "enum")) return parse_enum(parser, &file->enums);
  if (proto_accept(scan, "import")) return parse_import(parser);
  if (proto_accept(scan, "option")) return parse_option_line(parser, &file->options);
  if (proto_accept(scan, "service")) return parse_service(parser);
  if (proto_accept(scan, "extend")) return parse_extend(parser, &file->extensions, &file->messages);
  if (proto_accept(scan, "package"))
    return proto_take_dotted(scan, parser->arena, "a package's name", &file->package) &&
           proto_expect(scan, ";");
  return proto_fail(scan, "message, enum, import, option, service, extend or package");
}

bool proto_parse_text(struct arena *arena, const struct schema_source *source, struct slice text,
                      struct proto_file *file) {
  if (!text_is_utf8(text) || (text.length && memchr(text.data, 0, text.length)))
    return schema_error(source, "the schema is not UTF-8 or contains a NUL byte");
  struct parser parser = {.scan = proto_scan(text, source), .arena = arena, .file = file};
  if (!parse_syntax(&parser)) return false;
  while (parser.scan.token != PROTO_TOKEN_END)
    if (!parse_statement(&parser)) return false;
  return !parser.scan.has_failed;
}
