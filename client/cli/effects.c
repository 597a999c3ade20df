#include "effects.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

bool effects_report(const struct cli *cli, struct json_object *response) {
  struct json_object *effects = api_member(response, "effects");
  bool needs_force = false;
  for (size_t i = 0; i < api_length(effects); i++) {
    struct json_object *effect = json_object_array_get_idx(effects, i);
    cli_notice(cli, "%s", api_string(effect, "message"));
    needs_force |= api_flag(effect, "needs_force");
  }
  return needs_force;
}

static int print_effects(const struct cli *cli, struct json_object *response) {
  static const struct api_column columns[] = {{"EFFECT", "message", TABLE_TEXT}};
  struct json_object *effects = api_member(response, "effects");
  int status = api_length(effects) ? api_print_list(cli, effects, API_COLUMNS(columns)) : EXIT_DONE;
  cli_notice(cli, "nothing %s",
             api_length(effects) ? "was deleted" : "else would be lost, and nothing was deleted");
  return status;
}

int effects_show(struct cli *cli, const char *route, struct json_object *parameters, bool is_dry) {
  struct json_object *response;
  int http_status;
  int status = api_try(cli, route, parameters, &response, &http_status);
  if (status != EXIT_DONE) return status;
  if (http_status >= 400) {
    if (is_dry) status = api_report(cli, response, http_status);
  } else if (is_dry) {
    status = print_effects(cli, response);
  } else {
    effects_report(cli, response);
  }
  json_object_put(response);
  return status;
}

int effects_confirm(const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vfprintf(stderr, format, arguments);
  va_end(arguments);
  fputs(" [y/N] ", stderr);
  fflush(stderr);
  char *answer = nullptr;
  size_t size = 0;
  bool is_yes = getline(&answer, &size, stdin) > 0 &&
                (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
  free(answer);
  if (is_yes) return EXIT_DONE;
  (void)cli_error("not confirmed");
  return EXIT_REJECTED;
}

void effects_print_question(struct json_object *effects) {
  for (size_t i = 0; i < api_length(effects); i++)
    fprintf(stderr, "%s\n", api_string(json_object_array_get_idx(effects, i), "message"));
}

int effects_ask(struct cli *cli, const char *route, struct json_object *parameters,
                struct json_object *change) {
  struct json_object *response;
  int status = api_request(cli, route, parameters, &response);
  if (status != EXIT_DONE) return status;
  struct json_object *effects = api_member(response, "effects");
  effects_print_question(effects);
  json_object_object_add(change, "shown", json_object_get(effects));
  struct json_object *as_of = api_member(response, "as_of");
  if (as_of) json_object_object_add(change, "as_of", json_object_get(as_of));
  json_object_put(response);
  return effects_confirm("Continue?");
}
