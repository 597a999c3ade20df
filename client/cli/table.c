/* See table.h. */
#include "table.h"

#include <ctype.h>
#include <inttypes.h>
#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

#include "base/memory.h"
#include "base/text.h"
#include "base/text_json.h"
#include "terminal.h"

/* ---- cells ----------------------------------------------------------------------------------- */

static void table_keep(struct table *table, char *text) {
  if (table->cell_count == table->room) {
    table->room = table->room ? table->room * 2 : 64;
    table->cells = memory_resize(table->cells, array_bytes(table->room, sizeof *table->cells));
  }
  table->cells[table->cell_count++] = text;
}

static enum table_kind next_kind(const struct table *table) {
  return table->columns[table->cell_count % table->column_count].kind;
}

void table_add_bytes(struct table *table, struct pgcursus_bytes text) {
  const char *line_end = text.length ? memchr(text.data, '\n', text.length) : NULL;
  if (line_end && next_kind(table) == TABLE_FIRST_LINE)
    text.length = (size_t)(line_end - (const char *)text.data);
  bool is_value = text.data && (text.length > 0 || next_kind(table) == TABLE_TEXT);
  table_keep(table, is_value ? memory_copy_slice(slice_of(text.data, text.length)) : NULL);
}

void table_add(struct table *table, const char *text) {
  table_add_bytes(table, (struct pgcursus_bytes){text, text ? strlen(text) : 0});
}

void table_add_number(struct table *table, int64_t number) {
  table_add_format(table, "%" PRId64, number);
}

void table_add_format(struct table *table, const char *format, ...) {
  char *text = NULL;
  va_list arguments;
  va_start(arguments, format);
  int length = vasprintf(&text, format, arguments);
  va_end(arguments);
  if (length == 0 && next_kind(table) != TABLE_TEXT) {
    free(text);
    text = NULL;
  }
  table_keep(table, length < 0 ? NULL : text);
}

/* Writes the title in lower case, with `blank` between words, into `text` and returns it. */
static const char *lower_title(const struct table_column *column, char blank,
                               char text[static TABLE_TITLE]) {
  size_t i = 0;
  for (const char *title = column->title; title[i] && i + 1 < TABLE_TITLE; i++) {
    text[i] = title[i] == ' ' ? blank : (char)tolower((unsigned char)title[i]);
  }
  text[i] = '\0';
  return text;
}

void table_add_response(struct table *table, struct pgcursus_bytes response) {
  for (size_t i = 0; i < table->column_count; i++) {
    char name[TABLE_TITLE];
    lower_title(&table->columns[i], '_', name);
    table_add_bytes(table, pgcursus_ok_field(response, name));
  }
}

