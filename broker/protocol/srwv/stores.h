/* Name validation and authorization for key-value buckets and object stores. */
#ifndef PGCURSUS_PROTOCOL_SRWV_STORES_H
#define PGCURSUS_PROTOCOL_SRWV_STORES_H

#include "protocol/srwv/srwv.h"

/* Whether the name is non-empty UTF-8 without NUL. */
bool srwv_is_text(struct slice name);

/* Validates the bucket and the key, which may be a null slice, and authorizes the operation. On
 * failure, responds and returns false. */
bool srwv_kv_check(struct srwv_call *call, struct slice bucket, struct slice key);

#endif
