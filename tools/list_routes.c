/* Prints the reference page of an HTTP API from the table of its routes: the console's, or that of
 * `schemas`. Part of `make docs`. */
#include <stdio.h>
#include <string.h>

#include "config/config.h"
#include "http/console/api.h"

static void print_permissions(unsigned permissions) {
  const char *separator = " Needs ";
  for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
    if (!(permissions & row->permission)) continue;
    printf("%s`%s`", separator, row->name);
    separator = " or ";
  }
  if (permissions) printf(".");
}

static void print_parameters(const struct api_route *route) {
  const char *head = "\n| parameter | |\n|---|---|\n";
  for (unsigned i = 0; i < API_MAX_PARAMETERS && route->parameters[i].name; i++) {
    const struct api_parameter *parameter = &route->parameters[i];
    printf("%s| `%s`%s | %s", head, parameter->name, parameter->is_required ? " (required)" : "",
           parameter->help);
    if (parameter->maximum) {
      printf(", %lld to %lld", (long long)parameter->minimum, (long long)parameter->maximum);
    }
    if (parameter->has_default && parameter->otherwise) {
      if (parameter->maximum) {
        printf("; %lld when left out", (long long)parameter->otherwise);
      } else {
        printf("; `true` when left out");
      }
    }
    puts(" |");
    head = "";
  }
}

static void print_routes(const struct api *api) {
  for (const struct api_route *route = api->routes; route->path; route++) {
    printf("\n## %s %s\n\n%s", route->method, route->path, route->summary);
    print_permissions(route->permissions);
    puts("");
    print_parameters(route);
    if (route->response) printf("\nAnswer: %s\n", route->response);
  }
}

static void print_console_api(void) {
  puts(
      "# The HTTP API\n\n"
      "Made by `make docs` from the table in `broker/http/console/routes.c`.\n\n"
      "The console's pages use nothing else, and scripts may too:\n\n"
      "    curl -s http://127.0.0.1:9080" API_PATH
      "/topics\n"
      "    curl -s -u billing:TOKEN https://console.example.com" API_PATH
      "/groups\n\n"
      "Parameters that are not in the path are in the query; of `POST` and `PATCH` in the body, a "
      "JSON object with `Content-Type: application/json`. Answers are JSON objects, or empty "
      "(204). An error has a word for programs in `error` and a sentence in `message`. Who may ask "
      "from where: [security.md](../operations/security.md#the-console).");
  print_routes(&console_api);
}

static void print_registry_api(void) {
  puts(
      "# The registry of schemas over HTTP\n\n"
      "Made by `make docs` from the table in `broker/http/registry_api/routes.c`.\n\n"
      "Kafka's serialisers ask it ([schemas.md](../guides/schemas.md)), and scripts may too:\n\n"
      "    curl -s -u billing:TOKEN http://127.0.0.1:9080/subjects\n\n"
      "`schema`, `schemaType`, `references` and the settings are in the body, a JSON object with "
      "`Content-Type: application/json`; other parameters are in the path or in the query. An "
      "error has a number in `error_code`, the first three digits of which are the status, and a "
      "sentence in `message`.");
  print_routes(&registry_api);
}

int main(int argument_count, char **arguments) {
  if (argument_count > 1 && strcmp(arguments[1], "schemas") == 0) {
    print_registry_api();
  } else {
    print_console_api();
  }
  return 0;
}
