/* Object store (SRWV specification, section 20). A frame carries a whole object, but PostgreSQL
 * reads and writes it in pieces, one transaction each, so that concurrent appends wait for at most
 * one piece. */
#include <ev.h>

#include "base/clock.h"
#include "db/control.h"
#include "db/values.h"
#include "net/budget.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/stores.h"
#include "server/access.h"

#define CHUNK_BYTES 131072
/* Bytes per write and chunks per read. A producer's commit waits for the WAL flush of a piece;
 * pieces four times as large multiplied that latency. */
#define PIECE_BYTES ((size_t)2 * CHUNK_BYTES)
#define PIECE_CHUNKS 4

/* Upper bound on the size of a response without the object's data. */
#define INFO_ROOM 66000u

static bool object_check(struct srwv_call *call, struct slice store, struct slice name,
                         enum acl_operation operation) {
  if (!srwv_is_text(store)) {
    srwv_fail(call, SRWV_OBJ_STORE_NOT_FOUND, "invalid object store name");
  } else if (!srwv_is_text(name)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid object name: expected non-empty UTF-8 text");
  } else if (!srwv_may_use(call, "_obj_", store, operation)) {
    srwv_fail(call, SRWV_AUTHORIZATION_FAILED, "permission denied for object store \"%.*s\"",
              SLICE_PRINT(store));
  } else {
    return true;
  }
  return false;
}

static int32_t object_chunks(int64_t size) {
  return size > CHUNK_BYTES ? (int32_t)((size - 1) / CHUNK_BYTES) + 1 : 1;
}

static void object_on_done(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status == CONTROL_OK) {
    srwv_respond(call);
  } else {
    srwv_fail_with(call, result);
  }
}

/* ------------------------------------------------------ ObjCreateStore, ObjDeleteObject */

static CONTROL_STATEMENT(create_object_store, .sql = "SELECT pgcursus.create_object_store($1)",
                         .types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true);
/* Statements that change an object are exclusive on its name, which is therefore parameter 1. An
 * application may lock an object for a long time, and its waiters then occupy only one
 * connection. */
static CONTROL_STATEMENT(delete_object, .sql = "SELECT pgcursus_internal.delete_object($2, $1)",
                         .types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_exclusive = true);

void srwv_handle_obj_create_store(struct srwv_call *call) {
  const struct srwv_obj_create_store_request *request = call->body;
  struct srwv_obj_create_store_response *response = call->response;
  if (!srwv_is_text(request->store)) {
    srwv_fail(call, SRWV_INVALID_REQUEST,
              "invalid object store name: expected non-empty UTF-8 text");
    return;
  }
  response->store = request->store;
  request_query(&call->request, &create_object_store, DB_VALUES(db_text(request->store)),
                object_on_done);
}

void srwv_handle_obj_delete_object(struct srwv_call *call) {
  const struct srwv_obj_delete_object_request *request = call->body;
  if (!object_check(call, request->store, request->name, ACL_WRITE)) return;
  request_query(&call->request, &delete_object,
                DB_VALUES(db_text(request->name), db_text(request->store)), object_on_done);
}

/* ------------------------------------------------------------------ ObjPutObject */

static CONTROL_STATEMENT(put_object, .sql = "SELECT pgcursus_internal.put_object($2, $1, $3, $4)",
                         .types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_BYTEA},
                         .isolation = CONTROL_READ_COMMITTED, .is_exclusive = true);
