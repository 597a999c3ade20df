/* CRS2 handshake payloads (docs/reference/crs2-wire.md#7-handshake). */
#ifndef PGCURSUS_PROTOCOL_CRS2_WIRE_NEGOTIATE_H
#define PGCURSUS_PROTOCOL_CRS2_WIRE_NEGOTIATE_H

#include <stdint.h>

#include "base/buffer.h"
#include "base/compress.h"
#include "base/slice.h"

struct negotiation_request {
  uint16_t minimum_version;
  uint16_t maximum_version;
  uint16_t compression_count;                       /* 1..4 */
  enum compression compressions[COMPRESSION_COUNT]; /* in the client's order of preference */
};

/* Decoders return NULL, or an error. A version range that excludes 2 decodes successfully, and is
 * rejected by negotiation_select(). */
const char *negotiation_decode_request(struct slice payload, struct negotiation_request *request)
    __attribute__((warn_unused_result));
void negotiation_encode_request(const struct negotiation_request *request, struct buffer *out);

/* Selects the client's preferred compression. Returns NULL, or an error. */
const char *negotiation_select(const struct negotiation_request *request,
                               enum compression *compression) __attribute__((warn_unused_result));

void negotiation_encode_response(enum compression compression, struct buffer *out);
const char *negotiation_decode_response(struct slice payload, enum compression *compression)
    __attribute__((warn_unused_result));

#endif
