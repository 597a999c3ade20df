#include "group/push_claim.h"

#include "base/clock.h"

#define TIMEOUT_US 10000000

static CONTROL_STATEMENT(claim_push, .base.sql = "SELECT pgcursus_internal.claim_push($1, $2, $3)",
                         .base.types = {DB_TEXT, DB_INT4, DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED, .skips_standby = true);
static CONTROL_STATEMENT(latest_push_claim,
                         .base.sql =
                             "SELECT pgcursus_internal.latest_push_claim($1, $2, $3, $4),"
                             " pgcursus_internal.has_generation_ended($3, $5)",
                         .base.types = {DB_TEXT, DB_INT4, DB_TEXT, DB_INT8, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);
enum claim_column : int { CLAIM_ID, CLAIM_HAS_GENERATION_ENDED /* latest_push_claim only */ };

static void push_claim_on_result(struct control_call *call, const struct control_result *result);

static void push_claim_query(struct push_claim *claim, const struct control_statement *statement) {
  claim->is_querying = true;
  claim->checks_again = false;
  claim->call = (struct control_call){.statement = statement,
                                      .deadline_us = clock_monotonic_us() + TIMEOUT_US,
                                      .on_done = push_claim_on_result};
  /* Only latest_push_claim takes this and the generation. A push without an id is compared by its
   * age. */
  struct db_value max_age_us =
      claim->id ? DB_NULL : db_number(clock_monotonic_us() - claim->since_us);
  control_submit(claim->control, &claim->call,
                 DB_VALUES(db_text(slice_text(claim->topic)), db_number(claim->partition),
                           db_text(slice_text(claim->group)), max_age_us,
                           db_number_if(claim->generation != 0, claim->generation)));
}

static void push_claim_on_result(struct control_call *call, const struct control_result *result) {
  struct push_claim *claim = container_of(call, struct push_claim, call);
  bool is_ok = result->status == CONTROL_OK;
  int64_t latest = is_ok ? db_get_int8(result->rows, 0, CLAIM_ID) : 0;
  if (call->statement == &claim_push) {
    claim->id = latest;
    claim->since_us = clock_monotonic_us(); /* a failed query may have stored the claim anyway */
  }
  claim->is_querying = false;
  bool has_ended = is_ok && call->statement == &latest_push_claim &&
                   db_get_bool(result->rows, 0, CLAIM_HAS_GENERATION_ENDED);
  bool is_superseded = latest > claim->id || has_ended;
  if (is_ok && !is_superseded && claim->checks_again) {
    push_claim_query(claim, &latest_push_claim);
  }
  claim->on_done(claim, is_superseded);
}

void push_claim_take(struct push_claim *claim) {
  push_claim_query(claim, &claim_push);
}

static void push_claim_look_up(struct push_claim *claim) {
  if (claim->is_querying) {
    claim->checks_again = true;
  } else {
    push_claim_query(claim, &latest_push_claim);
  }
}

void push_claim_check(struct push_claim *claim, int64_t notified_id) {
  if (notified_id > claim->id) push_claim_look_up(claim);
}

void push_claim_check_generation(struct push_claim *claim) {
  if (claim->generation != 0) push_claim_look_up(claim);
}
