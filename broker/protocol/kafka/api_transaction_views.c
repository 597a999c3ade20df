/* ListTransactions, DescribeTransactions and DescribeProducers (KIP-664). They cover the
 * transactional producers of all protocols. */
#include "admin/transaction_views.h"
#include "base/regex.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "protocol/kafka/transaction_error.h"
#include "server/brokers.h"
#include "transaction/transaction.h"

/* ------------------------------------------------------------------ ListTransactions */

/* The work for a pattern: a base amount, and more for each transactional ID. */
#define PATTERN_STEPS 1000000
#define PATTERN_STEPS_PER_ID 500

/* Removes the IDs that do not match the pattern, which is the request's state. */
static void list_run_match(struct worker_job *job) {
  struct kafka_call *call = kafka_call_of(request_of_job(job));
  struct list_transactions_response *response = call->response;
  struct list_transactions_response_transaction_states *rows = response->transaction_states.items;
  int32_t count = response->transaction_states.count, kept = 0;
  struct regex_budget budget = {.steps = PATTERN_STEPS + PATTERN_STEPS_PER_ID * (size_t)count,
                                .cancellation = &call->request.cancellation};
  enum regex_result result =
      cancellation_is_due(budget.cancellation) ? REGEX_GAVE_UP : REGEX_NO_MATCH;
  for (int32_t i = 0; i < count && result != REGEX_GAVE_UP; i++) {
    result = regex_match(call->request.state, rows[i].transactional_id, &budget);
    if (result == REGEX_MATCH) rows[kept++] = rows[i];
  }
  response->transaction_states.count = result == REGEX_GAVE_UP ? 0 : kept;
  if (result != REGEX_GAVE_UP) return;
  response->error_code = cancellation_is_due(budget.cancellation)
                             ? KAFKA_COORDINATOR_NOT_AVAILABLE
                             : KAFKA_INVALID_REGULAR_EXPRESSION;
}

static void list_on_matched(struct worker_job *job) {
  kafka_respond(kafka_call_of(request_of_job(job)));
}

/* Clients ask every broker and add up the lists, so each lists only the IDs it coordinates. */
static void list_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct list_transactions_response *response = call->response;
  if (result->status != CONTROL_OK) {
    response->error_code = (int16_t)kafka_transaction_error(call, result);
    kafka_respond(call);
    return;
  }
  const struct txn_listings listings = transaction_views_listed(base, result);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->transaction_states,
                           list_transactions_response_transaction_states, listings.count))
    return;
  response->transaction_states.count = 0;
  const struct broker_list *brokers = brokers_list(base);
  for (size_t i = 0; i < listings.count; i++) {
    const struct txn_listing *txn = &listings.items[i];
    if (!brokers_own_coordinates(brokers, txn->id) ||
        !access_allows(&call->request, ON_TRANSACTIONAL_ID, txn->id))
      continue;
    struct list_transactions_response_transaction_states *out =
        &response->transaction_states.items[response->transaction_states.count++];
    out->transactional_id = txn->id;
    out->producer_id = txn->producer;
    out->transaction_state = slice_text(txn->state);
  }
  if (base->state == NULL || base->exceeded) {
    kafka_respond(call);
    return;
  }
  base->job = (struct worker_job){.run = list_run_match, .done = list_on_matched};
  worker_pool_submit(base->front_end->services.schema_workers, &base->job);
}

/* Unknown states are reported in the response and match nothing. */
static struct name_list list_states(struct kafka_call *call) {
  const struct list_transactions_request *request = call->body;
  struct list_transactions_response *response = call->response;
  int32_t count = request->state_filters.count;
  struct name_list states = name_list_create(&call->request.arena, count);
  response->unknown_state_filters.items =
      arena_try_allocate(&call->request.arena, array_bytes((size_t)count, sizeof(struct slice)));
  if (response->unknown_state_filters.items == NULL) return states;
  for (int32_t i = 0; i < count; i++) {
    struct slice filter = request->state_filters.items[i];
    const char *state = txn_state_from_name(filter);
    if (state) {
      name_list_add(&states, slice_text(state));
    } else {
      response->unknown_state_filters.items[response->unknown_state_filters.count++] = filter;
    }
  }
  return states;
}

