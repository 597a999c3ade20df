/* `completion`: the shell scripts, and the --words mode that they call on each Tab. */
#include "completion.h"

#include <string.h>

#include "api_client.h"
#include "base/text.h"
#include "settings.h"

/* Short, because the user is waiting at the prompt. */
#define LOOKUP_TIMEOUT_MS 1000

/* Splits the line itself, because bash splits COMP_WORDS at the colon of an address. Bash inserts
 * candidates as they are, so they must be quoted. */
static const char bash_script[] =
    "# bash: source <(pgcursus completion bash)\n"
    "_pgcursus() {\n"
    "  local IFS=$' \\t\\n' line=${COMP_LINE:0:COMP_POINT} words found\n"
    "  read -a words <<< \"$line\"\n"
    "  [[ $line == *' ' ]] && words+=('')\n"
    "  COMPREPLY=()\n"
    "  while IFS= read -r found; do\n"
    "    printf -v found %q \"$found\"\n"
    "    COMPREPLY+=(\"$found\")\n"
    "  done < <(\"${words[0]}\" completion --words \"${words[@]:1}\" 2>/dev/null)\n"
    "}\n"
    "complete -o default -F _pgcursus pgcursus\n";

static const char zsh_script[] =
    "#compdef pgcursus\n"
    "# zsh: source <(pgcursus completion zsh) after compinit, or keep this as _pgcursus in a "
    "folder "
    "of $fpath\n"
    "_pgcursus() {\n"
    "  local -a found\n"
    "  found=(${(f)\"$(\"${words[1]}\" completion --words \"${(@)words[2,CURRENT]}\" "
    "2>/dev/null)\"})\n"
    "  if (( $#found )); then compadd -a found; else _files; fi\n"
    "}\n"
    "if [ \"$funcstack[1]\" = _pgcursus ]; then _pgcursus; else compdef _pgcursus pgcursus; fi\n";

static const char fish_script[] =
    "# fish: pgcursus completion fish > ~/.config/fish/completions/pgcursus.fish\n"
    "function __pgcursus\n"
    "  set -l words (commandline -opc) (commandline -ct)\n"
    "  set -l found ($words[1] completion --words $words[2..-1] 2>/dev/null)\n"
    "  if set -q found[1]\n"
    "    printf '%s\\n' $found\n"
    "  else\n"
    "    __fish_complete_path (commandline -ct)\n"
    "  end\n"
    "end\n"
    "complete -c pgcursus -f -a '(__pgcursus)'\n";

/* ---- candidates ------------------------------------------------------------------------------ */

static void offer(const struct completion *completion, struct slice name) {
  size_t length = strlen(completion->prefix);
  if (name.length < length || memcmp(name.data, completion->prefix, length) != 0) return;
  table_print_line("%.*s", SLICE_PRINT(name));
}

/* Prints no error if the broker is unavailable. */
static bool connect_silently(struct cli *cli) {
  int status;
  struct pgcursus *connection;
  cli->timeout_ms = LOOKUP_TIMEOUT_MS;
  cli->retry_ms = 0;
  if (settings_complete(cli) != EXIT_DONE || !cli->broker) return false;
  cli->session = cli_new_session(cli, &status);
  return cli->session && pgcursus_session_connection(cli->session, &connection) == PGCURSUS_OK;
}

static void offer_names(struct cli *cli, const char *kind) {
  if (!connect_silently(cli)) return;
  struct buffer names = {0};
  cli_list_names(cli, kind, &names);
  struct slice rest = buffer_slice(&names), name;
  while (text_take_item(&rest, '\0', &name)) offer(cli->completion, name);
  buffer_release(&names);
}

/* Offers the member `name` of each element of the array `list` in the route's response. */
static void offer_listed(struct cli *cli, const char *route, const char *list, const char *name) {
  struct json_object *response;
  int http_status;
  if (!connect_silently(cli)) return;
  (void)!api_try(cli, route, API_FIELDS({"limit", "500"}), &response, &http_status);
  struct json_object *rows = api_member(response, list);
  for (size_t i = 0; i < api_length(rows); i++) {
    offer(cli->completion, slice_text(api_string(json_object_array_get_idx(rows, i), name)));
  }
  json_object_put(response);
}

static void offer_contexts(const struct cli *cli) {
  struct json_object *file = settings_load_file();
  if (!file) return;
  json_object_object_foreach(settings_contexts(file), name, value) {
    (void)value;
    offer(cli->completion, slice_text(name));
  }
  json_object_put(file);
}

/* Completes a placeholder from the help text, such as TOPIC. */
static void offer_for(struct cli *cli, struct slice placeholder) {
  if (slice_equals_text(placeholder, "SUBJECT"))
    offer_listed(cli, "GET /subjects", "subjects", "subject");
  if (slice_equals_text(placeholder, "TOPIC")) offer_names(cli, "topic");
  if (slice_equals_text(placeholder, "GROUP")) offer_names(cli, "group");
  if (slice_equals_text(placeholder, "CONNECTOR"))
    offer_listed(cli, "GET /connectors", "connectors", "connector");
  if (slice_equals_text(placeholder, "BUCKET"))
    offer_listed(cli, "GET /buckets", "buckets", "bucket");
  if (slice_equals_text(placeholder, "STORE")) offer_listed(cli, "GET /stores", "stores", "store");
  if (slice_equals_text(placeholder, "CONTEXT")) offer_contexts(cli);
}

static void offer_options(const struct completion *completion, const struct option_spec *specs,
                          size_t count) {
  for (size_t i = 0; i < count; i++) {
    if (!specs[i].help) continue;
    char name[64];
    int length = snprintf(name, sizeof name, "--%s", specs[i].name);
    offer(completion, slice_of(name, (size_t)length));
  }
}

