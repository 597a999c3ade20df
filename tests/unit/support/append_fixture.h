/* The lanes over a PostgreSQL that the test plays, and publishes that note what they were told. */
#ifndef PGCURSUS_TESTS_APPEND_FIXTURE_H
#define PGCURSUS_TESTS_APPEND_FIXTURE_H

#include "db_fixture.h"
#include "log/append/append.h"
#include "log/append/append_batch.h"
#include "log/read/tail_cache.h"
#include "log/wake.h"
#include "log_fixture.h"

enum { MOST = 400, LONG_AGO = 1 };

/* One publish and what it was told. */
struct publish {
  struct append_item item; /* first */
  unsigned answers;
  unsigned order; /* of its answer among all */
  enum append_status status;
  int64_t last_offset, current, expected;
  int32_t partition;
  char reason[80];
};

extern struct tail_cache *cache;
extern struct wake *wake;
extern struct append *append;
extern struct topics *topics;
extern struct publish publishes[MOST];
extern unsigned used, answers;

/* The connections: `lane` is the one that the helpers below look at, at first the first. */
extern struct db_connection *lane;
extern struct db_connection *scout;   /* looks which partitions are free */
extern struct db_connection *waiting; /* waits for one */
extern struct db_connection *queries; /* reads definitions */

/* For a test's set-up; topics are named "t" and belong to log 1 in revision 1. */
int append_fixture_open(unsigned connections, size_t max_bytes, unsigned max_items);
int append_fixture_close(void **state);

void note_answer(struct append_item *item, const struct append_result *result);
struct publish *prepare(int32_t partition, struct columns *rows);
struct publish *submit(struct publish *publish);
/* A plain publish of one record. */
struct publish *plain(int32_t partition);
/* One that carries sequences: it may be sent again. */
struct publish *idempotent(int32_t partition);
/* One of two rows. */
struct publish *several_rows(int32_t partition);

/* What the append function answers. */
PGresult *answer(const char *status, int64_t base_offset, int count);
/* Commits the group in flight: row i begins at offset 100 i. */
void commit(void);
/* The same with these statuses for its rows. */
void commit_with(const char *const *statuses);
/* The append calls of the group in flight. */
unsigned rows_in_flight(void);
void assert_told(const struct publish *publish, enum append_status status);

#endif
