/* Builds the canonical form of a request, and signs it. */
#include "s3/signature.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/text.h"

#define HEX_BYTES (2 * SHA256_DIGEST_LENGTH + 1)

static const char *to_hex(const uint8_t *hash, char hex[HEX_BYTES]) {
  return hex_format(hex, slice_of(hash, SHA256_DIGEST_LENGTH));
}

/* The value of the Host header. A default port is omitted, because proxies may remove it. */
static char *host_of(const char *url) {
  const char *host = strstr(url, "://") + 3, *port = url[4] == 's' ? ":443/" : ":80/";
  const char *path = strchr(host, '/'), *end = strstr(host, port);
  return memory_copy_slice(slice_of(host, (size_t)((end && end < path ? end : path) - host)));
}

/* Adds the headers to `exchange`, their names to `names` and the canonical request to `out`. */
static void add_headers(struct s3_exchange *exchange, const struct s3_signed_request *request,
                        const char *time, const char *session_token, struct buffer *names,
                        struct buffer *out) {
  char *host = host_of(request->url), hex[HEX_BYTES];
  const char *const sorted[][2] = {
      {"content-md5", request->content_md5},
      {"host", host},
      {"x-amz-content-sha256", to_hex(request->sha256, hex)},
      {"x-amz-date", time},
      {"x-amz-security-token", session_token},
      {"x-amz-server-side-encryption", request->encryption},
      {"x-amz-server-side-encryption-aws-kms-key-id", request->kms_key_id},
      {"x-amz-storage-class", request->storage_class}};
  const char *path = strchr(strstr(request->url, "://") + 3, '/'), *query = strchrnul(path, '?');
  buffer_append_format(out, "%s\n%.*s\n%s\n", request->method, (int)(query - path), path,
                       *query ? query + 1 : "");
  for (size_t i = 0; i < sizeof sorted / sizeof *sorted; i++) {
    const char *name = sorted[i][0], *value = sorted[i][1];
    if (!value || !*value) continue;
    s3_exchange_add_header(exchange, name, value);
    buffer_append_format(out, "%s:%s\n", name, value);
    buffer_append_format(names, "%s%s", names->length ? ";" : "", name);
  }
  buffer_append_format(out, "\n%.*s\n%s", SLICE_PRINT(buffer_slice(names)), hex);
  free(host);
}

/* Each part of the scope, and finally the text, is hashed with the previous result as the key. */
static void compute_signature(const char *secret, const char *scope, const char *text,
                              uint8_t signature[SHA256_DIGEST_LENGTH]) {
  struct buffer key = {0};
  buffer_append_format(&key, "AWS4%s", secret);
  for (struct slice rest = slice_text(scope), part; text_take_item(&rest, '/', &part);) {
    HMAC(EVP_sha256(), key.data, (int)key.length, part.data, part.length, signature, NULL);
    key.length = 0;
    buffer_append(&key, signature, SHA256_DIGEST_LENGTH);
  }
  HMAC(EVP_sha256(), key.data, (int)key.length, (const uint8_t *)text, strlen(text), signature,
       NULL);
  buffer_release(&key);
}

void s3_sign(struct s3_exchange *exchange, const struct s3_signed_request *request,
             const struct s3_keys *keys) {
  char time[sizeof "20060102T150405Z"], hex[HEX_BYTES];
  time_t seconds = clock_wall_us() / 1000000;
  strftime(time, sizeof time, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &(struct tm){0}));
  struct buffer names = {0}, canonical = {0};
  add_headers(exchange, request, time, keys->session_token, &names, &canonical);

  uint8_t hash[SHA256_DIGEST_LENGTH];
  SHA256(canonical.data, canonical.length, hash);
  char *scope = memory_format("%.8s/%s/s3/aws4_request", time, request->region);
  char *text = memory_format("AWS4-HMAC-SHA256\n%s\n%s\n%s", time, scope, to_hex(hash, hex));
  compute_signature(keys->secret, scope, text, hash);
  char *value =
      memory_format("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%.*s, Signature=%s", keys->id,
                    scope, SLICE_PRINT(buffer_slice(&names)), to_hex(hash, hex));
  s3_exchange_add_header(exchange, "Authorization", value);
  free(value);
  free(text);
  free(scope);
  buffer_release(&canonical);
  buffer_release(&names);
}
