/* The topics that a request names, found together before it is served: by name or by id, in the
 * cache where that says yes, else in the database. A refusal never rests on what is cached. */
#ifndef PGCURSUS_SERVER_TOPIC_SET_H
#define PGCURSUS_SERVER_TOPIC_SET_H

#include "base/message.h"
#include "server/access.h"
#include "topic/topics.h"

struct request;
struct topic_set;

/* What may be wrong with a topic, by the numbers of the protocol. */
struct topic_set_errors {
  int impossible; /* no topic can have this name */
  int unknown, unknown_id;
  int denied; /* the client may not use it so */
  int away;   /* it cannot be looked for now */
  /* What it means that a topic was not made. */
  int (*of_creation)(struct request *request, const struct control_result *result);
};

struct topic_set_item {
  /* Set by the caller. With an error nothing is looked for. */
  struct slice name;
  const struct message_uuid *id; /* in place of a name */
  int32_t least_partitions;      /* the greatest partition asked for, and one */
  int error;                     /* afterwards: why there is no topic, or none for this client */
  /* Found: */
  struct topic *topic; /* a reference, which topic_set_release() gives back */
  bool is_repeated;    /* an item before it has the same one; see topic_set_note_repeated() */
  /* private to topic_set.c */
  struct topic_load load;
  struct topic_set *set;
};

struct topic_set {
  struct request *request;
  const struct topic_set_errors *errors;
  enum topic_use use;
  struct topic_set_item *items;
  unsigned count;
  void (*on_done)(struct request *request);
  int error_while_away; /* errors->away, unless the request has one that clients try again after */
  unsigned pending;     /* private to topic_set.c */
};

/* Room for `count` items in the request's arena. */
void topic_set_begin(struct topic_set *set, struct request *request,
                     const struct topic_set_errors *errors, enum topic_use use, int32_t count);

/* Finds them all. `on_done` is called once, perhaps before this returns. */
void topic_set_find(struct topic_set *set);

/* Makes the topics of a set that there are not, if the client may. The set is where the request's
 * `state` points to. `on_done` as above. */
void topic_set_create_missing(struct topic_set *set, void (*on_done)(struct request *request));

/* For answers that have much to say of a topic: a small request could name it a hundred thousand
 * times. */
void topic_set_note_repeated(struct topic_set *set);

void topic_set_release(struct topic_set *set);

/* A name that a topic could have. */
bool topic_name_is_valid(struct slice name);

#endif
