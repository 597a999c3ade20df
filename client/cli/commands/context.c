/* `context` commands: named connection settings. settings.c owns the file format. */
#include <stdlib.h>
#include <string.h>

#include "cli.h"
#include "config/config.h"
#include "groups.h"
#include "settings.h"
#include "table.h"
#include "target.h"

static int store_and_release(struct json_object *file) {
  int status = settings_store_file(file);
  json_object_put(file);
  return status;
}

static void set_current(struct json_object *file, const char *name) {
  json_object_object_add(file, "current", json_object_new_string(name));
}

int cmd_context_add(struct cli *cli, int argc, char **argv) {
  const struct option_spec options[] = {target_database_option(cli)};
  struct option_usage usage = {
      .command = "context add",
      .target = TARGET_NEW_CONTEXT,
      .synopsis = "NAME [options]",
      .description =
          "Saves the connection options (-b, --user, --password-file, --tls..., --compression, "
          "--database) as context NAME, replacing any context of that name. The first context "
          "becomes the current one. Contexts are stored in ~/.config/pgcursus/contexts.json, which "
          "only you can read. Prefer --password-file to storing a password in a context.",
      .examples =
          "  pgcursus context add local -b 127.0.0.1:9000\n"
          "  pgcursus context add prod -b broker.example.com:9000 --tls --user ops --password-file "
          "~/.ops\n"
          "  pgcursus context use prod\n"
          "  pgcursus --context local topic list\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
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
      .target = TARGET_NONE,
      .synopsis = "CONTEXT",
      .description =
          "Sets the current context. It is overridden by --context, -b, --database, "
          "$PGCURSUS_CONTEXT and "
          "$PGCURSUS_BROKER.",
      .examples = "  pgcursus context use prod\n",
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
      .target = TARGET_NONE,
      .synopsis = "",
      .description = "Lists the saved contexts, without their passwords.",
      .examples = "  pgcursus context list\n",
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
    char *database = config_mask_database(group_text(context, "database"));
    table_add(&table, database);
    free(database);
  }
  json_object_put(file);
  return table_print(&table, cli);
}

int cmd_context_remove(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "context remove",
      .target = TARGET_NONE,
      .synopsis = "CONTEXT ...",
      .description = "Deletes saved contexts.",
      .examples = "  pgcursus context remove prod\n",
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
