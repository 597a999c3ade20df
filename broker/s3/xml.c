/* Turns libexpat's events into paths and texts. */
#include "s3/xml.h"

#include <expat.h>
#include <limits.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/memory.h"

struct reader {
  XML_Parser parser;
  struct buffer path, text;
  void (*on_element)(void *owner, const char *path, const char *text);
  void *owner;
};

static const char *terminated(struct buffer *buffer) {
  *buffer_reserve(buffer, 1) = '\0';
  return (const char *)buffer->data;
}

static void on_start(void *owner, const char *name, const char **attributes) {
  (void)attributes;
  struct reader *reader = owner;
  buffer_append_format(&reader->path, "/%s", name);
  buffer_cut(&reader->text, 0);
}

static void on_text(void *owner, const char *text, int length) {
  struct reader *reader = owner;
  buffer_append(&reader->text, text, (size_t)length);
}

static void on_end(void *owner, const char *name) {
  struct reader *reader = owner;
  reader->on_element(reader->owner, terminated(&reader->path), terminated(&reader->text));
  buffer_cut(&reader->path, reader->path.length - strlen(name) - 1);
  buffer_cut(&reader->text, 0);
}

/* The entities of a DTD could expand a small document without limit. */
static void on_doctype(void *owner, const char *name, const char *system_id, const char *public_id,
                       int has_subset) {
  (void)name, (void)system_id, (void)public_id, (void)has_subset;
  struct reader *reader = owner;
  XML_StopParser(reader->parser, XML_FALSE);
}

bool s3_xml_read(struct slice document,
                 void (*on_element)(void *owner, const char *path, const char *text), void *owner) {
  if (document.length == 0 || document.length > INT_MAX) return false;
  struct reader reader = {
      .parser = XML_ParserCreate(NULL), .on_element = on_element, .owner = owner};
  if (!reader.parser) return false;
  XML_SetUserData(reader.parser, &reader);
  XML_SetElementHandler(reader.parser, on_start, on_end);
  XML_SetCharacterDataHandler(reader.parser, on_text);
  XML_SetStartDoctypeDeclHandler(reader.parser, on_doctype);
  enum XML_Status status =
      XML_Parse(reader.parser, (const char *)document.data, (int)document.length, XML_TRUE);
  XML_ParserFree(reader.parser);
  buffer_release(&reader.path);
  buffer_release(&reader.text);
  return status == XML_STATUS_OK;
}

struct search {
  const char *path;
  char *text;
};

static void keep_first_match(void *owner, const char *path, const char *text) {
  struct search *search = owner;
  if (!search->text && strcmp(path, search->path) == 0) search->text = memory_copy_text(text);
}

char *s3_xml_find(struct slice document, const char *path) {
  struct search search = {.path = path};
  if (s3_xml_read(document, keep_first_match, &search)) return search.text;
  free(search.text);
  return NULL;
}
