/* Records the logins, denials and administrative changes of clients in the audit log
 * (auth/audit.h). None of these functions waits or fails. */
#ifndef PGCURSUS_SERVER_REQUEST_AUDIT_H
#define PGCURSUS_SERVER_REQUEST_AUDIT_H

#include <stdbool.h>

#include "auth/identity.h"
#include "base/slice.h"

struct control_call;
struct control_result;
struct front_end;
struct request;

/* Records a login as `principal`, which is empty if a failed login names none. `identity` supplies
 * the address. client_authenticate() calls it for every successful login. */
void audit_login(const struct front_end *front_end, const struct identity *identity,
                 struct slice principal, enum identity_source source, bool is_accepted);

/* Records that the console has shown records of a topic to the client. */
void audit_read(const struct request *request, struct slice topic);

/* Records that the client was denied an operation. It is needed only for a refusal that
 * audit_end_request() cannot see. `object_type` may be NULL and `name` empty. */
void audit_denial(const struct request *request, const char *operation, const char *object_type,
                  struct slice name);

/* Notes that an access check has refused an object. A check cannot tell a denial from the filtering
 * of a list, so unless `is_certain`, it is recorded only if the response has an error.
 * `object_type` is static text. */
void audit_note_refusal(const struct request *request, const char *object_type, struct slice name,
                        bool is_certain);

/* Discards the refusals noted so far, after filtering objects that the client has not named. */
void audit_forget_refusals(const struct request *request);

/* Records the denials of a finished request, whose `outcome` is set. A request that
 * `is_denied` is always recorded, even if no check has noted an object. */
void audit_end_request(const struct request *request, const char *operation);

/* Kafka's name for a client that has not authenticated. */
#define AUDIT_ANONYMOUS "ANONYMOUS"

/* For request_query(): reports the result of a statement that has `audit`. */
void audit_end_change(const struct request *request, const struct control_call *call,
                      const struct control_result *result);

#endif
