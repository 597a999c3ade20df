/* The files of console/, compiled into the daemon by tools/embed-files: markup, styles and modules.
 * Each is compressed once and has an entity tag, so that a page which is opened again costs
 * nothing. */
#ifndef PGCURSUS_HTTP_CONSOLE_PAGES_H
#define PGCURSUS_HTTP_CONSOLE_PAGES_H

#include "base/embedded_file.h"

struct exchange;
struct pages;

#define PAGES_PATH "/console/"

extern const struct embedded_file embedded_pages[];
extern const size_t embedded_page_count;

struct pages *pages_open(void) __attribute__((returns_nonnull, warn_unused_result));

/* Answers a request for something below PAGES_PATH. What names no file is a place in the console,
 * for which its first page is shown: the modules know the rest. */
void pages_handle(const struct pages *pages, struct exchange *exchange);

void pages_close(struct pages *pages);

#endif
