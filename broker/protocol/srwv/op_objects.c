/* Object store (docs/reference/srwv-protocol.md#key-value-buckets-and-objects). A frame carries a
 * whole object, but PostgreSQL reads and writes it in pieces, one transaction each, so that
 * concurrent appends wait for at most one piece. */
#include <ev.h>

#include "base/clock.h"
#include "base/reservation.h"
#include "db/control.h"
#include "kv/objects.h"
#include "net/budget.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/stores.h"

#define CHUNK_BYTES 131072
/* Bytes per write and chunks per read. A producer's commit may wait for the WAL flush of a piece,
 * so larger pieces increase produce latency. */
#define PIECE_BYTES ((size_t)2 * CHUNK_BYTES)
#define PIECE_CHUNKS 4

/* Upper bound on the size of a response without the object's data. */
#define INFO_ROOM 66000u

static bool object_check(struct srwv_call *call, struct slice store, struct slice name) {
  if (!srwv_is_text(store)) {
    srwv_fail(call, SRWV_OBJ_STORE_NOT_FOUND, "invalid object store name");
  } else if (!srwv_is_text(name)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid object name: expected non-empty UTF-8 text");
  } else {
    return srwv_authorize(call, ON_STORE, store);
  }
  return false;
}

static int32_t object_chunks(int64_t size) {
  return size > CHUNK_BYTES ? (int32_t)((size - 1) / CHUNK_BYTES) + 1 : 1;
}

/* ------------------------------------------------------ ObjCreateStore, ObjDeleteObject */

void srwv_handle_obj_create_store(struct srwv_call *call) {
  const struct srwv_obj_create_store_request *request = call->body;
  struct srwv_obj_create_store_response *response = call->response;
  if (!srwv_is_text(request->store)) {
    srwv_fail(call, SRWV_INVALID_REQUEST,
              "invalid object store name: expected non-empty UTF-8 text");
    return;
  }
  if (!srwv_authorize(call, ON_STORE, request->store)) return;
  response->store = request->store;
  objects_create_store(&call->request, request->store, srwv_respond_result);
}

void srwv_handle_obj_delete_object(struct srwv_call *call) {
  const struct srwv_obj_delete_object_request *request = call->body;
  if (!object_check(call, request->store, request->name)) return;
  objects_delete(&call->request, request->store, request->name, srwv_respond_result);
}

/* ------------------------------------------------------------------ ObjPutObject */

struct object_put {
  int64_t object_id;
  size_t position;
};

static void object_put_continue(struct srwv_call *call);

static void object_put_on_finished(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_obj_put_object_request *request = call->body;
  struct srwv_obj_info_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  *response =
      (struct srwv_obj_info_response){.name = request->name,
                                      .size = (int64_t)request->data.length,
                                      .chunks = object_chunks((int64_t)request->data.length),
                                      .content_type = request->content_type,
                                      .created_ticks = srwv_ticks(objects_created_us(result))};
  srwv_respond(call);
}

static void object_put_on_piece(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct object_put *put = call->request.state;
  if (srwv_query_failed(call, result)) return;
  put->position = objects_uploaded_bytes(result);
  object_put_continue(call);
}

static void object_put_continue(struct srwv_call *call) {
  const struct srwv_obj_put_object_request *request = call->body;
  const struct object_put *put = call->request.state;
  size_t left = request->data.length - put->position;
  if (left == 0) {
    objects_finish_upload(&call->request, request->name, put->object_id, put->position,
                          object_put_on_finished);
    return;
  }
  struct slice piece =
      slice_of(request->data.data + put->position, left < PIECE_BYTES ? left : PIECE_BYTES);
  objects_upload(&call->request, put->object_id, put->position, piece, object_put_on_piece);
}

static void object_put_on_begun(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  struct object_put *put = arena_allocate_zeroed(&call->request.arena, sizeof *put);
  put->object_id = objects_upload_id(result);
  call->request.state = put;
  object_put_continue(call);
}