void table_clear(struct table *table) {
  for (size_t i = 0; i < table->cell_count; i++) free(table->cells[i]);
  free(table->cells);
  table->cells = NULL;
  table->cell_count = table->room = 0;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

static void write_list(const char *items, struct buffer *out) {
  struct slice rest = slice_text(items), item;
  const char *separator = "[";
  while (text_take_item(&rest, ',', &item)) {
    buffer_append_text(out, separator);
    text_append_json_string(out, item);
    separator = ",";
  }
  buffer_append_text(out, *separator == '[' ? "[]" : "]");
}

static void write_value(const char *value, enum table_kind kind, struct buffer *out) {
  if (kind == TABLE_LIST) {
    write_list(value ? value : "", out);
  } else if (!value) {
    buffer_append_text(out, "null");
  } else if (kind == TABLE_TEXT || kind == TABLE_FIRST_LINE) {
    text_append_json_string(out, slice_text(value));
  } else {
    buffer_append_text(out, value);
  }
}

static void write_object(const struct table *table, char *const *row, struct buffer *out) {
  for (size_t i = 0; i < table->column_count; i++) {
    char name[TABLE_TITLE];
    buffer_append_format(out, "%c\"%s\":", i ? ',' : '{',
                         lower_title(&table->columns[i], '_', name));
    write_value(row[i], table->columns[i].kind, out);
  }
  buffer_append_u8(out, '}');
}

void table_write_array(const struct table *table, struct buffer *out) {
  buffer_append_u8(out, '[');
  for (size_t i = 0; i < table->cell_count; i += table->column_count) {
    if (i > 0) buffer_append_u8(out, ',');
    write_object(table, table->cells + i, out);
  }
  buffer_append_u8(out, ']');
}

/* ---- text ------------------------------------------------------------------------------------ */

void table_make_printable(uint8_t *text, size_t length) {
  for (size_t i = 0; i < length; i++) {
    size_t size = text_utf8_length(slice_of(text + i, length - i));
    /* A single byte from 0x80 to 0x9F is a control character in 8-bit terminals. */
    if (iscntrl(text[i]) || (size == 0 && text[i] < 0xA0)) text[i] = ' ';
    /* U+0080 to U+009F become a no-break space, which has the same length. */
    if (size == 2 && text[i] == 0xC2 && text[i + 1] < 0xA0) text[i + 1] = 0xA0;
    if (size > 1) i += size - 1;
  }
}

static void append_printable(struct buffer *out, const char *text) {
  size_t length = strlen(text);
  buffer_append(out, text, length);
  if (length) table_make_printable(out->data + out->length - length, length);
}

static const char *shown(const char *value, enum table_kind kind) {
  if (!value || !*value) return "-";
  if (kind == TABLE_FLAG) return strcmp(value, "true") == 0 ? "yes" : "no";
  return value;
}

/* The number of columns that a terminal gives the text. The output is UTF-8 in every locale.
 * wcswidth() would fail for the whole text at a control character, which is printed as one space.
 */
static size_t width_of(const char *text) {
  static locale_t utf8; /* stays 0 on a system without it, where each character then counts once */
  if (!utf8) utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
  locale_t previous = uselocale(utf8);
  size_t width = 0;
  for (struct slice rest = slice_text(text); rest.length;) {
    size_t length = text_utf8_length(rest);
    wchar_t character;
    int columns = -1;
    if (length > 1 &&
        mbrtowc(&character, (const char *)rest.data, length, &(mbstate_t){0}) == length) {
      columns = wcwidth(character);
    }
    width += columns < 0 ? 1 : (size_t)columns;
    rest = slice_skip(rest, length ? length : 1);
  }
  uselocale(previous);
  return width;
}

static void write_cell(const char *text, size_t width, enum table_kind kind, bool is_last,
                       struct buffer *out) {
  size_t padding = width > width_of(text) ? width - width_of(text) : 0;
  if (kind == TABLE_NUMBER) buffer_append_format(out, "%*s", (int)padding, "");
  append_printable(out, text);
  if (is_last) {
    buffer_append_u8(out, '\n');
  } else {
    buffer_append_format(out, "%*s", (int)(kind == TABLE_NUMBER ? 0 : padding) + 2, "");
  }
}

void table_write(const struct table *table, bool is_bold, struct buffer *out) {
  size_t count = table->column_count;
  if (count == 0) return;
  size_t *widths = memory_allocate_zeroed(count, sizeof *widths);
  for (size_t i = 0; i < count; i++) widths[i] = strlen(table->columns[i].title);
  for (size_t i = 0; i < table->cell_count; i++) {
    size_t width = width_of(shown(table->cells[i], table->columns[i % count].kind));
    if (width > widths[i % count]) widths[i % count] = width;
  }
  if (is_bold) buffer_append_text(out, "\033[1m");
  for (size_t i = 0; i < count; i++) {
    write_cell(table->columns[i].title, widths[i], table->columns[i].kind, i + 1 == count, out);
  }
  if (is_bold) buffer_append_text(out, "\033[0m");
  for (size_t i = 0; i < table->cell_count; i++) {
    enum table_kind kind = table->columns[i % count].kind;
    write_cell(shown(table->cells[i], kind), widths[i % count], kind, (i + 1) % count == 0, out);
  }
  free(widths);
}

/* Titles are printed in lower case beside their values. */
static void write_properties(const struct table *table, struct buffer *out) {
  size_t width = 0;
  if (table->column_count == 0) return;
  for (size_t i = 0; i < table->column_count; i++) {
    size_t length = strlen(table->columns[i].title);
    if (length > width) width = length;
  }
  for (size_t i = 0; i < table->cell_count; i++) {
    const struct table_column *column = &table->columns[i % table->column_count];
    char title[TABLE_TITLE];
    buffer_append_format(out, "%-*s", (int)width + 2, lower_title(column, ' ', title));
    append_printable(out, shown(table->cells[i], column->kind));
    buffer_append_u8(out, '\n');
  }
}

/* ---- printing -------------------------------------------------------------------------------- */

void table_print_line(const char *format, ...) {
  char *text;
  va_list arguments;
  va_start(arguments, format);
  int length = vasprintf(&text, format, arguments);
  va_end(arguments);
  if (length < 0) abort();
  table_make_printable((uint8_t *)text, (size_t)length);
  puts(text);
  free(text);
}

static int print_and_clear(struct table *table, struct buffer *text) {
  if (text->length) fwrite(text->data, 1, text->length, stdout);
  buffer_release(text);
  table_clear(table);
  return cli_finish_output();
}

static void write_lines(const struct table *table, struct buffer *out) {
  for (size_t i = 0; i < table->cell_count; i += table->column_count) {
    write_object(table, table->cells + i, out);
    buffer_append_u8(out, '\n');
  }
}

int table_print(struct table *table, const struct cli *cli) {
  struct buffer text = {0};
  if (cli->json) {
    write_lines(table, &text);
  } else {
    table_write(table, cli_has_colours(STDOUT_FILENO), &text);
    terminal_write_raw(stdout, buffer_slice(&text));
    text.length = 0;
  }
  return print_and_clear(table, &text);
}

int table_print_properties(struct table *table, const struct cli *cli) {
  struct buffer text = {0};
  if (cli->json) {
    write_lines(table, &text);
  } else {
    write_properties(table, &text);
  }
  return print_and_clear(table, &text);
}

int table_print_names(const struct cli *cli, const char *title, struct slice names) {
  const struct table_column columns[] = {{title, TABLE_TEXT}};
  struct table table = TABLE(columns);
  struct slice name;
  while (text_take_item(&names, ',', &name)) {
    if (!cli->json) table_print_line("%.*s", SLICE_PRINT(name));
    if (cli->json) table_add_bytes(&table, (struct pgcursus_bytes){name.data, name.length});
  }
  return cli->json ? table_print(&table, cli) : cli_finish_output();
}
