/* The `context` family: connections saved under a name. What is in the file is settings.c's to
 * know. */
#include <string.h>

#include "cli.h"
#include "groups.h"
#include "settings.h"
#include "table.h"

static int store_and_release(struct json_object *file) {
  int status = settings_store_file(file);
  json_object_put(file);
  return status;
}

static void set_current(struct json_object *file, const char *name) {
  json_object_object_add(file, "current", json_object_new_string(name));
}

int cmd_context_add(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "context add",
      .synopsis = "NAME [options]",
      .description =
          "Saves what the options of every command say of the connection (-b, --user, "
          "--token-file, "
          "--tls..., --compression, --database) as the context NAME, which is replaced if it "
          "exists. The first one is in use at once. Only you can read the file, "
          "~/.config/pgcursus/contexts.json. A token is better kept in a file of its own and named "
          "with --token-file.",
      .examples =
          "  pgcursus context add local -b 127.0.0.1:9000\n"
          "  pgcursus context add prod -b broker.example.com:9000 --tls --user ops --token-file "
          "~/.ops\n"
          "  pgcursus context use prod\n"
          "  pgcursus --context local topic list\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *context = settings_describe(cli);
  struct json_object *file = context ? settings_load_file() : NULL;
  if (!file) {
    json_object_put(context);
    return EXIT_UNUSABLE;
  }
  json_object_object_add(settings_contexts(file), argv[0], context);
  if (!json_object_object_get_ex(file, "current", NULL)) set_current(file, argv[0]);
  return store_and_release(file);
}

int cmd_context_use(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "context use",
      .synopsis = "CONTEXT",
      .description =
          "Chooses the context that counts from now on, unless --context, -b, $PGCURSUS_CONTEXT or "
          "$PGCURSUS_BROKER say otherwise.",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  struct json_object *file = settings_load_file();
  if (!file) return EXIT_UNUSABLE;
  if (!settings_find(file, argv[0])) {
    json_object_put(file);
    return EXIT_UNUSABLE;
  }
  set_current(file, argv[0]);
  return store_and_release(file);
}

int cmd_context_list(struct cli *cli, int argc, char **argv) {
  static const struct table_column columns[] = {
      {"CONTEXT", TABLE_TEXT}, {"IN USE", TABLE_FLAG},   {"BROKER", TABLE_TEXT},
      {"USER", TABLE_TEXT},    {"DATABASE", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "context list",
      .synopsis = "",
      .description = "Lists the contexts. Tokens are not shown.",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  struct json_object *file = settings_load_file();
  if (!file) return EXIT_UNUSABLE;
  const char *current = group_text(file, "current");
  struct table table = TABLE(columns);
  json_object_object_foreach(settings_contexts(file), name, context) {
    table_add(&table, name);
    table_add(&table, strcmp(name, current) == 0 ? "true" : "false");
    table_add(&table, group_text(context, "broker"));
    table_add(&table, group_text(context, "user"));
    table_add(&table, group_text(context, "database"));
  }
  json_object_put(file);
  return table_print(&table, cli);
}

int cmd_context_remove(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "context remove",
      .synopsis = "CONTEXT ...",
      .description = "Forgets contexts.",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, -1, &words, &status)) return status;
  struct json_object *file = settings_load_file();
  if (!file) return EXIT_UNUSABLE;
  for (int i = 0; i < words; i++) {
    if (!settings_find(file, argv[i])) {
      json_object_put(file);
      return EXIT_UNUSABLE;
    }
    json_object_object_del(settings_contexts(file), argv[i]);
    if (strcmp(group_text(file, "current"), argv[i]) == 0) json_object_object_del(file, "current");
  }
  return store_and_release(file);
}
