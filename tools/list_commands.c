/* Prints the command table of CRS2: as a reference page, which is part of `make docs`, or with
 * --fields as the C source by which the command line knows what fields a command has. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "config/config.h"
#include "protocol/crs2/commands.h"

static void print_permissions(unsigned permissions) {
  const char *separator = "";
  for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
    if (!(permissions & row->permission)) continue;
    printf("%s%s", separator, row->name);
    separator = ", ";
  }
  if (permissions == 0) printf("no permission");
}

static void print_rule(const struct field *field) {
  static const char *const rules[] = {
      [IS_THERE] = "is there",
      [IS_NOT_ALLOWED] = "must not be sent",
      [IS_ONLY_ONE] = "only one of them",
      [IS_NOT_INTERNAL] = "not the broker's own",
      [IS_BYTES] = "any bytes",
      [IS_TEXT] = "UTF-8 without NUL",
      [IS_PATTERN] = "UTF-8, at most 256 characters; `*` and `?` stand for others",
      [IS_IDENTIFIER] = "1 to 249 bytes without white space",
      [IS_TOPIC] = "a topic's name",
      [IS_LIST] = "texts separated by commas",
      [IS_WORD] = "one of",
      [IS_WORDS] = "some of",
      [IS_OFFSETS] = "`P0:8,P1:3`: for each partition the next offset to read",
      [IS_BOOLEAN] = "`true` or `false`",
      [IS_INTEGER] = "integer",
      [IS_UNSIGNED] = "number",
  };
  printf("%s", rules[field->rule]);
  if (field->words) printf(" `%s`", field->words);
  if (field->minimum && field->minimum != INT64_MIN) printf(" from %" PRId64, field->minimum);
  if (field->maximum > 0) printf(" up to %" PRId64, field->maximum);
  if (field->ceiling) printf(" up to what a setting allows");
  if (field->otherwise > 0) printf("; %" PRId64 " when left out", field->otherwise);
}

static void print_error(const char *error) {
  if (error) printf(" `%s`", error);
}

static void print_usage(const struct command *command) {
  struct buffer fields = {0};
  command_describe_fields(command, &fields);
  printf("\n`%s%s%.*s`\nanswers `", command->name, fields.length ? " " : "", (int)fields.length,
         (const char *)buffer_slice(&fields).data);
  for (const char *at = command->example; *at; at++) putchar(*at == '\'' ? '"' : *at);
  puts("`");
  buffer_release(&fields);
}

static void print_fields(const struct command *commands, size_t count) {
  puts("#include \"command_fields.h\"\n\nconst struct command_fields command_fields[] = {");
  for (size_t i = 0; i < count; i++) {
    if (commands[i].handle == NULL) continue;
    printf("  {\"%s\", \"principal auth_token", commands[i].name);
    for (const struct field *field = commands[i].fields; field->names; field++) {
      printf(" %s", field->names);
    }
    puts("\"},");
  }
  puts("  {0, 0},\n};");
}

int main(int argc, char **argv) {
  size_t count;
  const struct command *commands = command_table(&count);
  if (argc > 1 && strcmp(argv[1], "--fields") == 0) {
    print_fields(commands, count);
    return 0;
  }
  puts(
      "# CRS2 commands\n\nMade by `make docs` from the table in `broker/protocol/crs2/commands.c`. "
      "How "
      "requests "
      "and answers travel is in [crs2-wire.md](crs2-wire.md).\n\nBelow a command's name are its "
      "fields, in brackets those that may be left out, and an example of an answer. Fields are "
      "checked in the order of the table, where one may stand more than once; the first error is "
      "the answer, and the names in braces are its fields.");
  for (size_t i = 0; i < count; i++) {
    const struct command *command = &commands[i];
    if (command->handle == NULL) continue;
    printf("\n## %s\n\n%s. Number %u, needs ", command->name, command->summary, command->id);
    print_permissions(command->permissions);
    puts(".");
    print_usage(command);
    if (command->fields->names) puts("\n| field | | errors |\n|---|---|---|");
    for (const struct field *field = command->fields; field->names; field++) {
      printf("| %s | ", field->names);
      print_rule(field);
      printf(" |");
      print_error(field->missing);
      if (field->invalid != field->missing) print_error(field->invalid);
      print_error(field->above);
      puts(" |");
    }
  }
  return 0;
}