void srwv_handle_obj_put_object(struct srwv_call *call) {
  const struct srwv_obj_put_object_request *request = call->body;
  if (!object_check(call, request->store, request->name)) return;
  if (request->content_type.length > 0 && !srwv_is_text(request->content_type)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid content type: expected UTF-8 text");
  } else if (request->data.length > SRWV_MAX_PAYLOAD - INFO_ROOM) {
    srwv_fail(call, SRWV_MESSAGE_TOO_LARGE, "object of %zu bytes is too large for a response frame",
              request->data.length);
  } else if (request->data.length <= PIECE_BYTES) {
    objects_put(&call->request, request->store, request->name, request->content_type, request->data,
                object_put_on_finished);
  } else {
    objects_begin_upload(&call->request, request->store, request->name, request->content_type,
                         object_put_on_begun);
  }
}

/* ------------------------------------------------------------------ ObjGetObjectInfo */

static void object_on_info(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_obj_get_object_info_request *request = call->body;
  struct srwv_obj_info_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  const struct object_info info = objects_found(result);
  *response = (struct srwv_obj_info_response){.name = request->name,
                                              .size = info.bytes,
                                              .chunks = object_chunks(info.bytes),
                                              .content_type = info.content_type,
                                              .created_ticks = srwv_ticks(info.created_us)};
  srwv_respond(call);
}

void srwv_handle_obj_get_object_info(struct srwv_call *call) {
  const struct srwv_obj_get_object_info_request *request = call->body;
  if (!object_check(call, request->store, request->name)) return;
  objects_find(&call->request, request->store, request->name, object_on_info);
}

/* ------------------------------------------------------------------ ObjGetObject */

/* Retry delay when the memory budget is exhausted. */
#define MEMORY_PAUSE_SECONDS 0.02
/* A read restarts if the object disappears. Replaced objects are kept for a minute, so only very
 * slow reads restart. */
#define MAX_READ_ATTEMPTS 3

struct object_get {
  ev_timer timer;
  int64_t object_id, position;
  unsigned attempts;
  size_t promised; /* bytes reserved in the memory budget */
  struct slice *pieces;
  int32_t piece_count, room;
};

static void object_get_begin(struct srwv_call *call);

/* Releases the memory reservation. */
static void object_get_free(struct srwv_call *call) {
  const struct object_get *get = call->request.state;
  reservation_return(RESERVED_READ_BYTES, get->promised);
}

static void object_get_add(struct srwv_call *call, struct slice piece) {
  struct object_get *get = call->request.state;
  if (get->piece_count == get->room) {
    struct slice *old = get->pieces;
    get->room = get->room ? 2 * get->room : 64;
    get->pieces = arena_try_allocate(&call->request.arena,
                                     array_bytes((size_t)get->room, sizeof *get->pieces));
    if (get->pieces && old) memcpy(get->pieces, old, (size_t)get->piece_count * sizeof *old);
  }
  if (get->pieces == NULL) return;
  get->pieces[get->piece_count++] = piece;
  get->position += (int64_t)piece.length;
  /* The row is charged as a query result, and this is for its copy in the response. Both replace
   * their part of the reservation. */
  request_set_charge(&call->request, call->request.charged + piece.length);
  size_t used = 2 * piece.length < get->promised ? 2 * piece.length : get->promised;
  reservation_resize(RESERVED_READ_BYTES, &get->promised, get->promised - used);
}

static void object_get_read(struct srwv_call *call);

static void object_get_on_piece(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  if (srwv_query_failed(call, result)) return;
  const struct name_list chunks = objects_chunks(request, result);
  if (chunks.count == 0) {
    object_get_begin(call); /* replaced or deleted meanwhile */
  } else {
    for (size_t i = 0; i < chunks.count; i++) object_get_add(call, chunks.items[i]);
    object_get_read(call);
  }
}

static void object_get_read(struct srwv_call *call) {
  const struct object_get *get = call->request.state;
  struct srwv_obj_get_object_response *response = call->response;
  if (get->position >= response->size) {
    response->data = (struct message_pieces){get->pieces, get->piece_count};
    srwv_respond_large(call, (size_t)response->size);
    return;
  }
  objects_read(&call->request, get->object_id, get->position, PIECE_CHUNKS, object_get_on_piece);
}

/* Reserves twice the object's size, for the rows and the response. Waits for memory only while
 * other reservations exist, so that a single read always proceeds. */
