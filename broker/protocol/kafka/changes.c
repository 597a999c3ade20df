#include "protocol/kafka/changes.h"

#include "auth/table_cache.h"
#include "protocol/kafka/kafka.h"

void *changes_create(struct kafka_call *call, size_t size, int32_t count,
                     bool (*begin)(struct kafka_call *, int32_t)) {
  struct changes *changes = arena_allocate_small_zeroed(&call->request.arena, size);
  changes->count = count;
  changes->begin = begin;
  changes->on_done = kafka_respond;
  call->request.state = changes;
  return changes;
}

void changes_continue(struct request *request) {
  struct kafka_call *call = kafka_call_of(request);
  struct changes *changes = call->request.state;
  for (; changes->next < changes->count && !request->exceeded; changes->next++) {
    if (changes->begin(call, changes->next)) return;
  }
  changes->on_done(call);
}

struct resumption {
  struct table_wait wait;
  struct kafka_call *call;
  void (*resume)(struct kafka_call *call);
};

static void on_table_read(struct table_wait *wait) {
  const struct resumption *resumption = container_of(wait, struct resumption, wait);
  resumption->resume(resumption->call);
}

struct table_wait *kafka_resume_later(struct kafka_call *call,
                                      void (*resume)(struct kafka_call *call)) {
  struct resumption *resumption = arena_allocate(&call->request.arena, sizeof *resumption);
  *resumption = (struct resumption){{.on_done = on_table_read}, call, resume};
  return &resumption->wait;
}
