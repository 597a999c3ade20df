/* A request that changes several things: one after the other, as they would wait for one another
 * anyway, and each for itself. A handler's state begins with this. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_CHANGES_H
#define PGCURSUS_PROTOCOL_KAFKA_CHANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct kafka_call;
struct request;

struct changes {
  int32_t next, count;
  /* Begins the change `place`, or answers for it at once and returns false. */
  bool (*begin)(struct kafka_call *call, int32_t place);
  void (*on_done)(struct kafka_call *call); /* after the last one: kafka_answer(), unless set */
};

/* Makes the call's state: `size` bytes, zeroed but for its beginning. */
void *changes_create(struct kafka_call *call, size_t size, int32_t count,
                     bool (*begin)(struct kafka_call *, int32_t)) __attribute__((returns_nonnull));

/* Begins the next change: the first one, or when `next` has been counted up behind one that was
 * begun. */
void changes_go_on(struct request *request);

#endif
