#include "rights.h"

#include <string.h>

void rights_report(const struct cli *cli, struct json_object *response, bool is_dry_run) {
  struct json_object *effects = api_member(response, "effects");
  for (size_t i = 0; i < api_length(effects); i++) {
    struct json_object *effect = json_object_array_get_idx(effects, i);
    if (is_dry_run || !cli->quiet || strcmp(api_string(effect, "kind"), "loss") == 0) {
      (void)cli_error("%s", api_string(effect, "message"));
    }
  }
  if (!is_dry_run) return;
  cli_notice(cli, "%snothing was changed",
             api_length(effects) ? "" : "no access would change, and ");
}
