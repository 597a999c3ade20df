/* Builds responses, independently of any command. */
#include "protocol/crs2/call.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/session.h"
#include "protocol/crs2/uuid_member.h"

void call_release_payload(struct call *call) {
  buffer_release(&call->encoded);
  buffer_release(&call->decoded);
  arena_release(&call->batch_arena);
  call->payload = slice_of(NULL, 0);
}

void call_free_request(struct request *request) {
  struct call *call = call_of(request);
  if (call->on_free) call->on_free(call);
  call_release_payload(call);
  buffer_release(&call->text);
}

struct slice call_field(const struct call *call, const char *name) {
  const struct slice *value = request_find(&call->fields, name);
  return value ? *value : slice_of(NULL, 0);
}

void call_on_result(struct request *request, const struct control_result *result) {
  struct call *call = call_of(request);
  if (result->status == CONTROL_OK) {
    call->on_success(call, result);
  } else {
    call_fail_control(call, result);
  }
}

request_callback call_then(struct call *call,
                           void (*on_success)(struct call *call,
                                              const struct control_result *result)) {
  call->on_success = on_success;
  return call_on_result;
}

/* ------------------------------------------------------------------ responses */

static struct frame_header response_header(const struct call *call, enum frame_status status) {
  return (struct frame_header){.kind = call->command->is_streamed ? FRAME_STREAM : FRAME_RESPONSE,
                               .compression = call->header.compression,
                               .command = call->header.command,
                               .status = status,
                               .request_id = call->header.request_id};
}

void call_count(const struct call *call) {
  static struct request_kind kinds[COMMAND_COUNT];
  struct request_kind *kind = &kinds[call->command->id];
  kind->name = call->command->name;
  request_count(&call->request, kind);
}

static void finish(struct call *call) {
  call_count(call);
  request_finish(&call->request);
}

bool call_fail_if_marked(struct call *call) {
  request_measure(&call->request);
  if (!call->request.exceeded || call->reports_limit) return false;
  call->reports_limit = true;
  const struct control_result result = request_limit_result(&call->request);
  call_fail_control(call, &result);
  return true;
}

static void encode_small(struct call *call, enum frame_status status, struct slice payload) {
  if (call->wants_no_response || call_session(call) == NULL) return;
  struct frame_header header = response_header(call, status);
  call->request.cut_off = frame_encode(&call->request.output, &header, payload);
}

static void build_frames(struct call *call) {
  struct frame_header header = response_header(call, FRAME_OK);
  header.kind = call->frame_kind;
  for (call->frame_index = 0; call->frame_index < call->frame_count; call->frame_index++) {
    size_t start = frame_begin(&call->request.output);
    call->build(call, &call->request.output);
    call->request.cut_off = frame_finish(&call->request.output, start, &header);
    if (call->request.cut_off) return;
  }
}

static void run_build(struct worker_job *job) {
  build_frames(call_of(request_of_job(job)));
}

static void build_done(struct worker_job *job) {
  struct call *call = call_of(request_of_job(job));
  if (call->built) call->built(call);
  finish(call);
}

static void reply_built(struct call *call, size_t expected_bytes,
                        void (*build)(struct call *call, struct buffer *out),
                        void (*built)(struct call *call)) {
  if (call_fail_if_marked(call)) return;
  call->build = build;
  call->built = built;
  call->request.job.run = run_build;
  call->request.job.done = build_done;
  if (call_needs_worker(call, expected_bytes) && call_session(call) != NULL) {
    worker_pool_submit(call_crs2(call)->base.services.workers, &call->request.job);
    return;
  }
  if (call_session(call) != NULL && !call->wants_no_response) build_frames(call);
  build_done(&call->request.job);
}

void call_reply_built(struct call *call, size_t expected_bytes,
                      void (*build)(struct call *call, struct buffer *out),
                      void (*built)(struct call *call)) {
  call->frame_kind = FRAME_RESPONSE;
  call->frame_count = 1;
  reply_built(call, expected_bytes, build, built);
}

void call_build_text(struct call *call, struct buffer *out) {
  buffer_append_slice(out, buffer_slice(&call->text));
}

void call_reply_bytes(struct call *call, struct slice payload) {
  if (call_fail_if_marked(call)) return;
  if (call_needs_worker(call, payload.length)) {
    buffer_append_slice(&call->text, payload);
    call_reply_built(call, payload.length, call_build_text, NULL);
    return;
  }
  encode_small(call, FRAME_OK, payload);
  finish(call);
}

void call_reply_format(struct call *call, const char *format, ...) {
  char *text = NULL;
  va_list arguments;
  va_start(arguments, format);
  int length = vasprintf(&text, format, arguments);
  va_end(arguments);
  if (length < 0) abort();
  call_reply_bytes(call, slice_of(text, (size_t)length));
  free(text);
}

void call_reply_stream_frames(struct call *call, unsigned frame_count, size_t expected_bytes,
                              void (*build)(struct call *call, struct buffer *out),
                              void (*built)(struct call *call)) {
  call->frame_kind = FRAME_STREAM;
  call->frame_count = frame_count;
  reply_built(call, expected_bytes, build, built);
}

void call_fail_with(struct call *call, const char *code, const struct error_field *fields,
                    size_t field_count, const char *message) {
  if (call_fail_if_marked(call)) return;
  if (strcmp(code, "coordinator_not_available") == 0 && uuid_member_is_id(call->arguments.member)) {
    code = "cluster_metadata_unavailable"; /* the member would rejoin */
  }
  struct wire_error error = {.code = slice_text(code), .message = slice_text(message)};
  error.error_class = error_class_of(error.code);
  error.retryable = error_is_retryable(error.error_class);
  /* The protocol classifies some client errors as internal. Metrics must distinguish them from real
   * faults. */
  bool is_client_error = call->is_rejected && error.error_class == ERROR_INTERNAL;
  call->request.is_denied =
      error.error_class == ERROR_AUTHORIZATION && strcmp(code, "authentication_failed") != 0;
  call->request.outcome = is_client_error ? "rejected" : error_class_name(error.error_class);
  struct error_field *copies = memory_allocate(array_bytes(field_count, sizeof *copies));
  if (field_count) memcpy(copies, fields, field_count * sizeof *copies);
  error.fields = copies;
  error.field_count = (uint16_t)field_count;
  struct buffer payload = {0};
  call->request.cut_off = error_encode(&error, &payload);
  if (call->request.cut_off == NULL) encode_small(call, FRAME_ERROR, buffer_slice(&payload));
  buffer_release(&payload);
  free(copies);
  finish(call);
}

void call_fail_command(struct call *call, const char *code) {
  call_fail(call, code, FIELD_TEXT("command", call->command->name));
}
