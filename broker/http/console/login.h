/* Who uses the console: logins with the broker's users, and the cookies that remember them.
 *
 * A cookie says who and until when, signed with a key that all nodes of a database share. So no
 * node keeps sessions, and a load balancer may send each request to another one. What the user may
 * do is looked up each time. */
#ifndef PGCURSUS_HTTP_CONSOLE_LOGIN_H
#define PGCURSUS_HTTP_CONSOLE_LOGIN_H

struct api_call;

/* Finds out as whom the client acts, by its cookie or by HTTP's own authentication, and goes on;
 * or refuses the call. Nobody is fine too. */
void login_identify(struct api_call *call, void (*proceed)(struct api_call *call));

/* Routes. */
void login_show(struct api_call *call);
void login_begin(struct api_call *call);
void login_end(struct api_call *call);

#endif