static CONTROL_STATEMENT(begin_object, .sql = "SELECT pgcursus_internal.begin_object($1, $2, $3)",
                         .types = {DB_TEXT, DB_TEXT, DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true); /* abandoned uploads are cleaned up */
static CONTROL_STATEMENT(append_to_object,
                         .sql = "SELECT pgcursus_internal.append_to_object($1, $2, $3)",
                         .types = {DB_INT8, DB_INT8, DB_BYTEA}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true);
static CONTROL_STATEMENT(finish_object, .sql = "SELECT pgcursus_internal.finish_object($2, $3)",
                         .types = {DB_TEXT, DB_INT8, DB_INT8}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true, .is_exclusive = true);

struct object_put {
  int64_t object_id;
  size_t position;
};

static void object_put_continue(struct srwv_call *call);

static void object_put_on_finished(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_obj_put_object_request *request = call->body;
  struct srwv_obj_info_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  *response = (struct srwv_obj_info_response){
      .name = request->name,
      .size = (int64_t)request->data.length,
      .chunks = object_chunks((int64_t)request->data.length),
      .content_type = request->content_type,
      .created_ticks = srwv_ticks(db_get_int8(result->rows, 0, 0) + DB_EPOCH_US)};
  srwv_respond(call);
}

static void object_put_on_piece(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  struct object_put *put = call->state;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  put->position = (size_t)db_get_int8(result->rows, 0, 0);
  object_put_continue(call);
}

static void object_put_continue(struct srwv_call *call) {
  const struct srwv_obj_put_object_request *request = call->body;
  const struct object_put *put = call->state;
  size_t left = request->data.length - put->position;
  if (left == 0) {
    request_query(&call->request, &finish_object,
                  DB_VALUES(db_text(request->name), db_number(put->object_id),
                            db_number((int64_t)put->position)),
                  object_put_on_finished);
    return;
  }
  struct slice piece =
      slice_of(request->data.data + put->position, left < PIECE_BYTES ? left : PIECE_BYTES);
  request_query(
      &call->request, &append_to_object,
      DB_VALUES(db_number(put->object_id), db_number((int64_t)put->position), db_text(piece)),
      object_put_on_piece);
}

static void object_put_on_begun(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  struct object_put *put = arena_allocate_zeroed(&call->arena, sizeof *put);
  put->object_id = db_get_int8(result->rows, 0, 0);
  call->state = put;
  object_put_continue(call);
}

void srwv_handle_obj_put_object(struct srwv_call *call) {
  const struct srwv_obj_put_object_request *request = call->body;
  if (!object_check(call, request->store, request->name, ACL_WRITE)) return;
  if (request->content_type.length > 0 && !srwv_is_text(request->content_type)) {
    srwv_fail(call, SRWV_INVALID_REQUEST, "invalid content type: expected UTF-8 text");
  } else if (request->data.length > SRWV_MAX_PAYLOAD - INFO_ROOM) {
    srwv_fail(call, SRWV_MESSAGE_TOO_LARGE, "object of %zu bytes is too large for a response frame",
              request->data.length);
  } else if (request->data.length <= PIECE_BYTES) {
    request_query(&call->request, &put_object,
                  DB_VALUES(db_text(request->name), db_text(request->store),
                            db_text(request->content_type), db_text(request->data)),
                  object_put_on_finished);
  } else {
    request_query(
        &call->request, &begin_object,
        DB_VALUES(db_text(request->store), db_text(request->name), db_text(request->content_type)),
        object_put_on_begun);
  }
}

/* ------------------------------------------------------------------ ObjGetObjectInfo */

static CONTROL_STATEMENT(find_object,
                         .sql =
                             "SELECT object_id, byte_count, content_type, created_at FROM "
                             "pgcursus_internal.find_object($1, $2)",
                         .types = {DB_TEXT, DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum find_object_column { FOUND_ID, FOUND_BYTES, FOUND_TYPE, FOUND_CREATED_AT };

static void object_on_info(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_obj_get_object_info_request *request = call->body;
  struct srwv_obj_info_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  *response = (struct srwv_obj_info_response){
      .name = request->name,
      .size = db_get_int8(result->rows, 0, FOUND_BYTES),
      .chunks = object_chunks(db_get_int8(result->rows, 0, FOUND_BYTES)),
      .content_type = db_get_bytes(result->rows, 0, FOUND_TYPE),
      .created_ticks = srwv_ticks(db_get_int8(result->rows, 0, FOUND_CREATED_AT) + DB_EPOCH_US)};
  srwv_respond(call);
}

void srwv_handle_obj_get_object_info(struct srwv_call *call) {
  const struct srwv_obj_get_object_info_request *request = call->body;
  if (!object_check(call, request->store, request->name, ACL_READ)) return;
  request_query(&call->request, &find_object,
                DB_VALUES(db_text(request->store), db_text(request->name)), object_on_info);
}

/* ------------------------------------------------------------------ ObjGetObject */

/* Retry delay when the memory budget is exhausted. */
#define MEMORY_PAUSE_SECONDS 0.02
/* A read restarts if the object disappears. Replaced objects are kept for a minute, so only very
 * slow reads restart. */
#define MAX_READ_ATTEMPTS 3

static CONTROL_STATEMENT(read_object,
                         .sql = "SELECT * FROM pgcursus_internal.read_object($1, $2, $3)",
                         .types = {DB_INT8, DB_INT8, DB_INT4}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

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
  const struct object_get *get = call->state;
  call->front_end->budget->promised -= get->promised;
}

static void object_get_add(struct srwv_call *call, struct slice piece) {
  struct object_get *get = call->state;
  if (get->piece_count == get->room) {
    struct slice *old = get->pieces;
    get->room = get->room ? 2 * get->room : 64;
    get->pieces = arena_allocate(&call->arena, (size_t)get->room * sizeof *get->pieces);
    if (old) memcpy(get->pieces, old, (size_t)get->piece_count * sizeof *old);
  }
  get->pieces[get->piece_count++] = piece;
  get->position += (int64_t)piece.length;
}

static void object_get_read(struct srwv_call *call);

static void object_get_on_piece(struct request *request, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)request;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
  } else if (PQntuples(result->rows) == 0) {
    object_get_begin(call); /* replaced or deleted meanwhile */
  } else {
    for (int i = 0; i < PQntuples(result->rows); i++) {
      object_get_add(call, db_get_bytes(result->rows, i, 0));
    }
    object_get_read(call);
  }
}

static void object_get_read(struct srwv_call *call) {
  const struct object_get *get = call->state;
  struct srwv_obj_get_object_response *response = call->response;
  if (get->position >= response->size) {
    response->data = (struct message_pieces){get->pieces, get->piece_count};
    srwv_respond_large(call, (size_t)response->size);
    return;
  }
  request_query(
      &call->request, &read_object,
      DB_VALUES(db_number(get->object_id), db_number(get->position), db_number(PIECE_CHUNKS)),
      object_get_on_piece);
}

/* Reserves twice the object's size, for the rows and the response. Waits for memory only while
 * other reservations exist, so that a single read always proceeds. */
static void object_get_take_memory(struct srwv_call *call) {
  struct memory_budget *budget = call->front_end->budget;
  struct object_get *get = call->state;
  const struct srwv_obj_get_object_response *response = call->response;
  size_t needed = 2 * (size_t)response->size;
  budget->promised -= get->promised;
  get->promised = 0;
  if (needed <= memory_budget_free(budget) || budget->promised == 0) {
    budget->promised += needed;
    get->promised = needed;
    object_get_read(call);
  } else if (clock_monotonic_us() > call->deadline_us) {
    srwv_fail(call, SRWV_TIMEOUT, "timed out waiting for memory to read the object");
  } else {
    ev_timer_set(&get->timer, MEMORY_PAUSE_SECONDS, 0.);
    ev_timer_start(call->front_end->loop, &get->timer);
  }
}

static void object_get_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  object_get_take_memory(timer->data);
}

