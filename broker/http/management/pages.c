#include "http/management/pages.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/compress.h"
#include "base/crc32c.h"
#include "base/embedded_file.h"
#include "base/memory.h"
#include "http/exchange.h"

static const unsigned char index_html[] = {
#embed "index.html"
    , '\0'};
static const unsigned char icon_svg[] = {
#embed "assets/icon.svg"
    , '\0'};
static const unsigned char main_js[] = {
#embed "console.js" /* console/src, bundled by the Makefile */
    , '\0'};
static const unsigned char style_css[] = {
#embed "assets/style.css"
    , '\0'};
static const unsigned char theme_js[] = {
#embed "assets/theme.js"
    , '\0'};

static const struct embedded_file embedded_pages[] = {
    {"index.html", (const char *)index_html},    {"assets/icon.svg", (const char *)icon_svg},
    {"assets/main.js", (const char *)main_js},   {"assets/style.css", (const char *)style_css},
    {"assets/theme.js", (const char *)theme_js},
};
static constexpr size_t embedded_page_count = sizeof embedded_pages / sizeof *embedded_pages;

struct page {
  const struct embedded_file *file;
  const char *content_type;
  char tag[32];
  struct buffer compressed; /* empty if compression failed */
};

struct pages {
  struct page *items; /* in the order of the files */
};

static const char first_page[] = "index.html";

static const char *content_type_of(const char *name) {
  static const struct {
    const char *ending, *type;
  } types[] = {
      {".html", "text/html; charset=utf-8"},
      {".css", "text/css; charset=utf-8"},
      {".js", "text/javascript; charset=utf-8"},
      {".svg", "image/svg+xml"},
  };
  const char *ending = strrchr(name, '.');
  for (size_t i = 0; ending && i < sizeof types / sizeof *types; i++) {
    if (strcmp(ending, types[i].ending) == 0) return types[i].type;
  }
  return "text/plain; charset=utf-8";
}

struct pages *pages_open(void) {
  struct pages *pages = memory_allocate_zeroed(1, sizeof *pages);
  pages->items = memory_allocate_zeroed(embedded_page_count, sizeof *pages->items);
  for (size_t i = 0; i < embedded_page_count; i++) {
    struct page *page = &pages->items[i];
    struct slice text = slice_text(embedded_pages[i].text);
    page->file = &embedded_pages[i];
    page->content_type = content_type_of(page->file->name);
    snprintf(page->tag, sizeof page->tag, "\"%08x-%zx\"", crc32c(text), text.length);
    if (compress_encode(COMPRESSION_GZIP, text, &page->compressed)) {
      buffer_release(&page->compressed);
    }
  }
  return pages;
}

static const struct page *find_page(const struct pages *pages, const char *name) {
  for (size_t i = 0; i < embedded_page_count; i++) {
    if (strcmp(pages->items[i].file->name, name) == 0) return &pages->items[i];
  }
  return NULL;
}

/* Forbids external resources, inline scripts and styles, and framing. */
static void add_policies(struct exchange_response *response) {
  exchange_add_header(response, "Content-Security-Policy",
                      "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                      "connect-src 'self'; base-uri 'none'; form-action 'none'; "
                      "frame-ancestors 'none'");
  exchange_add_header(response, "X-Content-Type-Options", "nosniff");
  exchange_add_header(response, "Referrer-Policy", "no-referrer");
  exchange_add_header(response, "Cross-Origin-Opener-Policy", "same-origin");
}

static bool header_has(const struct exchange *exchange, const char *name, const char *wanted) {
  const char *value = exchange_header(exchange, name);
  return value && strstr(value, wanted);
}

void pages_handle(const struct pages *pages, struct exchange *exchange) {
  struct exchange_response response = {.status = MHD_HTTP_OK};
  const char *name = exchange->path + strlen(PAGES_PATH);
  const struct page *page = find_page(pages, name);
  if (page == NULL && strncmp(name, "assets/", strlen("assets/")) != 0) {
    page = find_page(pages, first_page);
  }
  if (page == NULL) {
    response.status = MHD_HTTP_NOT_FOUND;
    exchange_respond(exchange, &response);
    return;
  }
  add_policies(&response);
  exchange_add_header(&response, MHD_HTTP_HEADER_ETAG, page->tag);
  exchange_add_header(&response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-cache"); /* revalidate */
  exchange_add_header(&response, MHD_HTTP_HEADER_VARY, MHD_HTTP_HEADER_ACCEPT_ENCODING);
  if (header_has(exchange, MHD_HTTP_HEADER_IF_NONE_MATCH, page->tag)) {
    response.status = MHD_HTTP_NOT_MODIFIED;
    exchange_respond(exchange, &response);
    return;
  }
  exchange_add_header(&response, MHD_HTTP_HEADER_CONTENT_TYPE, page->content_type);
  response.static_body = slice_text(page->file->text);
  if (page->compressed.length && header_has(exchange, MHD_HTTP_HEADER_ACCEPT_ENCODING, "gzip")) {
    response.static_body = buffer_slice(&page->compressed);
    exchange_add_header(&response, MHD_HTTP_HEADER_CONTENT_ENCODING, "gzip");
  }
  exchange_respond(exchange, &response);
}

void pages_close(struct pages *pages) {
  for (size_t i = 0; i < embedded_page_count; i++) buffer_release(&pages->items[i].compressed);
  free(pages->items);
  free(pages);
}
