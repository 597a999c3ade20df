#include "admin/client_quotas.h"

#include "server/rows.h"

static CONTROL_STATEMENT(listed_quotas,
                         .base.sql =
                             "SELECT principal, client_id, producer_byte_rate, consumer_byte_rate, "
                             "request_rate, max_groups, max_group_members, max_transactional_ids, "
                             "max_subjects, max_topics FROM pgcursus_internal.list_client_quotas()",
                         .is_read_only = true);
enum listed_column { LISTED_USER, LISTED_CLIENT_ID, LISTED_VALUES /* one for each key */ };
static CONTROL_STATEMENT(
    quota_config,
    .base.sql =
        "SELECT is_enforced, producer_byte_rate, consumer_byte_rate, request_rate FROM "
        "pgcursus_internal.quota_config()",
    .is_read_only = true);
enum config_column { ENFORCED, DEFAULT_RATES /* one for each rate */ };
static CONTROL_STATEMENT(set_client_quota,
                         .base.sql = "SELECT pgcursus.set_client_quota($1, $2, $3::jsonb)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT}, .is_repeatable = true,
                         .audit = {"set_quota", "quota", 1});
static CONTROL_STATEMENT(set_quota_config,
                         .base.sql = "SELECT pgcursus.set_quota_config($1, $2::jsonb)",
                         .base.types = {DB_BOOL, DB_TEXT}, .is_repeatable = true,
                         .audit = {"set_quota_config", "cluster", 0});

const char *const quota_key_names[QUOTA_KEYS] = {
    "producer_byte_rate", "consumer_byte_rate",    "request_rate", "max_groups",
    "max_group_members",  "max_transactional_ids", "max_subjects", "max_topics"};

struct quota_rates quota_rates_unchanged(void) {
  struct quota_rates rates;
  for (int key = 0; key < QUOTA_KEYS; key++) rates.values[key] = QUOTA_UNCHANGED;
  return rates;
}

/* Reads the values from column `first` on. Keys without a column are not set. */
static struct quota_rates read_rates(const PGresult *rows, int row, int first) {
  struct quota_rates rates;
  for (int key = 0; key < QUOTA_KEYS; key++) {
    bool is_set = first + key < PQnfields(rows) && !db_is_null(rows, row, first + key);
    rates.values[key] = is_set ? db_get_int8(rows, row, first + key) : QUOTA_UNLIMITED;
  }
  return rates;
}

/* A JSON object with a member for each value that changes. */
static struct db_value encode_rates(struct arena *arena, struct quota_rates rates) {
  const char *members = "";
  for (int key = 0; key < QUOTA_KEYS; key++) {
    int64_t value = rates.values[key];
    if (value == QUOTA_UNCHANGED) continue;
    members = arena_format(
        arena, "%s%s\"%s\":%s", members, *members ? "," : "", quota_key_names[key],
        value == QUOTA_UNLIMITED ? "null" : arena_format(arena, "%lld", (long long)value));
  }
  return db_text(slice_text(arena_format(arena, "{%s}", members)));
}

void client_quotas_list(struct request *request, request_callback on_done) {
  request_query(request, &listed_quotas, NULL, on_done);
}

struct client_quotas client_quotas_listed(struct request *request,
                                          const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct client_quotas list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] = (struct client_quota){.user = db_get_bytes(rows, row, LISTED_USER),
                                            .client_id = db_get_bytes(rows, row, LISTED_CLIENT_ID),
                                            .rates = read_rates(rows, row, LISTED_VALUES)};
  }
  return list;
}

const char *client_quota_check(const struct client_quota *quota) {
  for (int key = 0; key < QUOTA_KEYS; key++) {
    if (quota->rates.values[key] >= 0 && slice_starts_with(quota->user, slice_text("role:"))) {
      return "quotas do not apply to database roles";
    }
  }
  return NULL;
}

void client_quotas_set(struct request *request, const struct client_quota *quota,
                       request_callback on_done) {
  request_query(request, &set_client_quota,
                DB_VALUES(db_text(quota->user), db_text(quota->client_id),
                          encode_rates(&request->arena, quota->rates)),
                on_done);
}

void client_quotas_get_defaults(struct request *request, request_callback on_done) {
  request_query(request, &quota_config, NULL, on_done);
}

struct quota_defaults client_quotas_defaults(const struct control_result *result) {
  return (struct quota_defaults){.is_enforced = db_get_bool(result->rows, 0, ENFORCED),
                                 .rates = read_rates(result->rows, 0, DEFAULT_RATES)};
}

void client_quotas_set_defaults(struct request *request, int enforces, struct quota_rates rates,
                                request_callback on_done) {
  request_query(
      request, &set_quota_config,
      DB_VALUES(db_number_if(enforces >= 0, enforces), encode_rates(&request->arena, rates)),
      on_done);
}
