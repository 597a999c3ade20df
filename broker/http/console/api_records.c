/* A page of records. show_records.sql builds it unless the topic is packed. In that case
 * packed_page.sql chooses the rows, and a worker thread decodes and searches them. Both return the
 * same JSON. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/base64.h"
#include "base/memory.h"
#include "base/text.h"
#include "db/array.h"
#include "http/console/handlers.h"
#include "http/json.h"
#include "http/rest/rest.h"
#include "log/headers.h"
#include "log/read/row_decoder.h"
#include "topic/topics.h"

/* A search ends at one of these limits, and the client continues with the cursor. */
#define SEARCH_RECORDS 100000
#define SEARCH_BYTES (32u << 20)
/* Each field of a record may use an equal share of this. */
#define PAGE_BYTES (16 << 20)
/* The years 1 to 9999 in Unix milliseconds, as in the view record_rows. */
#define MIN_TIMESTAMP (-62135596800000)
#define MAX_TIMESTAMP 253402300799999

static CONTROL_STATEMENT(
    packed_page,
    .base.sql = "SELECT " FETCH_COLUMNS
                ", page_starts, is_complete, page_partition "
                "FROM pgcursus_internal.packed_page($1,$2,$3,$4,$5,$6) WITH ORDINALITY p "
                "LEFT JOIN LATERAL (SELECT * FROM pgcursus_internal.fetch_batches(page_log_id, "
                "page_partition, page_offset, 1, 1) WHERE page_offset IS NOT NULL) f ON true "
                "ORDER BY p.ordinality",
    .base.types = {DB_TEXT, DB_INT4, DB_TEXT, DB_TEXT, DB_BOOL, DB_INT4},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true, .returns_values = true);

struct page {
  const PGresult *rows;
  struct slice key, text; /* filters; no data: none */
  bool is_back;
  int64_t limit;
  size_t max_characters, max_field_bytes;
  struct buffer *out;
  int64_t *positions; /* per partition: the offset at which the next page starts */
  int64_t shown, searched;
  size_t searched_bytes;
  bool is_cut; /* records of `rows` remain */
  bool is_corrupt;
};

/* ------------------------------------------------------------------ JSON */

static struct slice first_characters(struct slice text, size_t count) {
  size_t length = 0;
  for (; count > 0 && length < text.length; count--) {
    do length++;
    while (length < text.length && (text.data[length] & 0xC0) == 0x80);
  }
  return slice_of(text.data, length);
}

/* As bytes_to_json.sql. */
static void append_bytes(const struct page *page, const char *name, struct slice bytes) {
  buffer_append_format(page->out, ",\"%s\":", name);
  if (bytes.data == NULL) {
    buffer_append_text(page->out, "null");
  } else if (text_is_utf8(bytes) && memchr(bytes.data, 0, bytes.length) == NULL) {
    text_append_json_string(page->out, first_characters(bytes, page->max_characters));
  } else {
    if (bytes.length > page->max_characters) bytes.length = page->max_characters;
    buffer_append_text(page->out, "{\"base64\":\"");
    base64_append(page->out, bytes);
    buffer_append_text(page->out, "\"}");
  }
}

static void append_text(const struct page *page, const char *name, struct slice text) {
  buffer_append_format(page->out, ",\"%s\":%s", name, text.length ? "" : "null");
  if (text.length) text_append_json_string(page->out, text_truncate(text, page->max_field_bytes));
}

static void append_number(const struct page *page, const char *name, bool is_set, int64_t value) {
  buffer_append_format(page->out, ",\"%s\":%s", name, is_set ? "" : "null");
  if (is_set) buffer_append_format(page->out, "%" PRId64, value);
}

static void append_headers(const struct page *page, const struct log_record *record) {
  buffer_append_text(page->out, ",\"headers\":");
  size_t start = page->out->length;
  headers_to_json(record, page->out);
  if (page->out->length - start > page->max_field_bytes) buffer_cut(page->out, start);
  if (page->out->length == start) buffer_append_text(page->out, "null");
}

static void append_record(const struct page *page, const struct log_batch *batch,
                          const struct log_record *record) {
  bool has_time = record->has_timestamp && record->timestamp != -1 &&
                  record->timestamp >= MIN_TIMESTAMP && record->timestamp <= MAX_TIMESTAMP;
  buffer_append_format(page->out, "%s{\"partition\":%d,\"offset\":%" PRId64 ",\"timestamp\":",
                       page->shown ? "," : "", batch->partition, record->offset);
  json_append_time(page->out, has_time ? record->timestamp * 1000 : batch->appended_at);
  buffer_append_text(page->out, ",\"appended_at\":");
  json_append_time(page->out, batch->appended_at);
  append_bytes(page, "key", record->key);
  append_bytes(page, "payload", record->payload);
  append_number(page, "payload_bytes", record->payload.data, (int64_t)record->payload.length);
  append_headers(page, record);
  append_text(page, "event_type", record->event_type);
  append_number(page, "schema_version", record->schema_version, record->schema_version);
  append_number(page, "aggregate_version", record->aggregate_version, record->aggregate_version);
  append_text(page, "metadata", record->metadata);
  append_text(page, "producer_id", record->producer_id);
  append_number(page, "producer_epoch", true, record->producer_epoch);
  append_number(page, "sequence", true, record->sequence);
  buffer_append_format(page->out, ",\"in_transaction\":%s}",
                       batch->transaction_id ? "true" : "false");
}

static void append_cursor(const struct page *page, const char *name, uint32_t count) {
  buffer_append_format(page->out, ",\"%s\":\"", name);
  for (uint32_t i = 0; i < count; i++) {
    buffer_append_format(page->out, "%s%" PRId64, i ? "," : "", page->positions[i]);
  }
  buffer_append_u8(page->out, '"');
}

