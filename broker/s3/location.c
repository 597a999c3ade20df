/* Validates the location of the store, and builds the URLs of requests. */
#include "s3/location.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <stdlib.h>
#include <strings.h>

#include "base/memory.h"
#include "base/percent.h"
#include "base/text.h"

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define UNRESERVED ALPHANUMERIC "-._~"
#define SCHEME "s3://"
#define KMS_PREFIX "aws:kms:"
#define MAX_REGION_LENGTH 63
#define MAX_PREFIX_LENGTH 512 /* of the 1,024 bytes that S3 allows for a key */

static const char endpoint_form[] = "expected http://HOST[:PORT] or https://HOST[:PORT]";

const char *s3_environment(const char *name) {
  const char *value = getenv(name);
  return value && *value ? value : NULL;
}

static struct slice without_trailing_slashes(const char *text) {
  struct slice rest = slice_text(text);
  while (rest.length && rest.data[rest.length - 1] == '/') rest.length--;
  return rest;
}

/* A path may follow the host, but no user name, query or fragment. */
static bool is_valid_endpoint(const char *url) {
  if (strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0) return false;
  const char *host = strstr(url, "://") + 3;
  return !strchr(":/", *host) && !host[strspn(host, UNRESERVED ":[]/")];
}

bool s3_is_protected_url(const char *url, const char *const *trusted_hosts) {
  if (strncmp(url, "http://", 7) != 0) return strncmp(url, "https://", 8) == 0;
  CURLU *parsed = curl_url();
  char *host = NULL;
  bool is_protected = false;
  if (curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
      curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
    uint8_t address[4];
    is_protected = strcasecmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
                   (inet_pton(AF_INET, host, address) == 1 && address[0] == IN_LOOPBACKNET);
    for (; trusted_hosts && *trusted_hosts; trusted_hosts++) {
      is_protected |= strcasecmp(host, *trusted_hosts) == 0;
    }
  }
  curl_free(host);
  curl_url_cleanup(parsed);
  return is_protected;
}

static bool split_url(const char *url, struct slice *bucket, struct slice *prefix) {
  if (strncmp(url, SCHEME, strlen(SCHEME)) != 0) return false;
  const char *name = url + strlen(SCHEME), *end = name + strspn(name, ALPHANUMERIC "-._");
  *bucket = slice_of(name, (size_t)(end - name));
  *prefix = without_trailing_slashes(*end ? end + 1 : end);
  return bucket->length && strchr(ALPHANUMERIC, *name) && (*end == '/' || !*end);
}

/* libcurl resolves the segments "." and "..", and some stores reject empty ones. A listing cannot
 * contain control characters or invalid UTF-8. */
bool s3_is_valid_key(struct slice key) {
  if (key.length == 0 || !text_is_utf8(key)) return false;
  for (size_t i = 0; i < key.length; i++) {
    if (key.data[i] < ' ') return false;
  }
  for (struct slice segment; text_take_item(&key, '/', &segment);) {
    if (segment.length <= 2 && memcmp(segment.data, "..", segment.length) == 0) return false;
  }
  return true;
}

const char *s3_kms_key_id(const char *encryption) {
  return strncmp(encryption, KMS_PREFIX, strlen(KMS_PREFIX)) == 0 ? encryption + strlen(KMS_PREFIX)
                                                                  : "";
}

static bool is_valid_encryption(const char *text) {
  const char *key_id = s3_kms_key_id(text);
  if (*key_id) return !key_id[strspn(key_id, UNRESERVED ":/")];
  return !*text || strcmp(text, "AES256") == 0 || strcmp(text, "aws:kms") == 0;
}

/* Stores have classes of their own, so only Amazon's archive classes are rejected by name. */
static bool is_valid_storage_class(const char *name) {
  return !name[strspn(name, UNRESERVED)] && strcasecmp(name, "GLACIER") != 0 &&
         strcasecmp(name, "DEEP_ARCHIVE") != 0;
}

char *s3_check_options(const struct s3_options *options) {
  struct slice bucket, prefix;
  /* These two messages omit the value, which may contain a password. */
  if (!split_url(options->url, &bucket, &prefix)) {
    return memory_copy_text("invalid URL: expected s3://BUCKET or s3://BUCKET/PREFIX");
  }
  if (*options->endpoint && !is_valid_endpoint(options->endpoint)) {
    return memory_format("invalid endpoint: %s", endpoint_form);
  }
  if (!is_valid_encryption(options->encryption)) {
    return memory_format("invalid value \"%s\": expected AES256, aws:kms or aws:kms:KEY",
                         options->encryption);
  }
  if (!is_valid_storage_class(options->storage_class)) {
    return memory_format(
        "invalid value \"%s\": expected a storage class that can be read without a restore, such "
        "as STANDARD_IA",
        options->storage_class);
  }
  if (!prefix.length || (prefix.length <= MAX_PREFIX_LENGTH && s3_is_valid_key(prefix)))
    return NULL;
  return memory_format(
      "invalid prefix \"%.*s\": expected at most %d bytes of text, and no segment that is empty, "
      "\".\" or \"..\"",
      SLICE_PRINT(prefix), MAX_PREFIX_LENGTH);
}

