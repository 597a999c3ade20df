/* Rate-limited logging of failed logins: the first failure is logged immediately, later ones are
 * summarized once a minute per address and principal. */
#ifndef PGCURSUS_AUTH_LOGIN_REPORT_H
#define PGCURSUS_AUTH_LOGIN_REPORT_H

#include "base/slice.h"

struct ev_loop;
struct login_report;

struct login_report *login_report_open(struct ev_loop *loop)
    __attribute__((returns_nonnull, warn_unused_result));

void login_report_failure(struct login_report *report, struct slice address,
                          struct slice principal);

/* Logs the summaries and starts a new interval. Normally called by the timer. */
void login_report_flush(struct login_report *report);

void login_report_close(struct login_report *report); /* accepts NULL */

#endif
