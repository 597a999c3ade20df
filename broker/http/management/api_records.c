/* A page of records: finds the candidates, loads their schemas, and has record_page.c write them.
 *
 * For a plain page, show_records() returns exactly the records, in order of arrival. PostgreSQL
 * cannot look into packed topics or apply filters to decoded values, so for those
 * choose_page_rows() returns whole rows of the log, which a worker thread unpacks. For a tiered
 * topic it also returns blocks in remote storage, which are loaded first. */

#include "base/memory.h"
#include "db/array.h"
#include "http/management/handlers.h"
#include "http/management/record_page.h"
#include "http/rest/rest.h"
#include "log/read/row_decoder.h"
#include "log/remote/block_cache.h"
#include "log/remote/remote_storage.h"
#include "topic/topics.h"

/* A search ends at one of these limits, and the client continues with the cursor. */
#define SEARCH_RECORDS 50000
#define SEARCH_BYTES (32u << 20)
/* Each field of a record may use an equal share of this, as in show_records(). */
#define PAGE_BYTES (16 << 20)

static CONTROL_STATEMENT(
    show_records, .base.sql = "SELECT * FROM pgcursus_internal.show_records($1,$2,$3,$4,$5,$6)",
    .base.types = {DB_TEXT, DB_INT4, DB_TEXT, DB_TEXT, DB_BOOL, DB_INT4},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true, .returns_values = true);
enum shown_column {
  SHOWN_HISTORY, /* this and the next three are in the first row, and the records in the others */
  SHOWN_STARTS,
  SHOWN_ENDS,
  SHOWN_IS_COMPLETE,
  SHOWN_PARTITION,
  SHOWN_OFFSET,
  SHOWN_TIMESTAMP,
  SHOWN_APPENDED_AT,
  SHOWN_KEY,
  SHOWN_KEY_BYTES,
  SHOWN_PAYLOAD,
  SHOWN_PAYLOAD_BYTES,
  SHOWN_HEADERS,
  SHOWN_EVENT_TYPE,
  SHOWN_SCHEMA_VERSION,
  SHOWN_AGGREGATE_VERSION,
  SHOWN_METADATA,
  SHOWN_PRODUCER_ID,
  SHOWN_PRODUCER_EPOCH,
  SHOWN_SEQUENCE,
  SHOWN_IN_TRANSACTION,
  SHOWN_HIDDEN, /* in every row */
};

static CONTROL_STATEMENT(
    choose_page_rows,
    .base.sql = "SELECT " FETCH_COLUMNS
                ", page_history, page_starts, is_complete, page_partition, page_log_id, "
                "page_offset, page_block, page_hidden "
                "FROM pgcursus_internal.choose_page_rows($1,$2,$3,$4,$5,$6) WITH ORDINALITY p "
                "LEFT JOIN LATERAL (SELECT * FROM pgcursus_internal.fetch_batches(page_log_id, "
                "page_partition, page_offset, 1, 1) WHERE page_offset IS NOT NULL AND page_block "
                "IS NULL) f ON true "
                "ORDER BY p.ordinality",
    .base.types = {DB_TEXT, DB_INT4, DB_TEXT, DB_TEXT, DB_BOOL, DB_INT4},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true, .returns_values = true);

/* A block of the page. Its committed batches are those from `first` to `end` in search.batches. */
struct page_block {
  size_t first, end;
  int64_t base_offset, end_offset;
};

struct search {
  struct record_page page;
  struct api_call *call;
  bool reads_rows; /* uses choose_page_rows */
  size_t max_candidates;
  const PGresult *rows;
  struct buffer batches; /* pointers to the struct log_batch that the candidates point into */
  size_t batch_bytes;
  bool is_corrupt;
  struct block_read read;
  int loaded_rows;
  struct buffer blocks; /* struct page_block, in the order of the rows */
};

static int64_t *read_offsets(struct record_page *page, struct slice array) {
  struct cursor cursor;
  page->partition_count = db_array_open(&cursor, array);
  int64_t *offsets = memory_allocate(array_bytes(page->partition_count, sizeof *offsets));
  for (uint32_t i = 0; i < page->partition_count; i++) offsets[i] = db_array_next_int8(&cursor);
  return offsets;
}

/* ------------------------------------------------------------------ single records */

