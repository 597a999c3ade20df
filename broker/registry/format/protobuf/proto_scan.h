/* The words, numbers, texts and signs of Protobuf's language, which also writes the values of
 * options. */
#ifndef PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_SCAN_H
#define PGCURSUS_REGISTRY_FORMAT_PROTOBUF_PROTO_SCAN_H

#include "base/arena.h"
#include "base/slice.h"
#include "registry/format/schema_private.h"

enum proto_token {
  PROTO_TOKEN_END,
  PROTO_TOKEN_WORD, /* also several with dots between them, or one in front */
  PROTO_TOKEN_NUMBER,
  PROTO_TOKEN_TEXT,
  PROTO_TOKEN_SIGN,
};

struct proto_scanner {
  const struct schema_source *source; /* NULL: nobody wants to know what is wrong */
  struct slice text;
  size_t next; /* where the next token is looked for */
  enum proto_token token;
  struct slice written; /* the token as it stands there */
  bool has_failed;
};

/* Begins, and looks at the first token. The text must live as long as what is taken from it. */
struct proto_scanner proto_scan(struct slice text, const struct schema_source *source);
void proto_next(struct proto_scanner *scanner);

/* Says that something else was expected, unless something was wrong before. Returns false. */
bool proto_fail(struct proto_scanner *scanner, const char *expected);

bool proto_is(const struct proto_scanner *scanner, const char *written);

/* Goes on when the token is this word or sign. */
bool proto_accept(struct proto_scanner *scanner, const char *written);
bool proto_expect(struct proto_scanner *scanner, const char *written);

bool proto_take_word(struct proto_scanner *scanner, const char *what, struct slice *word);

/* Texts that follow one another are one. */
bool proto_take_text(struct proto_scanner *scanner, struct arena *arena, struct slice *text);

/* With a sign in front; decimal, octal or hexadecimal. `bits` has two's complement. */
bool proto_take_integer(struct proto_scanner *scanner, bool *is_negative, uint64_t *bits);

#endif
