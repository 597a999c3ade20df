#include "group/push_claim.h"

#include "base/clock.h"

#define TIMEOUT_US 10000000

static CONTROL_STATEMENT(claim_push, .base.sql = "SELECT pgcursus_internal.claim_push($1, $2, $3)",
                         .base.types = {DB_TEXT, DB_INT4, DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED, .skips_standby = true);
static CONTROL_STATEMENT(latest_push_claim,
                         .base.sql = "SELECT pgcursus_internal.latest_push_claim($1, $2, $3, $4)",
                         .base.types = {DB_TEXT, DB_INT4, DB_TEXT, DB_INT8},
                         .isolation = CONTROL_READ_COMMITTED, .is_read_only = true);

static void push_claim_on_result(struct control_call *call, const struct control_result *result);

static void push_claim_query(struct push_claim *claim, const struct control_statement *statement) {
  claim->is_querying = true;
  claim->checks_again = false;
  claim->call = (struct control_call){.statement = statement,
                                      .deadline_us = clock_monotonic_us() + TIMEOUT_US,
                                      .on_done = push_claim_on_result};
  /* Only latest_push_claim takes this. A push without an id is compared by its age. */
  struct db_value max_age_us =
      claim->id ? DB_NULL : db_number(clock_monotonic_us() - claim->since_us);
  control_submit(claim->control, &claim->call,
                 DB_VALUES(db_text(slice_text(claim->topic)), db_number(claim->partition),
                           db_text(slice_text(claim->group)), max_age_us));
}

static void push_claim_on_result(struct control_call *call, const struct control_result *result) {
  struct push_claim *claim = container_of(call, struct push_claim, call);
  bool is_ok = result->status == CONTROL_OK;
  int64_t latest = is_ok ? db_get_int8(result->rows, 0, 0) : 0;
  if (call->statement == &claim_push) {
    claim->id = latest;
    claim->since_us = clock_monotonic_us(); /* a failed query may have stored the claim anyway */
  }
  claim->is_querying = false;
  bool is_superseded = latest > claim->id;
  if (is_ok && !is_superseded && claim->checks_again) {
    push_claim_query(claim, &latest_push_claim);
  }
  claim->on_done(claim, is_superseded);
}

void push_claim_take(struct push_claim *claim) {
  push_claim_query(claim, &claim_push);
}

void push_claim_check(struct push_claim *claim, int64_t notified_id) {
  if (notified_id <= claim->id) return;
  if (claim->is_querying) {
    claim->checks_again = true;
  } else {
    push_claim_query(claim, &latest_push_claim);
  }
}