/* Returns the placeholder at `position` in a synopsis such as "GROUP [TOPIC] --to WHERE". A
 * placeholder followed by "..." repeats. */
static struct slice placeholder_at(const char *synopsis, int position) {
  struct slice rest = slice_text(synopsis), word, last = {0};
  while (position >= 0 && text_take_item(&rest, ' ', &word)) {
    if (word.data[0] == '-') break;
    if (slice_equals_text(word, "...")) return last;
    while (word.length && strchr("[]", word.data[0]))
      word = slice_of(word.data + 1, word.length - 1);
    while (word.length && word.data[word.length - 1] == ']') word.length--;
    last = word;
    position--;
  }
  return position < 0 ? last : slice_text("");
}

static const struct option_spec *find_option(const struct option_usage *usage, const char *word) {
  if (word[1] == '-') return options_find(usage, word + 2, strlen(word + 2), 0);
  return word[1] && !word[2] ? options_find(usage, NULL, 0, word[1]) : NULL;
}

/* Scans the words before the one being completed and returns how many it scanned. With
 * `stop_at_word`, it stops at the first positional argument.
 *
 * `*plain` receives the number of positional arguments, and `*open` the last option if its value is
 * missing. Text and flag options take effect, so that name lookups use the broker given on the
 * command line. */
static int scan_words(const struct option_usage *usage, int count, char **words, int *plain,
                      const struct option_spec **open) {
  *open = NULL;
  *plain = 0;
  for (int i = 0; i < count; i++) {
    if (*open) {
      if ((*open)->kind == OPTION_TEXT) *(const char **)(*open)->target = words[i];
      *open = NULL;
    } else if (words[i][0] == '-') {
      const struct option_spec *spec = find_option(usage, words[i]);
      if (spec && options_take_value(spec)) *open = spec;
      if (spec && spec->kind == OPTION_FLAG) *(bool *)spec->target = true;
    } else if (usage->stop_at_word) {
      return i;
    } else {
      ++*plain;
    }
  }
  return count;
}

int completion_print(struct cli *cli, const struct option_usage *usage) {
  const struct completion *completion = cli->completion;
  const struct option_spec *open;
  int words;
  (void)scan_words(usage, completion->count - 1, completion->words + 1, &words, &open);
  if (open) {
    offer_for(cli, slice_text(open->argument));
  } else if (*completion->prefix == '-') {
    offer_options(completion, usage->options, usage->option_count);
    offer_options(completion, usage->common, usage->common_count);
  } else {
    offer_for(cli, placeholder_at(usage->synopsis, words));
  }
  return cli_finish_output();
}

/* ---- the command ----------------------------------------------------------------------------- */

/* Offers the top-level commands, or the subcommands of `family`, without duplicates. */
static void offer_commands(const struct completion *completion, const char *family) {
  const char *last = "";
  for (const struct cli_command *each = cli_commands; each->name; each++) {
    if (family && (!each->family || strcmp(each->family, family) != 0)) continue;
    const char *name = !family && each->family ? each->family : each->name;
    if (strcmp(name, last) != 0) offer(completion, slice_text(name));
    last = name;
  }
}

static int complete_words(struct cli *cli, int count, char **words) {
  char none[] = "";
  char *prefix = count > 0 ? words[count - 1] : none;
  if (count > 0) count--;
  const struct option_usage usage = {
      .common = cli->common, .common_count = CLI_COMMON_OPTIONS, .stop_at_word = true};
  const struct option_spec *open;
  int plain, used;
  int taken = scan_words(&usage, count, words, &plain, &open);
  words += taken;
  count -= taken;
  struct completion completion = {.count = count, .words = words, .prefix = prefix};
  cli->completion = &completion;
  const struct cli_command *command = count > 0 ? cli_find_command(count, words, &used) : NULL;
  if (command) {
    completion.words += used - 1;
    completion.count -= used - 1;
    return command->run(cli, 1, completion.words);
  }
  if (open) {
    offer_for(cli, slice_text(open->argument));
  } else if (count == 0 && *prefix == '-') {
    offer_options(&completion, cli->common, CLI_COMMON_OPTIONS);
  } else if (count <= 1) {
    offer_commands(&completion, count == 1 ? words[0] : NULL);
  }
  /* NOLINTNEXTLINE(clang-analyzer-core.StackAddressEscape): the program exits next */
  return cli_finish_output();
}

int cmd_completion(struct cli *cli, int argc, char **argv) {
  /* --words is called by the scripts and takes arbitrary arguments. */
  if (argc > 1 && strcmp(argv[1], "--words") == 0) return complete_words(cli, argc - 2, argv + 2);
  static const struct {
    const char *name, *text;
  } scripts[] = {{"bash", bash_script}, {"zsh", zsh_script}, {"fish", fish_script}};
  struct option_usage usage = {
      .command = "completion",
      .target = TARGET_NONE,
      .synopsis = "bash|zsh|fish",
      .description =
          "Prints a shell script that completes commands, options, and the names of topics, groups "
          "and contexts.",
      .examples =
          "  source <(pgcursus completion bash)      # in ~/.bashrc\n"
          "  source <(pgcursus completion zsh)       # in ~/.zshrc, after compinit\n"
          "  pgcursus completion fish > ~/.config/fish/completions/pgcursus.fish\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  for (size_t i = 0; i < sizeof scripts / sizeof *scripts; i++) {
    if (strcmp(scripts[i].name, argv[0]) != 0) continue;
    fputs(scripts[i].text, stdout);
    return cli_finish_output();
  }
  return cli_error("completion: unsupported shell \"%s\": expected bash, zsh or fish", argv[0]);
}
