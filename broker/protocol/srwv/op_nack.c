/* Nack (SRWV specification, section 7.4). After nack_max_retries attempts, the record is copied to
 * a dead-letter topic. Until then it is redelivered if it was pushed by a subscription. */
#include <endian.h>

#include "db/control.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"

#define SUFFIX ".DLQ"
#define COUNT_HEADER "surgewave-retry-count"

static CONTROL_STATEMENT(nack_record,
                         .sql =
                             "SELECT is_routed, retry_count FROM "
                             "pgcursus_internal.nack_record($1, $2, $3, $4, $5, $6)",
                         .types = {DB_INT8, DB_INT4, DB_INT8, DB_INT4, DB_TEXT, DB_BYTEA},
                         .isolation = CONTROL_READ_COMMITTED);

/* Builds the header block (log/headers.h) of a dead letter. Clients expect a little-endian
 * count. */
static struct slice nack_header(struct srwv_call *call) {
  uint32_t count = htole32((uint32_t)call->config->nack_max_retries);
  struct buffer block = {0};
  buffer_append_u32(&block, 1);
  buffer_append_u32(&block, sizeof COUNT_HEADER - 1);
  buffer_append_slice(&block, slice_text(COUNT_HEADER));
  buffer_append_u32(&block, sizeof count);
  buffer_append_slice(&block, slice_of(&count, sizeof count));
  struct slice kept = slice_of(arena_copy_text(&call->arena, buffer_slice(&block)), block.length);
  buffer_release(&block);
  return kept;
}

static void nack_on_done(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_nack_request *request = call->body;
  struct srwv_nack_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  response->routed_to_dlq = db_get_bool(result->rows, 0, 0);
  response->retry_count = db_get_int4(result->rows, 0, 1);
  if (!response->routed_to_dlq && call->client) {
    srwv_redeliver(srwv_client_of(call), call->topics.items->topic->log_id, request->partition,
                   request->offset, (double)response->retry_count);
  }
  srwv_respond(call);
}

static void nack_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_nack_request *request = call->body;
  request_query(&call->request, &nack_record,
                DB_VALUES(db_number(topic->log_id), db_number(request->partition),
                          db_number(request->offset), db_number(call->config->nack_max_retries),
                          db_text(slice_text(SUFFIX)), db_text(nack_header(call))),
                nack_on_done);
}

void srwv_handle_nack(struct srwv_call *call) {
  const struct srwv_nack_request *request = call->body;
  srwv_find_partition(call, request->topic, request->partition, USE_READ, false, nack_on_topic);
}
