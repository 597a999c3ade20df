/* Obtains keys from the environment, the shared credentials file or STS. */
#include "s3/credentials.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/container_of.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/text.h"
#include "s3/http.h"
#include "s3/location.h"
#include "s3/xml.h"

#define MAX_FILE_BYTES (256 * 1024)
#define MAX_RESPONSE_BYTES (64 * 1024)
#define RETRY_DELAY_US 1000000
#define STS_CREDENTIALS \
  "/AssumeRoleWithWebIdentityResponse/AssumeRoleWithWebIdentityResult/Credentials/"

enum source { FROM_ENVIRONMENT, FROM_WEB_IDENTITY, FROM_FILE };

struct s3_credentials {
  struct s3_credentials_options options;
  enum source source;
  struct s3_keys keys;
  char *path;    /* of the credentials file, or of the web identity token */
  char *profile; /* FROM_FILE */

  /* FROM_WEB_IDENTITY */
  char *endpoint, *role, *session_name;
  struct s3_exchange exchange;     /* in flight if it has a handle */
  int64_t renew_at_us, expires_us; /* monotonic */
  char *failure;                   /* of the last attempt */
};

static char *copy_or_null(const char *text) {
  return text ? memory_copy_text(text) : NULL;
}

static void release_keys(struct s3_keys *keys) {
  free(keys->id);
  free(keys->secret);
  free(keys->session_token);
}

/* Takes ownership of `keys`. They replace the current ones if they are complete, and cannot break
 * the HTTP headers that they go into. */
static bool adopt_keys(struct s3_credentials *credentials, struct s3_keys keys) {
  bool is_valid = keys.id && *keys.id && !strpbrk(keys.id, "\r\n") && keys.secret && *keys.secret &&
                  !(keys.session_token && strpbrk(keys.session_token, "\r\n"));
  release_keys(is_valid ? &credentials->keys : &keys);
  if (is_valid) credentials->keys = keys;
  return is_valid;
}

/* Returns the contents without surrounding white space, or NULL and a message in `error`. */
static char *read_file(const char *path, char **error) {
  FILE *file = fopen(path, "re");
  int problem = file ? 0 : errno;
  char *text = NULL;
  if (file) {
    uint8_t *bytes = memory_allocate(MAX_FILE_BYTES);
    size_t length = fread(bytes, 1, MAX_FILE_BYTES, file);
    problem = ferror(file) ? errno : length == MAX_FILE_BYTES ? EFBIG : 0;
    if (!problem) text = memory_copy_slice(text_trim(slice_of(bytes, length)));
    free(bytes);
    fclose(file);
  }
  if (!text) *error = memory_format("could not read \"%s\": %s", path, strerror(problem));
  return text;
}

static struct s3_keys parse_profile(struct slice lines, const char *profile) {
  struct s3_keys keys = {0};
  bool is_in_profile = false;
  for (struct slice line, name; text_take_item(&lines, '\n', &line);) {
    line = text_trim(line);
    if (line.length && line.data[0] == '[') {
      text_take_item(&line, ']', &name);
      is_in_profile =
          slice_equals_text(text_trim(slice_of(name.data + 1, name.length - 1)), profile);
    } else if (is_in_profile && text_take_item(&line, '=', &name)) {
      name = text_trim(name);
      line = text_trim(line);
      char **field = slice_equals_text(name, "aws_access_key_id")       ? &keys.id
                     : slice_equals_text(name, "aws_secret_access_key") ? &keys.secret
                     : slice_equals_text(name, "aws_session_token")     ? &keys.session_token
                                                                        : NULL;
      if (!field) continue;
      free(*field);
      *field = line.length ? memory_copy_slice(line) : NULL;
    }
  }
  return keys;
}

/* Returns NULL, or a message; the previous keys then remain. */
static char *load_profile(struct s3_credentials *credentials) {
  char *error = NULL, *text = read_file(credentials->path, &error);
  if (text && !adopt_keys(credentials, parse_profile(slice_text(text), credentials->profile))) {
    error = memory_format(
        "profile \"%s\" in \"%s\" lacks aws_access_key_id or "
        "aws_secret_access_key",
        credentials->profile, credentials->path);
  }
  free(text);
  return error;
}