static void add_records(struct record_page *page, const PGresult *rows) {
  page->history = db_get_bytes(rows, 0, SHOWN_HISTORY);
  page->starts = read_offsets(page, db_get_bytes(rows, 0, SHOWN_STARTS));
  page->ends = read_offsets(page, db_get_bytes(rows, 0, SHOWN_ENDS));
  page->is_complete = db_get_bool(rows, 0, SHOWN_IS_COMPLETE);
  page->hidden = db_get_int8(rows, 0, SHOWN_HIDDEN);
  for (int row = 1; row < PQntuples(rows); row++) {
    const struct candidate candidate = {
        .record = {.offset = db_get_int8(rows, row, SHOWN_OFFSET),
                   .has_timestamp = true,
                   .timestamp = db_get_int8(rows, row, SHOWN_TIMESTAMP),
                   .key = db_get_bytes(rows, row, SHOWN_KEY),
                   .payload = db_get_bytes(rows, row, SHOWN_PAYLOAD),
                   .headers = db_get_bytes(rows, row, SHOWN_HEADERS),
                   .event_type = db_get_bytes(rows, row, SHOWN_EVENT_TYPE),
                   .schema_version = db_get_int8(rows, row, SHOWN_SCHEMA_VERSION),
                   .aggregate_version = db_get_int8(rows, row, SHOWN_AGGREGATE_VERSION),
                   .metadata = db_get_bytes(rows, row, SHOWN_METADATA),
                   .producer_id = db_get_bytes(rows, row, SHOWN_PRODUCER_ID),
                   .producer_epoch = db_get_int8(rows, row, SHOWN_PRODUCER_EPOCH),
                   .sequence = db_get_int8(rows, row, SHOWN_SEQUENCE)},
        .partition = db_get_int4(rows, row, SHOWN_PARTITION),
        .appended_at = db_get_int8(rows, row, SHOWN_APPENDED_AT),
        .key_bytes = (size_t)db_get_int4(rows, row, SHOWN_KEY_BYTES),
        .payload_bytes = (size_t)db_get_int4(rows, row, SHOWN_PAYLOAD_BYTES),
        .is_in_transaction = db_get_bool(rows, row, SHOWN_IN_TRANSACTION)};
    record_page_add(page, &candidate);
  }
}

/* ------------------------------------------------------------------ rows of the log */

/* Advances to the next retained record that lies beyond the partition's end. */
static bool next_unseen(const struct record_page *page, struct batch_iterator *iterator,
                        int64_t earliest, struct log_record *record) {
  int64_t end = page->ends[iterator->batch->partition];
  while (batch_iterator_next(iterator, record)) {
    if (record->offset >= earliest && page->is_back == (record->offset < end)) return true;
  }
  return false;
}

/* Adds the records that lie beyond the partition's end, and advances it. False if some remain. */
static bool add_batch(struct search *search, const struct log_batch *batch, int64_t earliest) {
  struct record_page *page = &search->page;
  struct batch_iterator iterator;
  struct log_record skipped;
  size_t unseen = 0, room = search->max_candidates - page->count;
  batch_iterator_begin(&iterator, batch);
  while (next_unseen(page, &iterator, earliest, &skipped)) unseen++;
  size_t count = unseen < room ? unseen : room;
  struct log_record *records =
      arena_try_allocate(&search->call->request.arena, array_bytes(count, sizeof *records));
  if (records == NULL) return false;
  batch_iterator_begin(&iterator, batch);
  for (size_t i = count; page->is_back && i < unseen; i++)
    next_unseen(page, &iterator, earliest, &skipped);
  for (size_t i = 0; i < count; i++) next_unseen(page, &iterator, earliest, &records[i]);
  int64_t *end = &page->ends[batch->partition];
  for (size_t i = 0; i < count; i++) {
    const struct log_record *record = &records[page->is_back ? count - 1 - i : i];
    *end = record->offset + !page->is_back;
    record_page_add(page, &(struct candidate){.record = *record,
                                              .partition = batch->partition,
                                              .appended_at = batch->appended_at,
                                              .key_bytes = record->key.length,
                                              .payload_bytes = record->payload.length,
                                              .is_in_transaction = batch->transaction_id != 0});
  }
  /* Compaction can leave offsets without records at both ends of a batch. */
  int64_t beyond = page->is_back ? batch->base_offset : batch->last_offset + 1;
  if (count == unseen && page->is_back == (beyond < *end)) *end = beyond;
  return count == unseen;
}

