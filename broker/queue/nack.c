#include "queue/nack.h"

#include "server/access.h"

static CONTROL_STATEMENT(nack_record,
                         .base.sql =
                             "SELECT is_routed, retry_count, needs_topic FROM "
                             "pgcursus_internal.nack_record($1, $2, $3, $4, $5, $6, $7, $8)",
                         .base.types = {DB_INT8, DB_INT4, DB_INT8, DB_INT4, DB_TEXT, DB_BYTEA,
                                        DB_BOOL, DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED);
enum nack_column { NACK_IS_DEAD_LETTERED, NACK_RETRY_COUNT, NACK_NEEDS_TOPIC };

void nack_submit(struct request *request, const struct nack *nack, request_callback on_done) {
  const char *user = access_user(request);
  request_query(
      request, &nack_record,
      DB_VALUES(db_number(nack->log_id), db_number(nack->partition), db_number(nack->offset),
                db_number(nack->max_retries), db_text(nack->suffix), db_text(nack->headers),
                db_number(nack->may_write), db_text(slice_text(user ? user : ""))),
      on_done);
}

struct nack_outcome nack_decode(const struct control_result *result) {
  return (struct nack_outcome){
      .is_dead_lettered = db_get_bool(result->rows, 0, NACK_IS_DEAD_LETTERED),
      .retry_count = db_get_int4(result->rows, 0, NACK_RETRY_COUNT),
      .needs_topic = db_get_bytes(result->rows, 0, NACK_NEEDS_TOPIC)};
}
