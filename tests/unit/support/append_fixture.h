/* The append path over a mock PostgreSQL, with publishes that record their results. */
#ifndef PGCURSUS_TESTS_APPEND_FIXTURE_H
#define PGCURSUS_TESTS_APPEND_FIXTURE_H

#include "db_fixture.h"
#include "log/append/append.h"
#include "log/append/append_batch.h"
#include "log/read/tail_cache.h"
#include "log/wake.h"
#include "log_fixture.h"

enum { MAX_ITEMS = 400, LONG_AGO = 1 };

/* An append item and the result it received. */
struct publish {
  struct append_item item; /* first */
  unsigned completions;
  unsigned order; /* position in completion order */
  enum append_status status;
  int64_t last_offset, current, expected;
  int32_t partition;
  char reason[80];
};

extern struct tail_cache *cache;
extern struct wake *wake;
extern struct append *append;
extern struct topics *topics;
extern struct publish publishes[MAX_ITEMS];
extern unsigned used, completions;

/* The append connection that the helpers below use. Initially the first. */
extern struct db_connection *current_connection;
extern struct db_connection *express; /* sends small items beside large ones */
extern struct db_connection *poller;  /* polls locked partitions */
extern struct db_connection *waiting; /* waits for a partition lock */
extern struct db_connection *queries; /* loads topic definitions */

/* Test setup. Publishes go to topic "t", log 1, revision 1. */
int append_fixture_open(unsigned connections, size_t max_bytes, unsigned max_items);
int append_fixture_close(void **state);

void record_result(struct append_item *item, const struct append_result *result);
struct publish *prepare(int32_t partition, struct columns *rows);
struct publish *submit(struct publish *publish);
/* A plain publish of one record. */
struct publish *plain(int32_t partition);
/* An idempotent publish, which may be resent. */
struct publish *idempotent(int32_t partition);
/* A publish of two rows. */
struct publish *several_rows(int32_t partition);

/* A row of a batch in flight, decoded from its call. */
struct sent_row {
  unsigned call;
  struct slice values[APPEND_PARAMETERS]; /* NULL has no data */
};

/* Decodes the rows of a batch into at most MAX_ITEMS elements, and returns their number. */
unsigned sent_rows(const struct sent *sent, struct sent_row *rows);
/* Parameter `number` of row `row` of a batch. */
int64_t sent_row_number(const struct sent *sent, unsigned row, unsigned number);
/* Adds a row to the result of an append function, which it creates if `result` is NULL. */
PGresult *add_append_result(PGresult *result, const char *status, int64_t base_offset, int count);
/* Builds a result row of the SQL append function. */
PGresult *append_result_row(const char *status, int64_t base_offset, int count);
/* Commits the batch in flight. Row i starts at offset 100 * i. */
void commit(void);
/* Commits the batch in flight with one status per row. */
void commit_with(const char *const *statuses);
/* Counts the rows of the batch in flight. */
unsigned rows_in_flight(void);
void assert_completed(const struct publish *publish, enum append_status status);

#endif
