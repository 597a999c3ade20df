/* Sessions of transactional ids, for protocols whose clients may have several transactions in one,
 * and know it by two numbers. The rules are in SQL (sql/functions/transaction), so any node may be
 * asked. One name is one producer in all protocols: whoever begins a session ends the one before.
 */
#ifndef PGCURSUS_COORDINATOR_TRANSACTION_H
#define PGCURSUS_COORDINATOR_TRANSACTION_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "db/control.h"

struct group_commit;
struct request;

/* Who a client says it is. */
struct producer_session {
  struct slice transactional_id; /* valid for PostgreSQL */
  int64_t producer, epoch;       /* -1, -1: it has had no session */
};

/* A refusal is one of db/error_code.h. */
typedef void producer_session_done(struct request *request, const struct control_result *result);

/* Begins the next session, whose transactions may last so long each. One that is open is aborted.
 * The answer has its numbers. */
void producer_session_begin(struct request *request, const struct producer_session *last,
                            int64_t timeout_ms, producer_session_done *on_done);
void producer_session_take(const PGresult *rows, int64_t *producer, int64_t *epoch);

/* Begins a transaction, unless one is open. */
void producer_session_begin_transaction(struct request *request,
                                        const struct producer_session *session,
                                        producer_session_done *on_done);

/* Offsets that become a group's with the transaction; `may_begin` one. */
void producer_session_stage(struct request *request, const struct producer_session *session,
                            bool may_begin, const struct group_commit *commit,
                            producer_session_done *on_done);

/* Commits or aborts. With `ends_session` the next one follows, whose numbers the answer has. */
void producer_session_end_transaction(struct request *request,
                                      const struct producer_session *session, bool commit,
                                      bool ends_session, producer_session_done *on_done);

/* A number that no other producer has, for one without a transactional id; -1: there is none now.
 */
int64_t producer_new_number(void);

/* Sessions of every protocol, chosen by what is asked for (sql/functions/transaction). */
extern const struct control_statement producer_sessions, producer_session_details;
enum producer_sessions_column {
  SESSIONS_ID,
  SESSIONS_PRODUCER,
  SESSIONS_EPOCH,
  SESSIONS_STATE,
};
enum producer_session_details_column {
  SESSION_ID,
  SESSION_PRODUCER,
  SESSION_EPOCH,
  SESSION_STATE,
  SESSION_TIMEOUT_MS,
  SESSION_BEGUN_AT,
  SESSION_TOPICS,
  SESSION_PARTITIONS,
};

/* A state in the words of Kafka, which others use too: "Ongoing"; and back: NULL for a word that
 * means none. */
const char *producer_session_state_name(struct slice state);
const char *producer_session_state_of(struct slice name);

#endif