void kafka_handle_list_transactions(struct kafka_call *call) {
  const struct list_transactions_request *request = call->body;
  struct list_transactions_response *response = call->response;
  struct slice pattern = request->transactional_id_pattern;
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
  } else if (!kafka_text_is_valid(pattern)) {
    response->error_code = KAFKA_INVALID_REGULAR_EXPRESSION;
  } else if (pattern.length) {
    call->request.state = regex_compile(&call->request.arena, pattern, REGEX_KAFKA);
    if (call->request.state == NULL) response->error_code = KAFKA_INVALID_REGULAR_EXPRESSION;
  }
  if (response->error_code) {
    kafka_respond(call);
    return;
  }
  struct name_list states;
  struct txn_filter filter = {.producers = request->producer_id_filters.items,
                              .producer_count = request->producer_id_filters.count,
                              .min_duration_ms = request->duration_filter};
  if (request->state_filters.count > 0) {
    states = list_states(call);
    filter.states = &states;
  }
  transaction_views_list(&call->request, &filter, list_on_rows);
}

/* ------------------------------------------------------------------ DescribeTransactions */

static void describe_partitions(struct kafka_call *call, const struct txn_description *txn,
                                struct describe_transactions_response_transaction_states *out) {
  uint32_t count = txn->partition_count;
  if (!KAFKA_ARRAY(call, out->topics, describe_transactions_response_transaction_states_topics,
                   count))
    return;
  int32_t *numbers = arena_try_allocate(&call->request.arena, array_bytes(count, sizeof *numbers));
  if (numbers == NULL) return;
  struct describe_transactions_response_transaction_states_topics *topic = NULL;
  out->topics.count = 0;
  for (uint32_t i = 0; i < count; i++) {
    struct slice name = txn->partitions[i].topic;
    if (topic == NULL || !slice_equals(topic->topic, name)) {
      topic = &out->topics.items[out->topics.count++];
      topic->topic = name;
      topic->partitions.items = &numbers[i];
      topic->partitions.count = 0;
    }
    topic->partitions.items[topic->partitions.count++] = txn->partitions[i].partition;
  }
}

static void describe_fill(struct kafka_call *call, const struct txn_description *txn,
                          struct describe_transactions_response_transaction_states *out) {
  out->transaction_state = slice_text(txn->state);
  out->transaction_timeout_ms = txn->timeout_ms;
  out->transaction_start_time_ms = txn->begun_ms;
  out->producer_id = txn->producer;
  out->producer_epoch = (int16_t)txn->epoch;
  describe_partitions(call, txn, out);
}

static void describe_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  struct describe_transactions_response *response = call->response;
  struct txn_descriptions found = {0};
  if (result->status == CONTROL_OK) found = transaction_views_described(base, result);
  for (int32_t i = 0; i < response->transaction_states.count; i++) {
    struct describe_transactions_response_transaction_states *out =
        &response->transaction_states.items[i];
    if (out->error_code) continue;
    if (result->status != CONTROL_OK) {
      out->error_code = (int16_t)kafka_transaction_error(call, result);
      continue;
    }
    const struct txn_description *txn = txn_descriptions_find(found, out->transactional_id);
    if (txn == NULL) {
      out->error_code = KAFKA_TRANSACTIONAL_ID_NOT_FOUND;
    } else {
      describe_fill(call, txn, out);
    }
  }
  kafka_respond(call);
}

void kafka_handle_describe_transactions(struct kafka_call *call) {
  const struct describe_transactions_request *request = call->body;
  struct describe_transactions_response *response = call->response;
  int32_t count = request->transactional_ids.count;
  struct name_list ids = name_list_create(&call->request.arena, count);
  if (!KAFKA_ARRAY_OR_FAIL(call, response->transaction_states,
                           describe_transactions_response_transaction_states, count))
    return;
  for (int32_t i = 0; i < count; i++) {
    struct slice id = request->transactional_ids.items[i];
    response->transaction_states.items[i].transactional_id = id;
    if (!access_allows(&call->request, ON_TRANSACTIONAL_ID, id)) {
      response->transaction_states.items[i].error_code =
          KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    } else if (id.length == 0) {
      response->transaction_states.items[i].error_code = KAFKA_INVALID_REQUEST;
    } else {
      name_list_add(&ids, id);
    }
  }
  transaction_views_describe(&call->request, ids, describe_on_rows);
}

