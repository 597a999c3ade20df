/* Reading and changing the configs that are set on topics and share groups (KIP-133, KIP-339). */
#ifndef PGCURSUS_ADMIN_CONFIG_OVERRIDES_H
#define PGCURSUS_ADMIN_CONFIG_OVERRIDES_H

#include "server/name_list.h"
#include "server/request.h"

struct config_override {
  struct slice name, value;
};
struct topic_overrides {
  struct slice topic; /* first */
  struct config_override *items;
  size_t count;
};
struct config_overrides {
  struct topic_overrides *items;
  size_t count;
};

/* Lists the overrides of the named topics that exist, sorted by topic. */
void config_overrides_list(struct request *request, struct name_list topics,
                           request_callback on_done);
struct config_overrides config_overrides_listed(struct request *request,
                                                const struct control_result *result);

/* Returns NULL if the topic is not listed. */
const struct topic_overrides *config_overrides_find(struct config_overrides overrides,
                                                    struct slice topic);

/* Returns a null slice if the config is not overridden or `overrides` is NULL. */
struct slice topic_overrides_get(const struct topic_overrides *overrides, const char *name);

/* `columns` and `others` are JSON objects (topic/topic_configs.h). With `replaces`, omitted configs
 * revert to their defaults. For rejections, see set_topic_configs.sql. */
void config_overrides_set(struct request *request, struct slice topic, struct slice columns,
                          struct slice others, bool replaces, bool validate_only,
                          request_callback on_done);

/* A share group's share.auto.offset.reset (KIP-932). */
enum group_start { GROUP_START_DEFAULT, GROUP_START_LATEST, GROUP_START_EARLIEST };

/* Reads share.auto.offset.reset for each group. config_overrides_group_start() returns the value
 * for one of them. */
void config_overrides_list_groups(struct request *request, struct name_list groups,
                                  request_callback on_done);
enum group_start config_overrides_group_start(const struct control_result *result,
                                              struct slice group);

/* GROUP_START_DEFAULT removes the override. */
void config_overrides_set_group_start(struct request *request, struct slice group,
                                      enum group_start start, request_callback on_done);

#endif
