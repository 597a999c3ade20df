/* Handlers for routes.c, and their shared helpers. */
#ifndef PGCURSUS_HTTP_REGISTRY_API_SCHEMAS_H
#define PGCURSUS_HTTP_REGISTRY_API_SCHEMAS_H

#include "http/api/api.h"
#include "registry/registry.h"

extern const struct api registry_api; /* routes.c */

/* Sends an error and returns false if the subject name is invalid or the client is not
 * authorized. */
bool schemas_check_subject(struct api_call *call);

/* Returns the call. If the query failed, sends the error and returns NULL. */
struct api_call *schemas_call_of(struct request *request, const struct control_result *result);

/* schemas.c */
void schemas_show_subjects(struct api_call *call);
void schemas_find_version(struct api_call *call);
void schemas_delete_subject(struct api_call *call);
void schemas_show_versions(struct api_call *call);
void schemas_register_version(struct api_call *call);
void schemas_show_version(struct api_call *call);
void schemas_delete_version(struct api_call *call);
void schemas_show_version_text(struct api_call *call);
void schemas_show_referrers(struct api_call *call);
void schemas_show_schemas(struct api_call *call);
void schemas_show_types(struct api_call *call);
void schemas_show_schema(struct api_call *call);
void schemas_show_schema_text(struct api_call *call);
void schemas_show_schema_subjects(struct api_call *call);
void schemas_show_schema_versions(struct api_call *call);
void schemas_show_schema_of_guid(struct api_call *call);
void schemas_show_guid_ids(struct api_call *call);
void schemas_compare_with_all(struct api_call *call);
void schemas_compare_with_version(struct api_call *call);
void schemas_show_contexts(struct api_call *call);
void schemas_show_cluster_id(struct api_call *call);
void schemas_show_server_version(struct api_call *call);
void schemas_show_deployment(struct api_call *call);
void schemas_show_associations(struct api_call *call);

/* settings.c */
void schemas_show_setting(struct api_call *call);
void schemas_set_setting(struct api_call *call);
void schemas_unset_setting(struct api_call *call);

#endif