static bool add_row(struct search *search, int row) {
  const PGresult *rows = search->rows;
  struct fetch_rows fetched = {0};
  fetch_read_rows(rows, row, row + 1, 0, db_get_int4(rows, row, PQfnumber(rows, "page_partition")),
                  &fetched);
  search->is_corrupt = fetched.malformed;
  bool is_whole = !search->is_corrupt;
  for (unsigned i = 0; i < fetched.batch_count && is_whole; i++) {
    struct log_batch *stored =
        fetched.batches[search->page.is_back ? fetched.batch_count - 1 - i : i];
    struct log_batch *batch =
        log_batch_has_columns(stored) ? log_batch_retain(stored) : log_batch_unpack(stored);
    search->is_corrupt = batch == NULL;
    is_whole = batch &&
               add_batch(search, batch, db_get_int8(rows, row, PQfnumber(rows, "earliest_offset")));
    buffer_append(&search->batches, &batch, sizeof(void *));
    if (batch) search->batch_bytes += batch->memory;
  }
  fetch_rows_release(&fetched);
  return is_whole;
}

static bool add_block(struct search *search, int row, const struct page_block *block) {
  const PGresult *rows = search->rows;
  bool is_back = search->page.is_back;
  int64_t earliest = db_get_int8(rows, row, PQfnumber(rows, "page_offset"));
  struct log_batch **batches = (void *)search->batches.data;
  for (size_t i = block->first; i < block->end; i++) {
    if (!add_batch(search, batches[is_back ? block->end - 1 - (i - block->first) : i], earliest))
      return false;
  }
  search->page.ends[db_get_int4(rows, row, PQfnumber(rows, "page_partition"))] =
      is_back ? block->base_offset : block->end_offset;
  return true;
}

static void add_rows(struct search *search) {
  struct record_page *page = &search->page;
  const PGresult *rows = search->rows;
  page->history = db_get_bytes(rows, 0, PQfnumber(rows, "page_history"));
  page->starts = read_offsets(page, db_get_bytes(rows, 0, PQfnumber(rows, "page_starts")));
  page->ends = read_offsets(page, db_get_bytes(rows, 0, PQfnumber(rows, "page_starts")));
  page->hidden = db_get_int8(rows, 0, PQfnumber(rows, "page_hidden"));
  const struct page_block *block = (void *)search->blocks.data;
  for (int row = 1; row < PQntuples(rows); row++) {
    bool is_whole = db_is_null(rows, row, PQfnumber(rows, "page_block"))
                        ? search->batch_bytes <= SEARCH_BYTES && add_row(search, row)
                        : add_block(search, row, block++);
    if (!is_whole) return;
  }
  page->is_complete = db_get_bool(rows, 0, PQfnumber(rows, "is_complete"));
}

/* ------------------------------------------------------------------ request */

static void write_page(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  struct search *search = call->request.state;
  if (cancellation_is_due(&call->request.cancellation)) return;
  call->reply.body.limit = 0; /* limited by PAGE_BYTES */
  record_page_write(&search->page, &call->reply.body);
}

static void on_written(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  if (call->reply.body.length) {
    api_respond(call);
  } else {
    api_reject_result(call, &(struct control_result){.status = CONTROL_TIMED_OUT});
  }
}

/* Decoding and searching JSON can take seconds, which must not delay producers and consumers. */
static void on_schemas(struct request *request, const struct control_result *result) {
  const struct services *services = &request->front_end->services;
  const struct record_page *page = &((struct search *)request->state)->page;
  if (api_query_failed(api_call_of(request), result)) return;
  bool is_slow = page->schemas.count > 0 || page->filter.field.count > 0;
  request->job = (struct worker_job){.run = write_page, .done = on_written};
  worker_pool_submit(is_slow ? services->schema_workers : services->workers, &request->job);
}

static void find_candidates(struct worker_job *job) {
  struct search *search = request_of_job(job)->state;
  if (search->reads_rows) {
    add_rows(search);
  } else {
    add_records(&search->page, search->rows);
  }
}

static void on_candidates(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct search *search = request->state;
  if (search->is_corrupt) {
    api_reject(api_call_of(request), MHD_HTTP_INTERNAL_SERVER_ERROR, "failed",
               "The stored records cannot be read.");
    return;
  }
  request->held += search->batch_bytes + search->page.capacity * sizeof(struct candidate);
  if (request_is_over_limit(request)) {
    api_respond(api_call_of(request)); /* sends the error */
    return;
  }
  payload_schemas_load(request, &search->page.schemas, on_schemas);
}

static void load_next_block(struct search *search);