static void report_failure(const char *reason) {
  report_event(REPORT_WARN, "could not renew the credentials for remote storage", "reason", reason,
               NULL);
}

/* Takes ownership of `reason`. */
static void retry_later(struct s3_credentials *credentials, char *reason) {
  free(credentials->failure);
  credentials->failure = memory_format("could not assume role %s: %s", credentials->role, reason);
  free(reason);
  report_failure(credentials->failure);
  credentials->renew_at_us = clock_monotonic_us() + RETRY_DELAY_US;
}

/* The time until an ISO 8601 time in UTC, or 0 if it is missing or invalid. */
static int64_t microseconds_until(const char *text) {
  struct tm time = {0};
  if (!text || !strptime(text, "%Y-%m-%dT%H:%M:%S", &time)) return 0;
  return (int64_t)timegm(&time) * 1000000 - clock_wall_us();
}

/* Returns NULL, or the reason for which the response of STS is unusable. */
static char *adopt_response(struct s3_credentials *credentials) {
  const struct s3_exchange *exchange = &credentials->exchange;
  struct slice body = buffer_slice(&exchange->response);
  if (exchange->failure || exchange->status != 200) {
    char *code = s3_xml_find(body, "/ErrorResponse/Error/Code");
    char *reason = s3_exchange_describe(exchange, code);
    free(code);
    return reason;
  }
  char *expiration = s3_xml_find(body, STS_CREDENTIALS "Expiration");
  int64_t lifetime_us = microseconds_until(expiration), now_us = clock_monotonic_us();
  free(expiration);
  if (lifetime_us < RETRY_DELAY_US) {
    return memory_copy_text("the response has no expiration time in the future");
  }
  struct s3_keys keys = {.id = s3_xml_find(body, STS_CREDENTIALS "AccessKeyId"),
                         .secret = s3_xml_find(body, STS_CREDENTIALS "SecretAccessKey"),
                         .session_token = s3_xml_find(body, STS_CREDENTIALS "SessionToken")};
  if (!adopt_keys(credentials, keys)) return memory_copy_text("the response has no keys");
  credentials->renew_at_us = now_us + lifetime_us / 2;
  /* The margin is for a request that is on its way, and for differences between the clocks. */
  credentials->expires_us = now_us + lifetime_us / 10 * 9;
  return NULL;
}

static void on_response(struct s3_exchange *exchange) {
  struct s3_credentials *credentials = container_of(exchange, struct s3_credentials, exchange);
  char *reason = adopt_response(credentials);
  if (reason) retry_later(credentials, reason);
  s3_exchange_release(exchange);
  credentials->options.on_fetched(credentials->options.owner);
}

/* AssumeRoleWithWebIdentity, in the AWS STS API Reference. The request is not signed. The token is
 * read each time, because its issuer replaces it. */
