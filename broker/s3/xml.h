/* Reads the XML responses of S3 and STS, with libexpat. */
#ifndef PGCURSUS_S3_XML_H
#define PGCURSUS_S3_XML_H

#include <stdbool.h>

#include "base/slice.h"

/* Calls `on_element` at the end of each element, with its path, such as "/Error/Code", and the text
 * after its last child. Returns false if the document is malformed or has a DTD. */
bool s3_xml_read(struct slice document,
                 void (*on_element)(void *owner, const char *path, const char *text), void *owner)
    __attribute__((warn_unused_result));

/* The text of the first element at `path`, which the caller frees. NULL if there is none, or if
 * the document is malformed. */
char *s3_xml_find(struct slice document, const char *path) __attribute__((warn_unused_result));

#endif