/* The batches are retained here, because the worker must not change their reference counts. */
static void on_block(struct block_read *read, const struct block *block) {
  struct search *search = container_of(read, struct search, read);
  if (block->state != BLOCK_LOADED) {
    api_reject_remote_read(search->call, block->state == BLOCK_DAMAGED,
                           block_problem(block->state));
    return;
  }
  struct page_block loaded = {.first = search->batches.length / sizeof(void *),
                              .base_offset = block->base_offset,
                              .end_offset = block->end_offset};
  for (unsigned i = 0; i < block->batches.count; i++) {
    struct log_batch *batch = block->batches.items[i];
    bool is_aborted = batch->transaction_id && batch->decision != TRANSACTION_DECIDED_COMMIT;
    if (batch->kind != BATCH_DATA || is_aborted) continue;
    log_batch_retain(batch);
    buffer_append(&search->batches, &batch, sizeof(void *));
    search->batch_bytes += batch->memory;
  }
  loaded.end = search->batches.length / sizeof(void *);
  buffer_append(&search->blocks, &loaded, sizeof loaded);
  load_next_block(search);
}

/* After the last one, it starts the search. */
static void load_next_block(struct search *search) {
  struct request *request = &search->call->request;
  const PGresult *rows = search->rows;
  while (search->reads_rows && search->loaded_rows < PQntuples(rows)) {
    int row = search->loaded_rows++;
    search->read = (struct block_read){
        .address = {.log_id = db_get_int8(rows, row, PQfnumber(rows, "page_log_id")),
                    .partition = db_get_int4(rows, row, PQfnumber(rows, "page_partition")),
                    .location = db_get_bytes(rows, row, PQfnumber(rows, "page_block"))},
        .deadline_us = request->deadline_us,
        .on_done = on_block};
    if (search->read.address.location.length == 0) continue;
    block_cache_read(remote_storage_blocks(request->front_end->services.remote), &search->read);
    return;
  }
  request->job = (struct worker_job){.run = find_candidates, .done = on_candidates};
  worker_pool_submit(request->front_end->services.workers, &request->job);
}

static void on_rows(struct request *request, const struct control_result *result) {
  if (api_query_failed(api_call_of(request), result)) return;
  struct search *search = request->state;
  search->rows = result->rows;
  load_next_block(search);
}

static void free_search(struct api_call *call) {
  struct search *search = call->request.state;
  struct log_batch **batches = (void *)search->batches.data;
  for (size_t i = 0; i < search->batches.length / sizeof(void *); i++)
    log_batch_release(batches[i]);
  buffer_release(&search->batches);
  buffer_release(&search->blocks);
  record_page_release(&search->page);
}

/* Responds and returns false if it is invalid. */
static bool read_filter(struct api_call *call, struct record_filter *filter) {
  struct slice field = api_text(call, "field");
  filter->key = api_text(call, "key");
  filter->contains = api_text(call, "contains");
  filter->header = api_text(call, "header");
  filter->since = api_number(call, "since");
  const char *problem =
      field.length ? field_filter_parse(field, &call->request.arena, &filter->field) : NULL;
  if (problem)
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "Invalid field filter: %s.",
               problem);
  return problem == NULL;
}

static void on_topic(struct api_call *call, struct topic *topic) {
  struct search *search = arena_try_allocate_zeroed(&call->request.arena, sizeof *search);
  if (search == NULL) {
    api_respond(call); /* sends the error */
    return;
  }
  struct record_page *page = &search->page;
  struct record_filter *filter = &page->filter;
  if (!read_filter(call, filter)) return;
  bool has_filter = filter->key.data || filter->contains.data || filter->header.data ||
                    filter->field.count > 0 || filter->since != INT64_MIN;
  int64_t limit = api_number(call, "limit"), characters = api_number(call, "characters");
  int64_t share = PAGE_BYTES / limit;
  page->is_back = api_number(call, "backwards");
  page->is_packed = topic->is_packed;
  page->limit = limit;
  page->max_characters = (size_t)(characters < share ? characters : share);
  page->max_field_bytes = (size_t)share;
  search->call = call;
  search->reads_rows = topic->is_packed || topic->is_tiered || has_filter;
  search->max_candidates = has_filter ? SEARCH_RECORDS : (size_t)limit;
  call->request.state = search;
  call->on_free = free_search;
  const struct db_value *given = call->values; /* the first five are in the statements' order */
  request_query(&call->request, search->reads_rows ? &choose_page_rows : &show_records,
                DB_VALUES(given[0], given[1], given[2], given[3], given[4],
                          db_number((int64_t)search->max_candidates)),
                on_rows);
}

void api_show_records(struct api_call *call) {
  rest_find_topic(call, 0, on_topic);
}
