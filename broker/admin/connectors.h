/* Managing connectors (docs/guides/experimental.md#connectors). cluster/connector_runner.h runs
 * them. */
#ifndef PGCURSUS_ADMIN_CONNECTORS_H
#define PGCURSUS_ADMIN_CONNECTORS_H

#include "server/name_list.h"
#include "server/request.h"

/* More configs than any connector class has. */
#define CONNECTOR_MAX_CONFIGS 32

struct connector_config {
  struct name_list names, values; /* parallel */
  struct slice shown; /* in a change: the confirmed effects as JSON; a null slice sets no bound */
};

/* A row of the view pgcursus.connectors. */
struct connector {
  struct slice name, type, state;
  struct slice error, broker; /* null slices if there are none */
  struct connector_config config;
  int64_t records, skipped;
  int32_t failures;
  int64_t last_step_us; /* Unix time; 0: none yet */
};

struct connectors {
  struct connector *items;
  size_t count;
};

enum connector_action {
  CONNECTOR_CREATE,
  CONNECTOR_ALTER, /* replaces all configs */
  CONNECTOR_AMEND, /* changes only the given configs; a null value removes one */
  CONNECTOR_DELETE,
  CONNECTOR_PAUSE,
  CONNECTOR_RESUME,
  CONNECTOR_RESTART,
  CONNECTOR_ACTIONS
};

static inline bool connector_action_has_config(enum connector_action action) {
  return action == CONNECTOR_CREATE || action == CONNECTOR_ALTER || action == CONNECTOR_AMEND;
}

/* `config` is required for those actions, and otherwise ignored. All strings must be UTF-8 without
 * NUL. Rejections: connector_not_found, connector_exists, connector_rejected, effects_changed. */
void connectors_change(struct request *request, enum connector_action action, struct slice name,
                       const struct connector_config *config, request_callback on_done);

/* Reads what a change would destroy, as rows of the SQL type effect. `action` is create, alter or
 * amend. */
void connectors_preview(struct request *request, struct slice action, struct slice name,
                        const struct connector_config *config, request_callback on_done);

/* Reads one connector, or all if `name` is a null slice. Rejection: connector_not_found. */
void connectors_list(struct request *request, struct slice name, request_callback on_done);
struct connectors connectors_listed(struct request *request, const struct control_result *result);

#endif
