#include "admin/client_quotas.h"

#include "server/rows.h"

static CONTROL_STATEMENT(listed_quotas,
                         .base.sql =
                             "SELECT principal, client_id, producer_byte_rate, consumer_byte_rate "
                             "FROM pgcursus_internal.list_client_quotas()",
                         .is_read_only = true);
enum listed_column { LISTED_USER, LISTED_CLIENT_ID, LISTED_PRODUCER_RATE, LISTED_CONSUMER_RATE };
static CONTROL_STATEMENT(quota_config,
                         .base.sql =
                             "SELECT is_enforced, producer_byte_rate, consumer_byte_rate FROM "
                             "pgcursus_internal.quota_config()",
                         .is_read_only = true);
enum config_column { ENFORCED, DEFAULT_PRODUCER_RATE, DEFAULT_CONSUMER_RATE };
static CONTROL_STATEMENT(set_client_quota,
                         .base.sql = "SELECT pgcursus.set_client_quota($1, $2, $3::jsonb)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT}, .is_repeatable = true,
                         .audit = {"set_quota", "quota", 1});
static CONTROL_STATEMENT(set_quota_config,
                         .base.sql = "SELECT pgcursus.set_quota_config($1, $2::jsonb)",
                         .base.types = {DB_BOOL, DB_TEXT}, .is_repeatable = true,
                         .audit = {"set_quota_config", "cluster", 0});

static int64_t read_rate(const PGresult *rows, int row, int column) {
  return db_is_null(rows, row, column) ? QUOTA_UNLIMITED : db_get_int8(rows, row, column);
}

static const char *format_rate(struct arena *arena, const char *name, int64_t rate) {
  if (rate == QUOTA_UNCHANGED) return "";
  return rate == QUOTA_UNLIMITED ? arena_format(arena, "\"%s\":null", name)
                                 : arena_format(arena, "\"%s\":%lld", name, (long long)rate);
}

/* A JSON object with a member for each rate that changes. */
static struct db_value encode_rates(struct arena *arena, struct quota_rates rates) {
  const char *producer = format_rate(arena, "producer_byte_rate", rates.producer);
  const char *consumer = format_rate(arena, "consumer_byte_rate", rates.consumer);
  return db_text(slice_text(
      arena_format(arena, "{%s%s%s}", producer, *producer && *consumer ? "," : "", consumer)));
}

void client_quotas_list(struct request *request, request_callback on_done) {
  request_query(request, &listed_quotas, NULL, on_done);
}

struct client_quotas client_quotas_listed(struct request *request,
                                          const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct client_quotas list;
  ROWS_ALLOCATE(request, list, rows);
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] = (struct client_quota){.user = db_get_bytes(rows, row, LISTED_USER),
                                            .client_id = db_get_bytes(rows, row, LISTED_CLIENT_ID),
                                            .rates = {read_rate(rows, row, LISTED_PRODUCER_RATE),
                                                      read_rate(rows, row, LISTED_CONSUMER_RATE)}};
  }
  return list;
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
                                 .rates = {read_rate(result->rows, 0, DEFAULT_PRODUCER_RATE),
                                           read_rate(result->rows, 0, DEFAULT_CONSUMER_RATE)}};
}

void client_quotas_set_defaults(struct request *request, int enforces, struct quota_rates rates,
                                request_callback on_done) {
  request_query(
      request, &set_quota_config,
      DB_VALUES(db_number_if(enforces >= 0, enforces), encode_rates(&request->arena, rates)),
      on_done);
}