/* ------------------------------------------------------------------ searching */

static bool record_matches(const struct page *page, const struct log_record *record) {
  if (page->key.data && !(record->key.data && slice_equals(record->key, page->key))) return false;
  if (page->text.data == NULL) return true;
  return record->payload.data &&
         memmem(record->payload.data, record->payload.length, page->text.data, page->text.length);
}

/* Examines the records of a batch that lie beyond the partition's position, and advances it. */
static void search_batch(struct page *page, const struct log_batch *batch) {
  struct log_record *records = memory_allocate(batch->record_count * sizeof *records);
  struct batch_iterator iterator;
  int64_t *position = &page->positions[batch->partition];
  uint32_t count = 0;
  batch_iterator_begin(&iterator, batch);
  while (count < batch->record_count && batch_iterator_next(&iterator, &records[count])) count++;
  for (uint32_t i = 0; i < count; i++) {
    const struct log_record *record = &records[page->is_back ? count - 1 - i : i];
    if (page->is_back == (record->offset >= *position)) continue;
    page->is_cut = page->shown == page->limit;
    if (page->is_cut) break;
    *position = record->offset + !page->is_back;
    page->searched++;
    if (!record_matches(page, record)) continue;
    append_record(page, batch, record);
    page->shown++;
  }
  page->searched_bytes += batch->memory;
  free(records);
}

static void search_row(struct page *page, int row) {
  struct fetch_rows fetched = {0};
  int32_t partition = db_get_int4(page->rows, row, PQfnumber(page->rows, "page_partition"));
  fetch_read_rows(page->rows, row, row + 1, 0, partition, &fetched);
  page->is_corrupt = fetched.malformed;
  for (unsigned i = 0; i < fetched.batch_count && !page->is_cut && !page->is_corrupt; i++) {
    struct log_batch *stored = fetched.batches[page->is_back ? fetched.batch_count - 1 - i : i];
    struct log_batch *batch =
        log_batch_has_columns(stored) ? log_batch_retain(stored) : log_batch_unpack(stored);
    page->is_corrupt = batch == NULL;
    if (batch) search_batch(page, batch);
    log_batch_release(batch);
  }
  fetch_rows_release(&fetched);
}

/* Runs on a worker thread. */
static void write_page(struct worker_job *job) {
  struct page *page = request_of_job(job)->state;
  struct cursor starts;
  uint32_t count =
      db_array_open(&starts, db_get_bytes(page->rows, 0, PQfnumber(page->rows, "page_starts")));
  page->positions = memory_allocate(count * sizeof *page->positions);
  for (uint32_t i = 0; i < count; i++) page->positions[i] = db_array_next_int8(&starts);
  buffer_append_text(page->out, "{\"is_packed\":true");
  append_cursor(page, page->is_back ? "newer" : "older", count);
  buffer_append_text(page->out, ",\"records\":[");
  for (int row = 1; row < PQntuples(page->rows) && !page->is_cut && !page->is_corrupt; row++) {
    page->is_cut = page->searched_bytes > SEARCH_BYTES;
    if (!page->is_cut) search_row(page, row);
  }
  buffer_append_u8(page->out, ']');
  append_cursor(page, page->is_back ? "older" : "newer", count);
  bool is_end = !page->is_cut && db_get_bool(page->rows, 0, PQfnumber(page->rows, "is_complete"));
  buffer_append_format(page->out, ",\"searched\":%" PRId64 ",\"is_end\":%s}", page->searched,
                       is_end ? "true" : "false");
  free(page->positions);
}

/* ------------------------------------------------------------------ request */

static void on_written(struct worker_job *job) {
  struct api_call *call = (struct api_call *)request_of_job(job);
  const struct page *page = call->request.state;
  if (page->is_corrupt) {
    buffer_release(page->out);
    api_reject(call, MHD_HTTP_INTERNAL_SERVER_ERROR, "failed",
               "The stored records cannot be read.");
  } else {
    api_respond(call);
  }
}

static void on_rows(struct request *request, const struct control_result *result) {
  struct page *page = request->state;
  if (result->status != CONTROL_OK) {
    api_reject_result((struct api_call *)request, result);
    return;
  }
  page->rows = result->rows;
  page->out->limit = 0; /* limited by PAGE_BYTES */
  request->job = (struct worker_job){.run = write_page, .done = on_written};
  worker_pool_submit(request->front_end->services.workers, &request->job);
}

static void on_topic(struct api_call *call, struct topic *topic) {
  if (!topic->is_packed) {
    api_run_statement(call);
    return;
  }
  struct page *page = arena_allocate(&call->request.arena, sizeof *page);
  int64_t limit = api_number(call, "limit"), characters = api_number(call, "characters");
  int64_t share = PAGE_BYTES / limit;
  *page = (struct page){.key = api_text(call, "key"),
                        .text = api_text(call, "contains"),
                        .is_back = api_number(call, "backwards"),
                        .limit = limit,
                        .max_characters = (size_t)(characters < share ? characters : share),
                        .max_field_bytes = (size_t)share,
                        .out = &call->reply.body};
  call->request.state = page;
  const struct db_value *given = call->values; /* in the order of show_records() */
  request_query(&call->request, &packed_page,
                DB_VALUES(given[0], given[1], given[2], given[3], given[4],
                          db_number(page->key.data || page->text.data ? SEARCH_RECORDS : limit)),
                on_rows);
}

void api_show_records(struct api_call *call) {
  rest_find_topic(call, 0, on_topic);
}
