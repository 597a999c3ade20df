/* Runs the independent changes of an admin request one at a time, since they would block each other
 * anyway. A handler's state embeds struct changes as its first member. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_CHANGES_H
#define PGCURSUS_PROTOCOL_KAFKA_CHANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct kafka_call;
struct request;
struct table_wait;

struct changes {
  int32_t next, count;
  /* Starts a change and returns true, or sets its result immediately and returns false. */
  bool (*begin)(struct kafka_call *call, int32_t index);
  void (*on_done)(struct kafka_call *call); /* called last; by default sends the response */
};

/* Allocates the call's state: `size` zeroed bytes that start with an initialized struct changes. */
void *changes_create(struct kafka_call *call, size_t size, int32_t count,
                     bool (*begin)(struct kafka_call *, int32_t)) __attribute__((returns_nonnull));

/* Starts the change at `next`. Call it once initially, and again after incrementing `next` whenever
 * a started change completes. */
void changes_continue(struct request *request);

/* A wait for a cache of a table, after which `resume` is called. */
struct table_wait *kafka_resume_later(struct kafka_call *call,
                                      void (*resume)(struct kafka_call *call));

#endif
