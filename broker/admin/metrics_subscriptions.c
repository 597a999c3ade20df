#include "admin/metrics_subscriptions.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/regex.h"
#include "base/text.h"
#include "server/front_end.h"

#define MIN_INTERVAL_MS 100
#define MAX_INTERVAL_MS 3600000
#define MAX_CONFIG_BYTES 4096
/* For all patterns together. It keeps matching well below a millisecond on the event loop. */
#define MAX_MATCH_STEPS 20000

static CONTROL_STATEMENT(list_metrics_subscriptions,
                         .base.sql = "SELECT * FROM pgcursus_internal.list_metrics_subscriptions()",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum subscription_column { COLUMN_NAME, COLUMN_CONFIGS /* one for each */ };
static CONTROL_STATEMENT(
    set_metrics_subscription,
    .base.sql = "SELECT pgcursus_internal.set_metrics_subscription($1,$2,$3,$4)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT}, .is_repeatable = true,
    .audit = {"set_metrics_subscription", "metrics_subscription", 1});

const char *const subscription_config_names[SUBSCRIPTION_CONFIGS] = {"metrics", "interval.ms",
                                                                     "match"};
static const char *const attribute_names[CLIENT_ATTRIBUTES] = {
    "client_instance_id",    "client_id",         "client_software_name", "client_software_version",
    "client_source_address", "client_source_port"};

static struct slice copy_text(struct arena *arena, struct slice text) {
  return text.data ? arena_copy(arena, text) : text;
}

/* ------------------------------------------------------------------ parsing */

static const char *parse_interval(struct metrics_subscription *subscription, struct arena *arena) {
  struct slice value = subscription->configs[SUBSCRIPTION_INTERVAL];
  subscription->interval_ms = SUBSCRIPTION_DEFAULT_INTERVAL_MS;
  if (value.data == NULL) return NULL;
  char *end;
  long long number = strtoll(arena_copy_text(arena, text_trim(value)), &end, 10);
  if (*end || number < MIN_INTERVAL_MS || number > MAX_INTERVAL_MS) {
    return arena_format(
        arena, "invalid value \"%.*s\" for \"interval.ms\": expected an integer from %d to %d",
        SLICE_PRINT(value), MIN_INTERVAL_MS, MAX_INTERVAL_MS);
  }
  subscription->interval_ms = (int32_t)number;
  return NULL;
}

static bool parse_condition(struct metrics_subscription *subscription, struct slice pattern,
                            struct arena *arena) {
  struct slice name;
  if (!memchr(pattern.data, '=', pattern.length) || !text_take_item(&pattern, '=', &name) ||
      pattern.length == 0)
    return false;
  for (int i = 0; i < CLIENT_ATTRIBUTES; i++) {
    if (!slice_equals_text(text_trim(name), attribute_names[i])) continue;
    subscription->patterns[i] = regex_compile(arena, text_trim(pattern), REGEX_KAFKA);
    return subscription->patterns[i] != NULL;
  }
  return false;
}

const char *metrics_subscription_parse(struct metrics_subscription *subscription,
                                       struct arena *arena) {
  for (int i = 0; i < SUBSCRIPTION_CONFIGS; i++) {
    if (subscription->configs[i].length > MAX_CONFIG_BYTES) {
      return arena_format(arena, "the value of \"%s\" is longer than %d bytes",
                          subscription_config_names[i], MAX_CONFIG_BYTES);
    }
  }
  struct slice rest = subscription->configs[SUBSCRIPTION_MATCH], condition;
  while (rest.length && text_take_item(&rest, ',', &condition)) {
    if (!parse_condition(subscription, condition, arena)) {
      return arena_format(arena,
                          "invalid condition \"%.*s\" in \"match\": expected a client attribute, "
                          "\"=\" and a regular expression",
                          SLICE_PRINT(condition));
    }
  }
  return parse_interval(subscription, arena);
}

/* ------------------------------------------------------------------ the cache */

static void on_read(struct table_cache *table, const PGresult *rows) {
  struct metrics_subscriptions *cache = container_of(table, struct metrics_subscriptions, table);
  if (rows == NULL) return;
  arena_release(&cache->arena);
  cache->arena = (struct arena){0};
  cache->items = arena_try_allocate(&cache->arena,
                                    array_bytes((size_t)PQntuples(rows) + 1, sizeof *cache->items));
  cache->count = 0;
  for (int row = 0; row < PQntuples(rows); row++) {
    struct metrics_subscription item = {
        .name = copy_text(&cache->arena, db_get_bytes(rows, row, COLUMN_NAME))};
    for (int i = 0; i < SUBSCRIPTION_CONFIGS; i++)
      item.configs[i] = copy_text(&cache->arena, db_get_bytes(rows, row, COLUMN_CONFIGS + i));
    if (metrics_subscription_parse(&item, &cache->arena) == NULL)
      cache->items[cache->count++] = item;
  }
}

struct metrics_subscriptions *metrics_subscriptions_open(struct ev_loop *loop,
                                                         struct control *control) {
  struct metrics_subscriptions *cache = memory_allocate_zeroed(1, sizeof *cache);
  cache->table = (struct table_cache){.loop = loop,
                                      .control = control,
                                      .statement = &list_metrics_subscriptions,
                                      .on_read = on_read};
  table_cache_read(&cache->table);
  return cache;
}

void metrics_subscriptions_close(struct metrics_subscriptions *subscriptions) {
  if (subscriptions) arena_release(&subscriptions->arena);
  free(subscriptions);
}

struct metrics_subscription metrics_subscriptions_find(struct request *request, struct slice name) {
  const struct metrics_subscriptions *cache = request->front_end->services.metrics_subscriptions;
  struct metrics_subscription found = {.name = name};
  for (size_t i = 0; i < cache->count; i++) {
    if (!slice_equals(cache->items[i].name, name)) continue;
    for (int c = 0; c < SUBSCRIPTION_CONFIGS; c++)
      found.configs[c] = copy_text(&request->arena, cache->items[i].configs[c]);
  }
  return found;
}

void metrics_subscriptions_store(struct request *request,
                                 const struct metrics_subscription *subscription,
                                 request_callback on_done) {
  const struct slice *configs = subscription->configs;
  request_query(
      request, &set_metrics_subscription,
      DB_VALUES(db_text(subscription->name), db_text(configs[SUBSCRIPTION_METRICS]),
                db_text(configs[SUBSCRIPTION_INTERVAL]), db_text(configs[SUBSCRIPTION_MATCH])),
      on_done);
}

/* ------------------------------------------------------------------ matching */

static bool matches(const struct metrics_subscription *subscription,
                    const struct slice client[CLIENT_ATTRIBUTES], struct regex_budget *budget) {
  for (int i = 0; i < CLIENT_ATTRIBUTES; i++) {
    if (subscription->patterns[i] &&
        regex_match(subscription->patterns[i], client[i], budget) != REGEX_MATCH)
      return false;
  }
  return true;
}

/* Splits a list in which a comma follows each prefix. */
static struct name_list split_prefixes(struct arena *arena, struct slice list) {
  int32_t count = 0;
  for (size_t i = 0; i < list.length; i++) count += list.data[i] == ',';
  struct name_list prefixes = name_list_create(arena, count);
  if (prefixes.items == NULL) return prefixes;
  for (struct slice prefix; list.length && text_take_item(&list, ',', &prefix);) {
    prefix = text_trim(prefix);
    if (prefix.length) prefixes.items[prefixes.count++] = prefix;
    if (!slice_equals_text(prefix, "*")) continue;
    prefixes.items[0] = prefix;
    prefixes.count = 1;
    break;
  }
  return prefixes;
}

struct requested_metrics metrics_subscriptions_match(struct request *request,
                                                     const struct slice client[CLIENT_ATTRIBUTES]) {
  const struct metrics_subscriptions *cache = request->front_end->services.metrics_subscriptions;
  struct requested_metrics requested = {.interval_ms = SUBSCRIPTION_DEFAULT_INTERVAL_MS};
  struct regex_budget budget = {.steps = MAX_MATCH_STEPS};
  struct buffer all = {0};
  for (size_t i = 0; i < cache->count; i++) {
    const struct metrics_subscription *item = &cache->items[i];
    if (!matches(item, client, &budget)) continue;
    if (all.length == 0 || item->interval_ms < requested.interval_ms)
      requested.interval_ms = item->interval_ms;
    buffer_append_slice(&all, item->configs[SUBSCRIPTION_METRICS]);
    buffer_append_u8(&all, ',');
  }
  requested.prefixes =
      split_prefixes(&request->arena, copy_text(&request->arena, buffer_slice(&all)));
  buffer_append_u32(&all, (uint32_t)requested.interval_ms);
  buffer_append_slice(&all, client[CLIENT_INSTANCE_ID]);
  requested.id = (int32_t)(hash_fnv1a64(buffer_slice(&all)) & INT32_MAX);
  buffer_release(&all);
  return requested;
}
