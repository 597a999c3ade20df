/* Messages often quote an invalid value, so the rules here do not require a well-formed one. */
#include "base/secret.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/buffer.h"
#include "base/memory.h"

#define BLANKS " \t\r\n"

/* `start` follows "://". Returns the length of the user information (RFC 3986, section 3.2.1), in
 * which a password may have an unescaped "@", "/" or space. `last_sign` is the text's last "@". */
static size_t user_information_length(const char *start, const char *last_sign) {
  if (last_sign == NULL || last_sign < start) return 0;
  size_t word_length = strcspn(start, BLANKS);
  const char *sign = memrchr(start, '@', word_length);
  if (sign) return (size_t)(sign - start);
  const char *colon = memrchr(start, ':', word_length);
  bool starts_password = colon && !(colon[1] >= '0' && colon[1] <= '9'); /* and not a port */
  return starts_password ? (size_t)(last_sign - start) : 0;
}

/* Returns the length of "password=" or the like at `start`, including blanks, or 0. */
static size_t assignment_length(const char *start) {
  static const char *const names[] = {"password", "pwd", "secret", "token"};
  for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
    size_t length = strlen(names[i]);
    if (strncasecmp(start, names[i], length) != 0) continue;
    length += strspn(start + length, " ");
    if (start[length] == '=') return length + 1 + strspn(start + length + 1, " ");
  }
  return 0;
}

/* A value is a word or a quoted string, with backslash escapes as in libpq. */
static size_t value_length(const char *start) {
  const char quote[] = {*start, '\0'};
  bool is_quoted = *start == '\'' || *start == '"';
  const char *end = start + is_quoted;
  while (*end && !strchr(is_quoted ? quote : BLANKS, *end)) end += *end == '\\' && end[1] ? 2 : 1;
  return (size_t)(end - start) + (is_quoted && *end);
}

char *secret_mask(const char *text) {
  struct buffer masked = {0};
  const char *last_sign = strrchr(text, '@');
  const char *searched = text; /* no user information starts before this */
  for (const char *at = text; *at;) {
    size_t kept = assignment_length(at), hidden = 0;
    if (kept > 0) {
      hidden = value_length(at + kept);
    } else if (at >= searched && strncmp(at, "://", 3) == 0) {
      kept = 3;
      hidden = user_information_length(at + kept, last_sign);
      searched = at + strcspn(at, BLANKS);
    } else {
      kept = 1;
    }
    buffer_append(&masked, at, kept);
    if (hidden > 0) buffer_append_text(&masked, "***");
    at += kept + hidden;
  }
  buffer_append_u8(&masked, '\0');
  return (char *)masked.data;
}

bool secret_occurs_in(const char *text) {
  char *masked = secret_mask(text);
  bool differs = strcmp(masked, text) != 0;
  free(masked);
  return differs;
}

/* The pointers and the strings are one block, so that the caller may reorder the pointers. */
static char **copy_arguments(int argc, char **argv) {
  size_t size = ((size_t)argc + 1) * sizeof *argv;
  for (int i = 0; i < argc; i++) size += strlen(argv[i]) + 1;
  char **copy = memory_allocate_zeroed(1, size);
  char *next = (char *)(copy + argc + 1);
  for (int i = 0; i < argc; i++) {
    copy[i] = next;
    next = stpcpy(next, argv[i]) + 1;
  }
  return copy;
}

static void overwrite(char *text) {
  memset(text, '*', strlen(text));
}

char **secret_hide_arguments(int argc, char **argv, bool (*is_secret)(const char *option)) {
  static char **volatile original; /* stays reachable for LeakSanitizer */
  original = copy_arguments(argc, argv);
  for (int i = 1; i < argc; i++) {
    const char *word = original[i];
    if (secret_occurs_in(word)) overwrite(argv[i]);
    if (strncmp(word, "--", 2) != 0) continue;
    size_t length = strcspn(word, "=");
    char *option = memory_copy_slice(slice_of(word + 2, length - 2));
    char *value = word[length] ? argv[i] + length + 1 : argv[i + 1];
    if (value && is_secret(option)) overwrite(value);
    free(option);
  }
  return original;
}
