/* The PROXY protocol header. Decoding it piecewise, as the listener does, must give the same result
 * as decoding it at once, and must never ask for a byte after the header. */
#include <string.h>

#include "fuzz.h"
#include "net/proxy_header.h"

struct fuzz_ceiling fuzz_ceiling = {.bytes = 64 << 10};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  struct proxy_header whole, part;
  const char *problem = proxy_header_decode(slice_of(data, size), &whole), *part_problem;
  FUZZ_CHECK(whole.length <= PROXY_HEADER_MAX);
  size_t received = 0;
  while (!(part_problem = proxy_header_decode(slice_of(data, received), &part)) &&
         received < part.length && received < size) {
    FUZZ_CHECK(part.length <= whole.length && part.source.ss_family == AF_UNSPEC);
    received++;
  }
  FUZZ_CHECK(!problem == !part_problem);
  if (problem) return 0;
  FUZZ_CHECK(part.length == whole.length);
  FUZZ_CHECK(memcmp(&part.source, &whole.source, sizeof part.source) == 0);
  return 0;
}