static void assume_role(struct s3_credentials *credentials) {
  char *error = NULL, *token = read_file(credentials->path, &error);
  if (!token) {
    retry_later(credentials, error);
    return;
  }
  struct buffer form = {0};
  buffer_append_text(&form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
  s3_append_encoded(&form, credentials->role, "");
  buffer_append_text(&form, "&RoleSessionName=");
  s3_append_encoded(&form, credentials->session_name, "");
  buffer_append_text(&form, "&WebIdentityToken=");
  s3_append_encoded(&form, token, "");
  buffer_append_u8(&form, '\0');
  struct s3_exchange *exchange = &credentials->exchange;
  s3_exchange_init(exchange, credentials->endpoint, MAX_RESPONSE_BYTES);
  curl_easy_setopt(exchange->curl, CURLOPT_COPYPOSTFIELDS, (char *)form.data);
  s3_exchange_start(exchange, credentials->options.http, credentials->options.timeout_ms,
                    on_response);
  buffer_release(&form);
  free(token);
}

static char *use_environment(struct s3_credentials *credentials) {
  credentials->source = FROM_ENVIRONMENT;
  struct s3_keys keys = {.id = copy_or_null(s3_environment("AWS_ACCESS_KEY_ID")),
                         .secret = copy_or_null(s3_environment("AWS_SECRET_ACCESS_KEY")),
                         .session_token = copy_or_null(s3_environment("AWS_SESSION_TOKEN"))};
  if (adopt_keys(credentials, keys)) return NULL;
  return memory_copy_text(
      "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set, without line breaks");
}

static char *use_web_identity(struct s3_credentials *credentials, const char *path) {
  const char *session_name = s3_environment("AWS_ROLE_SESSION_NAME");
  credentials->source = FROM_WEB_IDENTITY;
  credentials->path = memory_copy_text(path);
  credentials->session_name = memory_copy_text(session_name ? session_name : "pgcursus");
  credentials->role = copy_or_null(s3_environment("AWS_ROLE_ARN"));
  if (!credentials->role) return memory_copy_text("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
  char *error = NULL;
  credentials->endpoint =
      s3_service_endpoint("sts", "AWS_ENDPOINT_URL_STS", credentials->options.region, &error);
  if (!error) free(read_file(path, &error));
  return error;
}

static char *use_file(struct s3_credentials *credentials) {
  const char *path = s3_environment("AWS_SHARED_CREDENTIALS_FILE");
  const char *profile = s3_environment("AWS_PROFILE"), *home = s3_environment("HOME");
  credentials->source = FROM_FILE;
  credentials->path =
      path ? memory_copy_text(path) : memory_format("%s/.aws/credentials", home ? home : "");
  credentials->profile = memory_copy_text(profile ? profile : "default");
  char *reason = load_profile(credentials);
  if (!reason) return NULL;
  char *error = memory_format(
      "no credentials: AWS_ACCESS_KEY_ID and AWS_WEB_IDENTITY_TOKEN_FILE are not set, and %s",
      reason);
  free(reason);
  return error;
}

struct s3_credentials *s3_credentials_open(const struct s3_credentials_options *options,
                                           char **error) {
  struct s3_credentials *credentials = memory_allocate_zeroed(1, sizeof *credentials);
  credentials->options = *options;
  const char *token_path = s3_environment("AWS_WEB_IDENTITY_TOKEN_FILE");
  if (s3_environment("AWS_ACCESS_KEY_ID") || s3_environment("AWS_SECRET_ACCESS_KEY")) {
    *error = use_environment(credentials);
  } else {
    *error = token_path ? use_web_identity(credentials, token_path) : use_file(credentials);
  }
  if (!*error) return credentials;
  s3_credentials_close(credentials);
  return NULL;
}

const struct s3_keys *s3_credentials_get(struct s3_credentials *credentials, const char **failure) {
  *failure = NULL;
  if (credentials->source == FROM_FILE) {
    /* Reading the small file costs little more than checking its modification time. */
    char *reason = load_profile(credentials);
    if (reason) report_failure(reason);
    free(reason);
  }
  if (credentials->source != FROM_WEB_IDENTITY) return &credentials->keys;
  int64_t now_us = clock_monotonic_us();
  if (!credentials->exchange.curl && now_us >= credentials->renew_at_us) assume_role(credentials);
  if (now_us < credentials->expires_us) return &credentials->keys;
  if (!credentials->exchange.curl) *failure = credentials->failure;
  return NULL;
}

void s3_credentials_expire(struct s3_credentials *credentials) {
  if (credentials->expires_us) credentials->expires_us = credentials->renew_at_us = 0;
}

void s3_credentials_close(struct s3_credentials *credentials) {
  release_keys(&credentials->keys);
  free(credentials->path);
  free(credentials->profile);
  free(credentials->endpoint);
  free(credentials->role);
  free(credentials->session_name);
  free(credentials->failure);
  free(credentials);
}