static void object_get_on_found(struct request *base, const struct control_result *result) {
  struct srwv_call *call = (struct srwv_call *)base;
  const struct srwv_obj_get_object_request *request = call->body;
  struct srwv_obj_get_object_response *response = call->response;
  struct object_get *get = call->state;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  int64_t size = db_get_int8(result->rows, 0, FOUND_BYTES);
  if (size > SRWV_MAX_PAYLOAD - INFO_ROOM) {
    srwv_fail(call, SRWV_MESSAGE_TOO_LARGE,
              "object \"%.*s\" of %lld bytes is too large for a frame; use object_parts() in SQL",
              SLICE_PRINT(request->name), (long long)size);
    return;
  }
  *response = (struct srwv_obj_get_object_response){
      .name = request->name,
      .size = size,
      .chunks = object_chunks(size),
      .content_type = db_get_bytes(result->rows, 0, FOUND_TYPE),
      .created_ticks = srwv_ticks(db_get_int8(result->rows, 0, FOUND_CREATED_AT) + DB_EPOCH_US)};
  get->object_id = db_get_int8(result->rows, 0, FOUND_ID);
  get->position = get->piece_count = 0;
  object_get_take_memory(call);
}

static void object_get_begin(struct srwv_call *call) {
  const struct srwv_obj_get_object_request *request = call->body;
  struct object_get *get = call->state;
  if (get->attempts++ == MAX_READ_ATTEMPTS) {
    srwv_fail(call, SRWV_UNKNOWN_ERROR, "object \"%.*s\" was replaced repeatedly during the read",
              SLICE_PRINT(request->name));
    return;
  }
  request_query(&call->request, &find_object,
                DB_VALUES(db_text(request->store), db_text(request->name)), object_get_on_found);
}