/* ------------------------------------------------------------------ DescribeProducers */

struct producers_call {
  struct topic_set set; /* first */
  struct partition_query *queries;
  struct describe_producers_response_topics_partitions **rows; /* one per query */
  size_t row_count;
};

static void producers_fill(struct kafka_call *call, struct active_producers all, size_t first,
                           size_t end, struct describe_producers_response_topics_partitions *out) {
  if (!KAFKA_ARRAY(call, out->active_producers,
                   describe_producers_response_topics_partitions_active_producers, end - first))
    return;
  for (size_t i = first; i < end; i++) {
    struct describe_producers_response_topics_partitions_active_producers *producer =
        &out->active_producers.items[i - first];
    producer->producer_id = all.items[i].producer;
    producer->producer_epoch = (int32_t)all.items[i].epoch;
    /* There are no coordinators, but Java's abortTransaction() requires an epoch. */
    producer->coordinator_epoch = all.items[i].txn_start_offset >= 0 ? 0 : -1;
    producer->last_timestamp = all.items[i].appended_ms;
    producer->last_sequence = all.items[i].last_sequence;
    producer->current_txn_start_offset = all.items[i].txn_start_offset;
  }
}

static void producers_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct producers_call *producers = call->request.state;
  struct active_producers all = {0};
  if (result->status == CONTROL_OK) all = transaction_views_producers(base, result);
  for (size_t i = 0, end = 0; i < producers->row_count; i++) {
    size_t first = end;
    while (end < all.count && all.items[end].query == i) end++;
    producers->rows[i]->error_code = (int16_t)kafka_transaction_error(call, result);
    producers_fill(call, all, first, end, producers->rows[i]);
  }
  kafka_respond(call);
}

static void producers_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  struct producers_call *producers = call->request.state;
  struct describe_producers_response *response = call->response;
  for (int32_t t = 0; t < response->topics.count; t++) {
    const struct topic_set_item *topic = &producers->set.items[t];
    for (int32_t p = 0; p < response->topics.items[t].partitions.count; p++) {
      struct describe_producers_response_topics_partitions *row =
          &response->topics.items[t].partitions.items[p];
      if (topic->error || row->partition_index < 0 ||
          row->partition_index >= topic->topic->partition_count) {
        row->error_code = (int16_t)(topic->error ? topic->error : KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
        continue;
      }
      producers->queries[producers->row_count] =
          (struct partition_query){topic->topic->log_id, row->partition_index, NO_NUMBER};
      producers->rows[producers->row_count++] = row;
    }
  }
  transaction_views_list_producers(base, producers->queries, producers->row_count,
                                   producers_on_rows);
}

void kafka_handle_describe_producers(struct kafka_call *call) {
  const struct describe_producers_request *request = call->body;
  struct describe_producers_response *response = call->response;
  struct producers_call *producers = kafka_topics_create(call, sizeof *producers);
  size_t capacity = 0;
  if (!kafka_topics_begin(&producers->set, call, request->topics.count)) return;
  kafka_topics_validate_names(&producers->set);
  producers->set.on_done = producers_on_topics;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, describe_producers_response_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct describe_producers_request_topics *topic = &request->topics.items[t];
    struct describe_producers_response_topics *out = &response->topics.items[t];
    out->name = producers->set.items[t].name = topic->name;
    if (!KAFKA_ARRAY_OR_FAIL(call, out->partitions, describe_producers_response_topics_partitions,
                             topic->partition_indexes.count))
      return;
    for (int32_t p = 0; p < topic->partition_indexes.count; p++) {
      out->partitions.items[p].partition_index = topic->partition_indexes.items[p];
    }
    capacity += (size_t)topic->partition_indexes.count;
  }
  producers->queries =
      arena_try_allocate(&call->request.arena, array_bytes(capacity, sizeof *producers->queries));
  producers->rows =
      arena_try_allocate(&call->request.arena, array_bytes(capacity, sizeof *producers->rows));
  if (!kafka_check_allocation(call, producers->rows != NULL)) return;
  topic_set_find(&producers->set);
}
