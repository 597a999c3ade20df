/* Linked with examples/c/exactly_once.c, whose source stays as it is. It reports the example's
 * rebalances as reporting.py describes, and turns every third commit into an abort. */
#include <inttypes.h>
#include <pgcursus.h>
#include <stdio.h>
#include <time.h>

enum pgcursus_result __real_pgcursus_consumer_open(struct pgcursus_session *session,
                                                   const struct pgcursus_consumer_options *options,
                                                   struct pgcursus_consumer **consumer);
enum pgcursus_result __wrap_pgcursus_consumer_open(struct pgcursus_session *session,
                                                   const struct pgcursus_consumer_options *options,
                                                   struct pgcursus_consumer **consumer);
enum pgcursus_result __real_pgcursus_transaction_commit(struct pgcursus_producer *producer);
enum pgcursus_result __wrap_pgcursus_transaction_commit(struct pgcursus_producer *producer);

static enum pgcursus_result report_assignment(void *context,
                                              struct pgcursus_assignment *assignment) {
  (void)context;
  char clock[16];
  time_t now = time(NULL);
  struct tm parts;
  strftime(clock, sizeof clock, "%T", localtime_r(&now, &parts));
  printf("%s rebalanced member %s, generation %" PRId64 "\n", clock, assignment->member,
         assignment->generation);
  fflush(stdout);
  return PGCURSUS_OK;
}

enum pgcursus_result __wrap_pgcursus_consumer_open(struct pgcursus_session *session,
                                                   const struct pgcursus_consumer_options *options,
                                                   struct pgcursus_consumer **consumer) {
  struct pgcursus_consumer_options observed = *options;
  observed.on_assignment = report_assignment;
  return __real_pgcursus_consumer_open(session, &observed, consumer);
}

enum pgcursus_result __wrap_pgcursus_transaction_commit(struct pgcursus_producer *producer) {
  static unsigned commits;
  if (++commits % 3 != 0) return __real_pgcursus_transaction_commit(producer);
  (void)!pgcursus_producer_flush(producer); /* so that the broker has records to discard */
  pgcursus_transaction_abort(producer);
  return PGCURSUS_OK; /* so that the example polls again */
}
