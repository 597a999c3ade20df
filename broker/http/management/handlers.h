/* Handlers for the routes in routes.c that need more than one SQL statement. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_HANDLERS_H
#define PGCURSUS_HTTP_MANAGEMENT_HANDLERS_H

struct api_call;

void api_show_overview(struct api_call *call); /* api_overview.c */
void api_list_topics(struct api_call *call);   /* api_topics.c */
void api_show_topic(struct api_call *call);
void api_create_topic(struct api_call *call);
void api_change_topic(struct api_call *call);
void api_delete_topic(struct api_call *call);
void api_truncate_topic(struct api_call *call);
void api_trim_topic(struct api_call *call);
void api_show_records(struct api_call *call); /* api_records.c */

#endif
