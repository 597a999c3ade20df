/* Books an amount on an account, which is an event stream, unless that would overdraw it.
 *
 * usage: aggregate TOPIC ACCOUNT AMOUNT */
#include <inttypes.h>
#include <pgcursus.h>
#include <stdio.h>
#include <stdlib.h>

struct account {
  long balance;
  char snapshot[24];
};

static long read_number(struct pgcursus_bytes bytes) {
  char text[24];
  snprintf(text, sizeof text, "%.*s", (int)bytes.length, (const char *)bytes.data);
  return strtol(text, NULL, 10);
}

static void apply(void *context, const struct pgcursus_record *event) {
  struct account *account = (struct account *)context;
  account->balance += read_number(event->payload);
}

static void reset(void *context) {
  struct account *account = (struct account *)context;
  account->balance = 0;
}

static void restore(void *context, struct pgcursus_bytes snapshot) {
  struct account *account = (struct account *)context;
  account->balance = read_number(snapshot);
}

static struct pgcursus_bytes save(void *context) {
  struct account *account = (struct account *)context;
  snprintf(account->snapshot, sizeof account->snapshot, "%ld", account->balance);
  return pgcursus_text(account->snapshot);
}

int main(int argc, char **argv) {
  if (argc != 4) {
    fputs("usage: aggregate TOPIC ACCOUNT AMOUNT\n", stderr);
    return 2;
  }
  struct pgcursus_config config = {.brokers = getenv("PGCURSUS_BROKER")};
  struct pgcursus_session *session = pgcursus_session_open(&config);
  if (session == NULL) return 1;

  struct account account = {0};
  struct pgcursus_aggregate aggregate = {.topic = argv[1],
                                         .key = argv[2],
                                         .context = &account,
                                         .apply = apply,
                                         .restore = restore,
                                         .save = save,
                                         .snapshot_interval = 10,
                                         .reset = reset};
  struct pgcursus_record event = {.payload = pgcursus_text(argv[3]),
                                  .event_type = pgcursus_text("Booked")};
  enum pgcursus_result result;
  bool is_covered;
  do { /* again if another writer was faster */
    result = pgcursus_aggregate_load(session, &aggregate);
    is_covered = account.balance + read_number(event.payload) >= 0;
    if (result == PGCURSUS_OK && is_covered)
      result = pgcursus_aggregate_append(session, &aggregate, &event);
  } while (result != PGCURSUS_OK && pgcursus_session_error(session)->action == PGCURSUS_START_OVER);

  if (result == PGCURSUS_OK) {
    printf("%s: balance %ld at version %" PRIu64 "\n", is_covered ? "booked" : "declined",
           account.balance, aggregate.version);
  } else {
    fprintf(stderr, "%s\n", pgcursus_session_error(session)->readable);
  }
  pgcursus_session_close(session);
  return result != PGCURSUS_OK || !is_covered;
}