void srwv_handle_obj_get_object(struct srwv_call *call) {
  const struct srwv_obj_get_object_request *request = call->body;
  if (!object_check(call, request->store, request->name, ACL_READ)) return;
  struct object_get *get = arena_allocate_zeroed(&call->arena, sizeof *get);
  ev_timer_init(&get->timer, object_get_on_timer, 0., 0.);
  get->timer.data = call;
  call->state = get;
  call->on_free = object_get_free;
  object_get_begin(call);
}

/* ------------------------------------------------------------------ ObjListObjects */

static CONTROL_STATEMENT(
    list_objects,
    .sql =
        "SELECT name, byte_count, content_type, created_at FROM pgcursus_internal.list_objects($1)",
    .types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true, .is_exclusive = true);

static void list_objects_on_done(struct request *request, const struct control_result *result) {
  enum { NAME, BYTES, TYPE, CREATED_AT };
  struct srwv_call *call = (struct srwv_call *)request;
  struct srwv_obj_list_objects_response *response = call->response;
  if (result->status != CONTROL_OK) {
    srwv_fail_with(call, result);
    return;
  }
  size_t bytes = 0;
  SRWV_ARRAY(call, response->objects, obj_list_objects_response_objects, PQntuples(result->rows));
  for (int i = 0; i < response->objects.count; i++) {
    int64_t size = db_get_int8(result->rows, i, BYTES);
    struct srwv_obj_list_objects_response_objects *object = &response->objects.items[i];
    *object = (struct srwv_obj_list_objects_response_objects){
        .name = db_get_bytes(result->rows, i, NAME),
        .size = size,
        .chunks = object_chunks(size),
        .content_type = db_get_bytes(result->rows, i, TYPE),
        .created_ticks = srwv_ticks(db_get_int8(result->rows, i, CREATED_AT) + DB_EPOCH_US)};
    bytes += 25 + object->name.length + object->content_type.length;
  }
  srwv_respond_large(call, bytes);
}

void srwv_handle_obj_list_objects(struct srwv_call *call) {
  const struct srwv_obj_list_objects_request *request = call->body;
  if (!object_check(call, request->store, slice_text("any"), ACL_READ)) return;
  request_query(&call->request, &list_objects, DB_VALUES(db_text(request->store)),
                list_objects_on_done);
}
