/* Converts a pointer to an embedded member into a pointer to the struct that contains it. */
#ifndef PGCURSUS_BASE_CONTAINER_OF_H
#define PGCURSUS_BASE_CONTAINER_OF_H

#include <stddef.h>

/* `pointer` must not be NULL, and is evaluated once. The result is const if `*pointer` is. A
 * pointer to any type other than that of `member` does not compile. */
/* clang-format off */
#define container_of(pointer, type, member)                                    \
  _Generic((pointer),                                                          \
           __typeof__(((type *)NULL)->member) *:                               \
               (type *)((char *)(pointer) - offsetof(type, member)),           \
           const __typeof__(((type *)NULL)->member) *:                         \
               (const type *)((const char *)(pointer) - offsetof(type, member)))
/* clang-format on */

#endif
