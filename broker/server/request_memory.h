/* Charges a request's memory to the budget (net/budget.h) and limits it.
 *
 * Input and records have their own limits, and handlers charge them with request_set_charge().
 * Everything that the broker derives from the input is measured here: the request's arena, its
 * PostgreSQL results, its response and its parsed schema. That memory is limited to
 * max_request_memory_bytes, and to less once the budget is overdrawn, so that many requests at once
 * are bounded too.
 *
 * The request's arena has that limit as its ceiling (base/arena.h). A request that has exceeded a
 * limit is marked: its arena is exhausted, request_query() fails without running the statement,
 * request_begin_change() fails, and the protocol replaces the response with an error. Code that
 * gets no memory therefore only has to finish the request, with any response.
 *
 * Except for request_may_grow(), all functions must be called on the event loop, while no worker
 * runs the request's job. */
#ifndef PGCURSUS_SERVER_REQUEST_MEMORY_H
#define PGCURSUS_SERVER_REQUEST_MEMORY_H

#include <stdbool.h>
#include <stddef.h>

struct arena;
struct control_result;
struct request;

enum request_limit {
  REQUEST_WITHIN_LIMITS,
  REQUEST_OVER_CEILING, /* max_request_memory_bytes; a retry would fail too */
  REQUEST_OVER_BUDGET,  /* other requests hold the memory; retriable */
};

/* The ceiling of a request's arena. */
bool request_may_grow(struct arena *arena, size_t bytes);

/* Call this before making a change other than by request_query(), such as an append. Returns false
 * if the request is marked: the data for the change may be incomplete. */
bool request_begin_change(struct request *request) __attribute__((warn_unused_result));

/* Updates the request's charge and returns whether it has exceeded a limit. */
bool request_is_over_limit(struct request *request);

/* Updates the request's charge, and marks it if a worker has exhausted its arena. */
void request_measure(struct request *request);

/* Returns the number of bytes that the request may still allocate. */
size_t request_room(struct request *request);

/* Marks the request because it needed more than `room`, an earlier result of request_room(). */
void request_exceed(struct request *request, size_t room);

/* Whether other requests exceed the budget by max_request_memory_bytes or more. */
bool request_budget_is_overdrawn(const struct request *request);

/* The error message for a marked request; static text. */
const char *request_limit_message(const struct request *request);

/* The same error as the result of a query: CONTROL_UNKNOWN if an earlier step of the request may
 * have committed a change. */
struct control_result request_limit_result(const struct request *request);

#endif
