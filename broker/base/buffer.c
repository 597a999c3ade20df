/* Growable byte buffer. */
#include "base/buffer.h"

#include <assert.h>
#include <endian.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

#define BUFFER_SMALLEST 64u

void buffer_release(struct buffer *buffer) {
  free(buffer->data);
  *buffer = (struct buffer){0};
}

static bool buffer_grow(struct buffer *buffer, size_t extra) {
  /* On overflow, request SIZE_MAX so that the allocation fails. */
  size_t needed = extra > SIZE_MAX - buffer->length ? SIZE_MAX : buffer->length + extra;
  size_t capacity = buffer->capacity < BUFFER_SMALLEST ? BUFFER_SMALLEST : buffer->capacity;
  if (capacity > SIZE_MAX / 2 || capacity * 2 < needed)
    capacity = needed;
  else if (capacity < needed)
    capacity *= 2;
  uint8_t *data = memory_resize(buffer->data, capacity);
  if (!data) {
    buffer->is_short = true;
    return false;
  }
  buffer->data = data;
  buffer->capacity = capacity;
  return true;
}

uint8_t *buffer_reserve(struct buffer *buffer, size_t extra) {
  if (!buffer->data || extra > buffer->capacity - buffer->length) {
    if (!buffer_grow(buffer, extra)) return NULL;
  }
  return buffer->data + buffer->length;
}

uint8_t *buffer_extend(struct buffer *buffer, size_t extra) {
  uint8_t *start = buffer_reserve(buffer, extra);
  if (start) buffer->length += extra;
  return start;
}

void buffer_append(struct buffer *buffer, const void *data, size_t length) {
  if (length == 0 || buffer_is_full(buffer)) return;
  uint8_t *target = buffer_extend(buffer, length);
  if (target) memcpy(target, data, length);
}

void buffer_append_slice(struct buffer *buffer, struct slice bytes) {
  buffer_append(buffer, bytes.data, bytes.length);
}

void buffer_append_text(struct buffer *buffer, const char *text) {
  buffer_append(buffer, text, strlen(text));
}

void buffer_append_format(struct buffer *buffer, const char *format, ...) {
  if (buffer_is_full(buffer)) return;
  size_t size = 128; /* usually enough to format in one pass */
  for (int length = 0;; size = (size_t)length + 1) {
    char *target = (char *)buffer_reserve(buffer, size);
    if (!target) return;
    va_list arguments;
    va_start(arguments, format);
    length = vsnprintf(target, size, format, arguments);
    va_end(arguments);
    if (length < 0) return; /* wide-character encoding error; no caller prints those */
    if ((size_t)length >= size) continue;
    buffer->length += (size_t)length;
    return;
  }
}

void buffer_append_u8(struct buffer *buffer, uint8_t value) {
  if (buffer_is_full(buffer)) return;
  uint8_t *target = buffer_extend(buffer, 1);
  if (target) *target = value;
}

void buffer_append_u16(struct buffer *buffer, uint16_t value) {
  uint16_t ordered = htobe16(value);
  buffer_append(buffer, &ordered, sizeof ordered);
}

void buffer_append_u32(struct buffer *buffer, uint32_t value) {
  uint32_t ordered = htobe32(value);
  buffer_append(buffer, &ordered, sizeof ordered);
}

void buffer_append_u64(struct buffer *buffer, uint64_t value) {
  uint64_t ordered = htobe64(value);
  buffer_append(buffer, &ordered, sizeof ordered);
}

void buffer_append_string(struct buffer *buffer, struct slice bytes) {
  buffer_append_u32(buffer, (uint32_t)bytes.length);
  buffer_append_slice(buffer, bytes);
}

void buffer_append_varint(struct buffer *buffer, uint64_t value) {
  for (; value >= 0x80; value >>= 7) buffer_append_u8(buffer, (uint8_t)(value | 0x80));
  buffer_append_u8(buffer, (uint8_t)value);
}

void buffer_patch_u32(struct buffer *buffer, size_t position, uint32_t value) {
  if (buffer->is_short || buffer_is_full(buffer)) return;
  assert(position <= buffer->length && buffer->length - position >= sizeof value);
  uint32_t ordered = htobe32(value);
  memcpy(buffer->data + position, &ordered, sizeof ordered);
}

void buffer_cut(struct buffer *buffer, size_t length) {
  assert(length <= buffer->length);
  buffer->length = length;
  buffer->is_short = false;
}

void buffer_drop_front(struct buffer *buffer, size_t count) {
  assert(count <= buffer->length);
  if (count == 0) return;
  buffer->length -= count;
  memmove(buffer->data, buffer->data + count, buffer->length);
}
