/* Object stores. Names must be valid PostgreSQL text. Rejections, such as a missing store or
 * object, carry a code from db/error_code.h. */
#ifndef PGCURSUS_KV_OBJECTS_H
#define PGCURSUS_KV_OBJECTS_H

#include "server/name_list.h"
#include "server/request.h"

void objects_create_store(struct request *request, struct slice store, request_callback on_done);
void objects_delete(struct request *request, struct slice store, struct slice name,
                    request_callback on_done);

/* Stores a small object in one transaction. */
void objects_put(struct request *request, struct slice store, struct slice name,
                 struct slice content_type, struct slice data, request_callback on_done);

/* Begins the upload of a large object. objects_upload_id() returns the object's ID. */
void objects_begin_upload(struct request *request, struct slice store, struct slice name,
                          struct slice content_type, request_callback on_done);
int64_t objects_upload_id(const struct control_result *result);

/* Appends a piece at byte `position`. objects_uploaded_bytes() returns the next position. */
void objects_upload(struct request *request, int64_t id, size_t position, struct slice piece,
                    request_callback on_done);
size_t objects_uploaded_bytes(const struct control_result *result);

/* Makes the uploaded object visible. */
void objects_finish_upload(struct request *request, struct slice name, int64_t id, size_t bytes,
                           request_callback on_done);

/* Decodes the result of objects_put() or objects_finish_upload(), in Unix microseconds. */
int64_t objects_created_us(const struct control_result *result);

struct object_info {
  int64_t id;        /* objects_found() only */
  struct slice name; /* objects_listed() only */
  struct slice content_type;
  int64_t bytes, created_us; /* Unix time */
};
struct object_infos {
  struct object_info *items;
  size_t count;
};

/* Looks up one object. */
void objects_find(struct request *request, struct slice store, struct slice name,
                  request_callback on_done);
struct object_info objects_found(const struct control_result *result);

/* Lists the objects of a store. */
void objects_list(struct request *request, struct slice store, request_callback on_done);
struct object_infos objects_listed(struct request *request, const struct control_result *result);

/* Reads up to `max_chunks` chunks from byte `position`. objects_chunks() returns none if the object
 * no longer exists. */
void objects_read(struct request *request, int64_t id, int64_t position, int32_t max_chunks,
                  request_callback on_done);
struct name_list objects_chunks(struct request *request, const struct control_result *result);

#endif
