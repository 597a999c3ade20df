/* Serves the files of console/, which are compiled into the broker. Each file is compressed once
 * and has an ETag for revalidation. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_PAGES_H
#define PGCURSUS_HTTP_MANAGEMENT_PAGES_H

struct exchange;
struct pages;

#define PAGES_PATH "/console/"

struct pages *pages_open(void) __attribute__((returns_nonnull, warn_unused_result));

/* Serves a path under PAGES_PATH. An unknown path outside assets/ is a client-side route and gets
 * index.html. */
void pages_handle(const struct pages *pages, struct exchange *exchange);

void pages_close(struct pages *pages);

#endif
