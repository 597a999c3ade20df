/* lz4 frames using LZ4F, which verifies any checksums present. Features that the library accepts
 * but the protocol does not (dictionaries, skippable and legacy frames, trailing bytes) are
 * rejected here. */
#include <lz4frame.h>
#include <lz4hc.h>

#include "base/compress_codec.h"
#include "base/memory.h"

#define LZ4_DESCRIPTOR_FLAGS 4u /* offset of the descriptor's flag byte, after the magic */
#define LZ4_VERSION_MASK 0xC0u
#define LZ4_VERSION_BITS 0x40u
#define LZ4_INDEPENDENT_FLAG 0x20u
#define LZ4_RESERVED_FLAG 0x02u
#define LZ4_DICTIONARY_FLAG 0x01u
#define LZ4_RESERVED_LAYOUT 0x8Fu

static const uint8_t lz4_magic[4] = {0x04, 0x22, 0x4D, 0x18};

/* Produces the frame descriptor 64 70. With autoFlush the library compresses directly from the
 * input instead of through its own 4 MiB buffer. */
static const LZ4F_preferences_t lz4_preferences = {
    .frameInfo = {.blockSizeID = LZ4F_max4MB,
                  .blockMode = LZ4F_blockIndependent,
                  .contentChecksumFlag = LZ4F_contentChecksumEnabled},
    .autoFlush = 1,
};

/* Accounts for one step's output, or records its error. */
static void lz4_account(size_t result, struct buffer *out, const char **error) {
  if (LZ4F_isError(result))
    *error = "lz4 compression failed";
  else
    out->length += result;
}

const char *lz4_encode(struct slice plain, struct buffer *out) {
  LZ4F_cctx *context;
  if (LZ4F_isError(LZ4F_createCompressionContext(&context, LZ4F_VERSION)))
    return memory_is_exhausted;
  /* The bound includes the end mark and the checksum. */
  size_t room = LZ4F_HEADER_SIZE_MAX + LZ4F_compressBound(plain.length, &lz4_preferences);
  size_t limit = out->length + room;
  const char *error = buffer_reserve(out, room) ? NULL : memory_is_exhausted;
  if (!error)
    lz4_account(LZ4F_compressBegin(context, out->data + out->length, room, &lz4_preferences), out,
                &error);
  if (!error && plain.length)
    lz4_account(LZ4F_compressUpdate(context, out->data + out->length, limit - out->length,
                                    plain.data, plain.length, NULL),
                out, &error);
  if (!error)
    lz4_account(LZ4F_compressEnd(context, out->data + out->length, limit - out->length, NULL), out,
                &error);
  LZ4F_freeCompressionContext(context);
  return error;
}

/* In Kafka, this level selects the fast compressor, and all others select LZ4HC. */
#define LZ4_FAST_LEVEL 9

const char *lz4_encode_records(int level, struct slice plain, struct buffer *out) {
  LZ4F_preferences_t preferences = {
      .frameInfo = {.blockSizeID = LZ4F_max64KB, .blockMode = LZ4F_blockIndependent}};
  if (level != 0 && level != LZ4_FAST_LEVEL) {
    preferences.compressionLevel = level < LZ4HC_CLEVEL_MIN ? LZ4HC_CLEVEL_MIN : level;
  }
  size_t room = LZ4F_compressFrameBound(plain.length, &preferences);
  uint8_t *target = buffer_reserve(out, room);
  if (!target) return memory_is_exhausted;
  const char *error = NULL;
  lz4_account(LZ4F_compressFrame(target, room, plain.data, plain.length, &preferences), out,
              &error);
  return error;
}

bool lz4_has_independent_blocks(struct slice frame) {
  return frame.length > LZ4_DESCRIPTOR_FLAGS &&
         (frame.data[LZ4_DESCRIPTOR_FLAGS] & LZ4_INDEPENDENT_FLAG);
}

static const char *lz4_check_descriptor(struct slice encoded) {
  if (encoded.length < LZ4F_HEADER_SIZE_MIN) return compress_truncated;
  if (memcmp(encoded.data, lz4_magic, sizeof lz4_magic) != 0) return "the data is not an lz4 frame";
  uint8_t flags = encoded.data[LZ4_DESCRIPTOR_FLAGS];
  uint8_t layout = encoded.data[LZ4_DESCRIPTOR_FLAGS + 1];
  if ((flags & LZ4_VERSION_MASK) != LZ4_VERSION_BITS || (flags & LZ4_RESERVED_FLAG) ||
      (layout & LZ4_RESERVED_LAYOUT))
    return "the lz4 frame has an unsupported version or reserved bits set";
  if (flags & LZ4_DICTIONARY_FLAG) return "the lz4 frame needs a dictionary";
  return NULL;
}

/* Runs the library until the frame has ended, the input is used up, or there is too much output. */
static const char *lz4_decode_frame(LZ4F_dctx *context, struct slice encoded, uint32_t limit,
                                    struct buffer *out) {
  size_t before = out->length;
  for (;;) {
    size_t room = compress_next_room(encoded.length, out->length - before, limit);
    if (room == 0) return compress_too_long;
    size_t produced = room, consumed = encoded.length;
    uint8_t *target = buffer_reserve(out, room);
    if (!target) return memory_is_exhausted;
    size_t hint = LZ4F_decompress(context, target, &produced, encoded.data, &consumed, NULL);
    if (LZ4F_isError(hint)) return "the data is not a valid lz4 frame";
    out->length += produced;
    encoded.data += consumed;
    encoded.length -= consumed;
    if (hint == 0) return encoded.length ? "bytes follow the lz4 frame" : NULL;
    if (encoded.length == 0 && produced < room) return compress_truncated;
  }
}

const char *lz4_decode(struct slice encoded, uint32_t limit, struct buffer *out) {
  const char *error = lz4_check_descriptor(encoded);
  if (error) return error;
  LZ4F_dctx *context;
  if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)))
    return memory_is_exhausted;
  size_t before = out->length;
  error = lz4_decode_frame(context, encoded, limit, out);
  if (!error && out->length - before > limit) error = compress_too_long;
  LZ4F_freeDecompressionContext(context);
  return error;
}
