/* JSON over HTTP: the API under /api/v1, which the console's pages ask and anybody else may, and
 * the one that serialisers know from other registries of schemas.
 *
 * A kind of request is a row in routes.c or routes.c: its path, the permissions that it
 * takes, its parameters, and either the statement whose rows are the answer or a function.
 * Dispatch, checks and the reference page come from that row. A request is one of server/request.h,
 * so rights and questions to PostgreSQL are those of every protocol. */
#ifndef PGCURSUS_HTTP_CONSOLE_API_H
#define PGCURSUS_HTTP_CONSOLE_API_H

#include <stdbool.h>
#include <stddef.h>

#include "db/control.h"
#include "http/exchange.h"
#include "server/client.h"
#include "server/request.h"

struct api_call;
struct console;
struct json_object;

#define API_PATH "/api/v1"
#define API_MAX_PARAMETERS 10

/* In the order of the statement's own, whose types they have. */
struct api_parameter {
  const char *name;
  const char *help; /* for the reference page */
  bool is_required;
  Oid type;                            /* of a route without a statement: 0 is a text */
  int64_t minimum, maximum, otherwise; /* of a number; maximum 0: these say nothing */
  bool has_default;                    /* `otherwise`, when it is left out */
};

struct api_route {
  const char *method;
  const char *path;     /* behind that of the API; {name} is a parameter */
  unsigned permissions; /* set of enum config_permission: one of them is enough; none: anybody */
  const char *summary;  /* a sentence */
  struct api_parameter parameters[API_MAX_PARAMETERS];
  bool reads_records; /* of `topic`, so its policy counts also where nobody logs in */
  /* Either the statement that is asked: its only row is the answer, or all of them in an array that
   * is called `list`, or nothing is, when it only does something. Or a function, which answers. */
  const struct control_statement *statement;
  const char *list;
  bool is_silent;
  void (*handle)(struct api_call *call);
  const char *answer; /* for the reference page, of what no statement tells */
};

/* Their lists end with a row without a path. */
struct api {
  const char *path; /* that all its routes begin with */
  const struct api_route *routes;
  const char *content_type;
  /* Makes the body of a refusal, as api_refuse() has it. */
  void (*write_error)(struct api_call *call, unsigned status, const char *error, struct slice text);
};
extern const struct api console_api;  /* routes.c */
extern const struct api registry_api; /* routes.c */

struct api_call {
  union { /* first */
    struct request request;
    struct request;
  };
  struct client actor; /* the request's client */
  struct console *console;
  struct exchange *exchange;
  const struct api *api;
  const struct api_route *route;
  struct json_object *body; /* an object, or NULL */
  struct db_value values[API_MAX_PARAMETERS];
  struct exchange_answer reply;           /* headers may be added before the answer */
  void (*proceed)(struct api_call *call); /* private to login.c, and the next */
  void (*on_key)(struct api_call *call);
  void (*on_free)(struct api_call *call); /* gives back what a handler holds; may be NULL */
};

/* Whether a path begins like one of the API's. */
bool api_has(const struct api *api, const char *path);

/* Answers a request for such a path, from somebody who may come at all. */
void api_handle(struct console *console, const struct api *api, struct exchange *exchange);

/* For handlers. */

/* What was given for a parameter. */
struct slice api_text(const struct api_call *call, const char *name);
int64_t api_number(const struct api_call *call, const char *name);

/* Each ends the call: it is freed when the function returns. The answer is what was appended to
 * `call->reply.body`; without anything there it says "done" by its status alone. */
void api_answer(struct api_call *call);
/* With a word for programs and a sentence. */
void api_refuse(struct api_call *call, unsigned status, const char *error, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* For every outcome but CONTROL_OK. */
void api_refuse_outcome(struct api_call *call, const struct control_result *result);

/* As whom the client acts; NULL: nobody. */
static inline const char *api_principal(const struct api_call *call) {
  return call->actor.principal;
}

/* It sees the names of all topics and groups: nobody logs in here, or it is an administrator. */
bool api_sees_all(const struct api_call *call);

#endif
