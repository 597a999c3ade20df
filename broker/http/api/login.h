/* HTTP authentication against the broker's users, and the console's session cookies.
 *
 * A cookie holds the user name and a random secret. The database stores only a hash of it, so every
 * broker accepts the cookie and a dump does not reveal it. The session and the permissions are
 * looked up on every request. */
#ifndef PGCURSUS_HTTP_API_LOGIN_H
#define PGCURSUS_HTTP_API_LOGIN_H

struct api_call;

/* Identifies the client by HTTP basic authentication, a bearer token or its cookie, then calls
 * `proceed`, even for an anonymous client. Sends an error instead if authentication fails. */
void login_identify(struct api_call *call, void (*proceed)(struct api_call *call));

/* Routes. */
void login_show(struct api_call *call);
void login_begin(struct api_call *call);
void login_end(struct api_call *call);

#endif