char *s3_endpoint_from(const char *variable, char **error) {
  const char *url = s3_environment(variable);
  if (url && is_valid_endpoint(url)) return memory_copy_slice(without_trailing_slashes(url));
  *error = memory_format("invalid value for %s: %s", variable, endpoint_form);
  return NULL;
}

char *s3_service_endpoint(const char *service, const char *variable, const char *region,
                          char **error) {
  if (!s3_environment(variable)) variable = "AWS_ENDPOINT_URL";
  if (s3_environment(variable)) return s3_endpoint_from(variable, error);
  return memory_format("https://%s.%s.amazonaws.com%s", service, region,
                       strncmp(region, "cn-", 3) == 0 ? ".cn" : "");
}

static char *store_endpoint(const struct s3_options *options, const char *region, char **error) {
  if (*options->endpoint) return memory_copy_slice(without_trailing_slashes(options->endpoint));
  return s3_service_endpoint("s3", "AWS_ENDPOINT_URL_S3", region, error);
}

char *s3_find_unprotected_endpoint(const struct s3_options *options) {
  char *error = NULL, *url = store_endpoint(options, "", &error);
  if (url && s3_is_protected_url(url, NULL) && s3_environment("AWS_WEB_IDENTITY_TOKEN_FILE")) {
    free(url);
    url = s3_service_endpoint("sts", "AWS_ENDPOINT_URL_STS", "", &error);
  }
  free(error); /* s3_open() reports it */
  if (url && !s3_is_protected_url(url, NULL)) return url;
  free(url);
  return NULL;
}

static char *bucket_url(const char *endpoint, struct slice bucket, enum s3_addressing addressing) {
  const char *host = strstr(endpoint, "://") + 3;
  if (addressing == S3_ADDRESSING_AUTO) {
    /* Amazon's wildcard certificates do not match a bucket name with a dot. */
    bool is_virtual = strstr(host, ".amazonaws.com") && !memchr(bucket.data, '.', bucket.length);
    addressing = is_virtual ? S3_ADDRESSING_VIRTUAL : S3_ADDRESSING_PATH;
  }
  if (addressing == S3_ADDRESSING_PATH) {
    return memory_format("%s/%.*s", endpoint, SLICE_PRINT(bucket));
  }
  return memory_format("%.*s%.*s.%s", (int)(host - endpoint), endpoint, SLICE_PRINT(bucket), host);
}

char *s3_location_init(struct s3_location *location, const struct s3_options *options) {
  *location = (struct s3_location){0};
  struct slice bucket, prefix;
  if (!split_url(options->url, &bucket, &prefix)) return s3_check_options(options);
  const char *variable = s3_environment("AWS_REGION") ? "AWS_REGION" : "AWS_DEFAULT_REGION";
  const char *region = s3_environment(variable) ? s3_environment(variable) : "us-east-1";
  if (region[strspn(region, ALPHANUMERIC "-_")] || strlen(region) > MAX_REGION_LENGTH) {
    return memory_format("invalid value \"%s\" for %s: expected a name such as us-east-1", region,
                         variable);
  }
  char *error = NULL;
  char *endpoint = store_endpoint(options, region, &error);
  if (!endpoint) return error;
  location->url = memory_copy_slice(without_trailing_slashes(options->url));
  location->prefix = memory_format("%.*s%s", SLICE_PRINT(prefix), prefix.length ? "/" : "");
  location->bucket_url = bucket_url(endpoint, bucket, options->addressing);
  location->region = memory_copy_text(region);
  free(endpoint);
  return NULL;
}

void s3_location_release(struct s3_location *location) {
  free(location->url);
  free(location->prefix);
  free(location->bucket_url);
  free(location->region);
}

static void append_key(struct buffer *url, const struct s3_location *location, const char *key,
                       const char *kept) {
  percent_append(url, location->prefix, kept);
  percent_append(url, key, kept);
}

/* The path and the query are signed as they are, so they are built in the canonical form of
 * Signature Version 4: fully encoded, and with the parameters sorted by name. */
char *s3_location_request_url(const struct s3_location *location, const struct s3_request *request,
                              const char *continuation_token) {
  struct buffer url = {0};
  buffer_append_format(&url, "%s/", location->bucket_url);
  if (request->method == S3_LIST) {
    buffer_append_u8(&url, '?');
    if (continuation_token) {
      buffer_append_text(&url, "continuation-token=");
      percent_append(&url, continuation_token, "");
      buffer_append_u8(&url, '&');
    }
    buffer_append_text(&url, "list-type=2&prefix=");
    append_key(&url, location, request->key, "");
    if (request->after && *request->after) {
      buffer_append_text(&url, "&start-after=");
      append_key(&url, location, request->after, "");
    }
  } else {
    append_key(&url, location, request->key, "/");
  }
  buffer_append_u8(&url, '\0');
  return (char *)url.data;
}
