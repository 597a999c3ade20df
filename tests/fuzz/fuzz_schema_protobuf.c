/* The input is two schema texts, or a NUL and a raw descriptor: base64 would hide its structure
 * from the fuzzer. */
#include <openssl/evp.h>

#include "fuzz_schema.h"

static int fuzz_descriptor(struct slice bytes) {
  char problem[300];
  struct buffer text = {0};
  size_t length = (bytes.length + 2) / 3 * 4;
  EVP_EncodeBlock(buffer_reserve(&text, length + 1), bytes.data, (int)bytes.length);
  (void)buffer_extend(&text, length);
  struct schema *schema =
      schema_parse(SCHEMA_PROTOBUF, buffer_slice(&text), NULL, 0, problem, sizeof problem);
  if (schema) schema_free(fuzz_normal(SCHEMA_PROTOBUF, schema));
  schema_free(schema);
  buffer_release(&text);
  return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size && *data == 0) return fuzz_descriptor(slice_of(data + 1, size - 1));
  return fuzz_schemas(SCHEMA_PROTOBUF, slice_of(data, size));
}
