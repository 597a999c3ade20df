/* Typed access to subjects, their versions and their settings. Callers validate and authorize the
 * subject. Rejections carry a code from db/error_code.h. */
#ifndef PGCURSUS_REGISTRY_SUBJECTS_H
#define PGCURSUS_REGISTRY_SUBJECTS_H

#include "server/name_list.h"
#include "server/request.h"

/* Lists all subjects. */
void subjects_list(struct request *request, bool include_deleted, request_callback on_done);
struct name_list subjects_listed(struct request *request, const struct control_result *result);

struct version_list {
  int32_t *items;
  size_t count;
};

/* List or delete a subject's versions; subjects_versions() decodes both. A NULL `version` deletes
 * all. A permanent delete does not require a prior soft delete. */
void subjects_list_versions(struct request *request, struct slice subject, bool include_deleted,
                            request_callback on_done);
void subjects_delete(struct request *request, struct slice subject, const int32_t *version,
                     bool is_permanent, request_callback on_done);
struct version_list subjects_versions(struct request *request, const struct control_result *result);

struct subject_schema {
  struct slice subject; /* subjects_schema_of_id() only */
  int32_t id, version;
  struct slice type, text;
  struct slice references; /* a NUL-terminated JSON array, or a null slice */
};

/* Looks up a version that is not deleted. */
void subjects_find_version(struct request *request, struct slice subject, int32_t version,
                           request_callback on_done);
struct subject_schema subjects_schema_of_version(const struct control_result *result);

/* Looks up a schema by ID. subjects_schema_of_id() reports it under the first subject that the
 * client may describe, or returns false if there is none. */
void subjects_find_id(struct request *request, int32_t id, request_callback on_done);
bool subjects_schema_of_id(struct request *request, const struct control_result *result,
                           struct subject_schema *schema);

/* These read and set the compatibility level, a name from registry_find_compatibility(). An empty
 * subject
 * stands for the global level. */
void subjects_get_compatibility(struct request *request, struct slice subject,
                                request_callback on_done);
struct slice subjects_compatibility(const struct control_result *result);
void subjects_set_compatibility(struct request *request, struct slice subject, const char *level,
                                request_callback on_done);

#endif
