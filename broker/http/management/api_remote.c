/* Endpoints of tiered storage: a topic's files, and the comparison of the store with the table. */
#include "base/reservation.h"
#include "db/array.h"
#include "http/management/management_private.h"
#include "http/management/routes.h"
#include "log/remote/remote_storage.h"
#include "s3/s3.h"

/* Each has one request to the store in flight. */
#define MAX_VERIFICATIONS 2

static CONTROL_STATEMENT(
    show_remote_files, .base.sql = "SELECT * FROM pgcursus_internal.show_remote_files($1,$2,$3,$4)",
    .base.types = {DB_TEXT, DB_INT4, DB_INT8, DB_INT4}, .isolation = CONTROL_SNAPSHOT,
    .is_read_only = true);
static CONTROL_STATEMENT(remote_key_prefix,
                         .base.sql = "SELECT pgcursus_internal.cluster_id() || '/'",
                         .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    compare_remote_objects,
    .base.sql =
        "SELECT findings, objects, bytes, next, is_owner"
        " FROM pgcursus_internal.compare_remote_objects($1,$2,$3,$4,$5,$6,$7,$8)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_BOOL, DB_TEXT,
                   DB_TEXT},
    .isolation = CONTROL_READ_COMMITTED, .is_repeatable = true);
enum comparison_column { FINDINGS, OBJECTS, BYTES, NEXT };

/* One page. If it has differences, it is listed and compared again; see compare_remote_objects() in
 * SQL for the reason. */
struct verification {
  struct api_call *call;
  struct s3_request listing;
  const char *prefix;
  struct db_array keys, sizes;
  struct db_value suspects, until; /* NULL in the first round */
};

static struct remote_storage *remote_of(const struct api_call *call) {
  return call->request.front_end->services.remote;
}

static void list_objects(struct verification *verification);

static void on_compared(struct request *request, const struct control_result *result) {
  struct verification *verification = request->state;
  if (result->status != CONTROL_OK || !verification->suspects.is_null ||
      slice_equals_text(db_get_bytes(result->rows, 0, FINDINGS), "[]")) {
    api_respond_row(request, result);
    return;
  }
  verification->suspects = db_text(db_get_bytes(result->rows, 0, FINDINGS));
  if (!db_is_null(result->rows, 0, NEXT)) {
    verification->until = db_text(db_get_bytes(result->rows, 0, NEXT));
  }
  list_objects(verification);
}

static void add_object(void *owner, const char *key, int64_t size) {
  struct verification *verification = owner;
  db_array_add_bytes(&verification->keys, slice_text(key));
  db_array_add_int8(&verification->sizes, size);
}

static void reject_listing(struct api_call *call, const char *reason) {
  api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "remote_storage_unavailable",
             "Could not list the objects of %s: %s.", remote_storage_url(remote_of(call)), reason);
}

static void on_listed(struct s3_request *listing, struct s3_result *result) {
  struct verification *verification = container_of(listing, struct verification, listing);
  struct api_call *call = verification->call;
  const struct s3 *s3 = remote_storage_s3(remote_of(call));
  bool is_truncated;
  db_array_begin(&verification->keys, DB_TEXT);
  db_array_begin(&verification->sizes, DB_INT8);
  if (result->status != S3_OK || s3 == NULL) {
    reject_listing(call, result->reason);
  } else if (!s3_read_listing(s3, buffer_slice(&result->body), &is_truncated, add_object,
                              verification)) {
    reject_listing(call, "the response is malformed");
  } else if (is_truncated && verification->keys.count == 0) {
    reject_listing(call, "the store returned an empty page before the end");
  } else {
    request_query(&call->request, &compare_remote_objects,
                  DB_VALUES(db_text(slice_text(remote_storage_url(remote_of(call)))),
                            db_text(slice_text(remote_storage_address(remote_of(call)))),
                            call->values[0], db_text(buffer_slice(&verification->keys.bytes)),
                            db_text(buffer_slice(&verification->sizes.bytes)),
                            db_number(is_truncated), verification->suspects, verification->until),
                  on_compared);
  }
}

static void list_objects(struct verification *verification) {
  struct api_call *call = verification->call;
  struct s3 *s3 = remote_storage_s3(remote_of(call));
  if (s3 == NULL) {
    reject_listing(call, "the broker is stopping");
    return;
  }
  struct slice after = api_text(call, "after");
  verification->listing = (struct s3_request){
      .method = S3_LIST,
      .key = verification->prefix,
      .after = after.length ? arena_copy_text(&call->request.arena, after) : NULL,
      .on_done = on_listed};
  s3_submit(s3, &verification->listing);
}

static void on_prefix(struct request *request, const struct control_result *result) {
  struct verification *verification = request->state;
  if (api_query_failed(verification->call, result)) return;
  verification->prefix = PQgetvalue(result->rows, 0, 0);
  list_objects(verification);
}

static void end_verification(struct api_call *call) {
  struct verification *verification = call->request.state;
  reservation_return(RESERVED_REMOTE_VERIFICATIONS, 1);
  db_array_release(&verification->keys);
  db_array_release(&verification->sizes);
}

static void verify_page(struct api_call *call) {
  if (remote_storage_url(remote_of(call)) == NULL) {
    api_reject(call, MHD_HTTP_CONFLICT, "no_remote_storage",
               "This broker has no remote_storage_url.");
    return;
  }
  if (reservation_total(RESERVED_REMOTE_VERIFICATIONS) == MAX_VERIFICATIONS) {
    limit_report("remote_verifications", "a verification was rejected");
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "busy",
               "Too many concurrent verifications. Try again.");
    return;
  }
  struct verification *verification = arena_allocate(&call->request.arena, sizeof *verification);
  *verification = (struct verification){.call = call, .suspects = DB_NULL, .until = DB_NULL};
  reservation_take(RESERVED_REMOTE_VERIFICATIONS, 1);
  call->request.state = verification;
  call->on_free = end_verification;
  request_query(&call->request, &remote_key_prefix, NULL, on_prefix);
}

const struct api_route remote_routes[] = {
    {"GET",
     "/topics/{topic}/files",
     {OPERATION_FETCH},
     "Lists a page of a topic's Parquet files in remote storage, by partition and offset.",
     {REQUIRED("topic", "Topic name"),
      OPTIONAL("partition", "Start in this partition", .maximum = INT32_MAX, .has_default = true),
      OPTIONAL("offset", "Start at this offset of that partition", .maximum = INT64_MAX,
               .has_default = true),
      OPTIONAL("limit", "Maximum number of results", .minimum = 1, .maximum = 1000,
               .otherwise = 1000, .has_default = true)},
     .reads_records = true,
     .statement = &show_remote_files,
     .response = "`files`, each with the columns of the view `remote_files` except `topic`. The "
                 "next page starts at the `partition` and `end_offset` of the last file."},
    {"GET",
     "/storage/verification",
     {OPERATION_ADMINISTER},
     "Compares up to 1,000 objects in remote storage with the database's list of them.",
     {OPTIONAL("after", "`next` from the previous response")},
     .is_sensitive = true,
     .handle = verify_page,
     .response =
         "`findings`, each with `problem` (`missing`, `wrong_size` or `unknown`), `key`, `url` and "
         "`bytes`, and for a known object `expected_bytes`, `topic`, `partition`, `start_offset` "
         "and `end_offset`; the number of stored `objects` that were compared, and their `bytes`; "
         "`next`, which is `null` on the last page; and `is_owner`. Unknown objects are reported "
         "only if this database owns the store. It then also uploads damaged objects again whose "
         "records are still in PostgreSQL."},
    {0},
};
