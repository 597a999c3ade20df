/* Says in the log who fails to log in: the first time at once, what follows counted, in one line a
 * minute for each address and principal. */
#ifndef PGCURSUS_AUTH_LOGIN_REPORT_H
#define PGCURSUS_AUTH_LOGIN_REPORT_H

#include "base/slice.h"

struct ev_loop;
struct login_report;

struct login_report *login_report_open(struct ev_loop *loop)
    __attribute__((returns_nonnull, warn_unused_result));

void login_report_refusal(struct login_report *report, struct slice address,
                          struct slice principal);

/* Writes what has been counted and begins the next minute; the timer does it by itself. */
void login_report_sum_up(struct login_report *report);

void login_report_close(struct login_report *report); /* NULL is fine */

#endif
