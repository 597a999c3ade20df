#include "protocol/kafka/changes.h"

#include "protocol/kafka/kafka.h"

void *changes_create(struct kafka_call *call, size_t size, int32_t count,
                     bool (*begin)(struct kafka_call *, int32_t)) {
  struct changes *changes = arena_allocate_zeroed(&call->request.arena, size);
  changes->count = count;
  changes->begin = begin;
  changes->on_done = kafka_respond;
  call->request.state = changes;
  return changes;
}

void changes_continue(struct request *request) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct changes *changes = call->request.state;
  for (; changes->next < changes->count && !request_is_over_limit(request); changes->next++) {
    if (changes->begin(call, changes->next)) return;
  }
  changes->on_done(call);
}