static void object_get_take_memory(struct srwv_call *call) {
  struct memory_budget *budget = call->request.front_end->services.budget;
  struct object_get *get = call->request.state;
  const struct srwv_obj_get_object_response *response = call->response;
  size_t needed = 2 * (size_t)response->size;
  reservation_resize(RESERVED_READ_BYTES, &get->promised, 0);
  if (needed <= memory_budget_free(budget) || reservation_total(RESERVED_READ_BYTES) == 0) {
    reservation_resize(RESERVED_READ_BYTES, &get->promised, needed);
    object_get_read(call);
  } else if (clock_monotonic_us() > call->request.deadline_us) {
    limit_report("request_memory_bytes", "the read of an object timed out");
    srwv_fail(call, SRWV_TIMEOUT, "timed out waiting for memory to read the object");
  } else {
    ev_timer_set(&get->timer, MEMORY_PAUSE_SECONDS, 0.);
    ev_timer_start(call->request.front_end->services.loop, &get->timer);
  }
}

static void object_get_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  object_get_take_memory(timer->data);
}

static void object_get_on_found(struct request *base, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(base);
  const struct srwv_obj_get_object_request *request = call->body;
  struct srwv_obj_get_object_response *response = call->response;
  struct object_get *get = call->request.state;
  if (srwv_query_failed(call, result)) return;
  const struct object_info info = objects_found(result);
  int64_t size = info.bytes;
  if (size > SRWV_MAX_PAYLOAD - INFO_ROOM) {
    srwv_fail(call, SRWV_MESSAGE_TOO_LARGE,
              "object \"%.*s\" of %lld bytes is too large for a frame; use object_parts() in SQL",
              SLICE_PRINT(request->name), (long long)size);
    return;
  }
  *response = (struct srwv_obj_get_object_response){.name = request->name,
                                                    .size = size,
                                                    .chunks = object_chunks(size),
                                                    .content_type = info.content_type,
                                                    .created_ticks = srwv_ticks(info.created_us)};
  get->object_id = info.id;
  get->position = get->piece_count = 0;
  object_get_take_memory(call);
}

static void object_get_begin(struct srwv_call *call) {
  const struct srwv_obj_get_object_request *request = call->body;
  struct object_get *get = call->request.state;
  if (get->attempts++ == MAX_READ_ATTEMPTS) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR, "object \"%.*s\" was replaced repeatedly during the read",
              SLICE_PRINT(request->name));
    return;
  }
  objects_find(&call->request, request->store, request->name, object_get_on_found);
}

void srwv_handle_obj_get_object(struct srwv_call *call) {
  const struct srwv_obj_get_object_request *request = call->body;
  if (!object_check(call, request->store, request->name)) return;
  struct object_get *get = arena_allocate_zeroed(&call->request.arena, sizeof *get);
  ev_timer_init(&get->timer, object_get_on_timer, 0., 0.);
  get->timer.data = call;
  call->request.state = get;
  call->on_free = object_get_free;
  object_get_begin(call);
}

/* ------------------------------------------------------------------ ObjListObjects */

static void list_objects_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = srwv_call_of(request);
  struct srwv_obj_list_objects_response *response = call->response;
  if (srwv_query_failed(call, result)) return;
  size_t bytes = 0;
  const struct object_infos objects = objects_listed(request, result);
  if (!SRWV_ARRAY_OR_FAIL(call, response->objects, obj_list_objects_response_objects,
                          objects.count))
    return;
  for (size_t i = 0; i < objects.count; i++) {
    const struct object_info info = objects.items[i];
    int64_t size = info.bytes;
    struct srwv_obj_list_objects_response_objects *object = &response->objects.items[i];
    *object = (struct srwv_obj_list_objects_response_objects){
        .name = info.name,
        .size = size,
        .chunks = object_chunks(size),
        .content_type = info.content_type,
        .created_ticks = srwv_ticks(info.created_us)};
    bytes += 25 + object->name.length + object->content_type.length;
  }
  srwv_respond_large(call, bytes);
}

void srwv_handle_obj_list_objects(struct srwv_call *call) {
  const struct srwv_obj_list_objects_request *request = call->body;
  if (!object_check(call, request->store, slice_text("any"))) return;
  objects_list(&call->request, request->store, list_objects_on_done);
}
