/* Tokenizer for .proto text, including option values. */
#ifndef PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_SCAN_H
#define PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_SCAN_H

#include "base/arena.h"
#include "base/slice.h"
#include "registry/format/schema_private.h"

enum proto_token {
  PROTO_TOKEN_END,
  PROTO_TOKEN_WORD, /* an identifier, possibly dotted */
  PROTO_TOKEN_NUMBER,
  PROTO_TOKEN_TEXT,
  PROTO_TOKEN_SIGN,
};

struct proto_scanner {
  const struct schema_source *source; /* NULL: errors are not reported */
  struct slice text;
  size_t next; /* offset after the current token */
  enum proto_token token;
  struct slice written; /* the current token's text */
  bool has_failed;
};

/* Starts scanning and reads the first token. Tokens point into `text`. */
struct proto_scanner proto_scan(struct slice text, const struct schema_source *source);
void proto_next(struct proto_scanner *scanner);

/* Records an "expected ..." error, unless there already is one. Returns false. */
bool proto_fail(struct proto_scanner *scanner, const char *expected);

bool proto_is(const struct proto_scanner *scanner, const char *written);

/* Consumes the token if it equals `written`. */
bool proto_accept(struct proto_scanner *scanner, const char *written);
bool proto_expect(struct proto_scanner *scanner, const char *written);

bool proto_take_word(struct proto_scanner *scanner, const char *what, struct slice *word);

/* Takes a name whose dots may have white space and comments around them. It is stored without. */
bool proto_take_dotted(struct proto_scanner *scanner, struct arena *arena, const char *what,
                       struct slice *name);

/* Adjacent string literals are concatenated. */
bool proto_take_text(struct proto_scanner *scanner, struct arena *arena, struct slice *text);

/* Parses an optionally negative decimal, octal or hexadecimal integer into two's complement. */
bool proto_take_integer(struct proto_scanner *scanner, bool *is_negative, uint64_t *bits);

#endif
