/* Routes that tell what a deletion would destroy. Each needs the right for the deletion itself. */
#include "http/management/routes.h"

static CONTROL_STATEMENT(
    topic_deletion_effects,
    .base.sql = "SELECT * FROM pgcursus_internal.topic_deletion_effects($1, false)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(
    truncation_effects,
    .base.sql = "SELECT * FROM pgcursus_internal.topic_deletion_effects($1, true)",
    .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(trim_effects,
                         .base.sql = "SELECT * FROM pgcursus_internal.trim_effects($1, $2, $3)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT8}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
static CONTROL_STATEMENT(group_deletion_effects,
                         .base.sql = "SELECT * FROM pgcursus_internal.group_deletion_effects($1)",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);

const struct api_route effect_routes[] = {
    {"GET",
     "/topics/{topic}/effects/delete",
     {OPERATION_DELETE_TOPIC},
     "Tells which records, schedules, jobs and offsets deleting a topic would remove.",
     {REQUIRED("topic", "Topic name")},
     .statement = &topic_deletion_effects,
     .list = "effects",
     .response = EFFECTS},
    {"GET",
     "/topics/{topic}/effects/truncate",
     {OPERATION_DELETE_RECORDS},
     "Tells which records, jobs and offsets truncating a topic would remove.",
     {REQUIRED("topic", "Topic name")},
     .statement = &truncation_effects,
     .list = "effects",
     .response = EFFECTS},
    {"GET",
     "/topics/{topic}/effects/trim",
     {OPERATION_DELETE_RECORDS},
     "Tells which jobs trimming a partition would remove, and how many aggregates it would break.",
     {REQUIRED("topic", "Topic name"),
      REQUIRED("partition", "Partition number", .maximum = INT32_MAX),
      REQUIRED("before", "The first offset to keep", .maximum = INT64_MAX)},
     .statement = &trim_effects,
     .list = "effects",
     .response = EFFECTS},
    {"GET",
     "/groups/{group}/effects/delete",
     {OPERATION_DELETE_GROUP},
     "Tells which workers, jobs and schedules deleting a queue would affect.",
     {REQUIRED("group", "Group name")},
     .statement = &group_deletion_effects,
     .list = "effects",
     .response = EFFECTS},
    {0},
};
