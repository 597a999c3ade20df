/* Obtains keys from the environment, the shared credentials file, STS, a container's agent or
 * the instance metadata service. */
#include "s3/credentials.h"

#include <errno.h>
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>
#include <time.h>

#include "base/clock.h"
#include "base/container_of.h"
#include "base/file.h"
#include "base/json_scan.h"
#include "base/memory.h"
#include "base/percent.h"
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
/* The agents and the instance metadata service run on the same host. */
#define LOCAL_TIMEOUT_SECONDS 2
#define ECS_HOST "169.254.170.2"
#define INSTANCE_ENDPOINT "http://169.254.169.254"
#define INSTANCE_ROLES "/latest/meta-data/iam/security-credentials/"

struct s3_credentials {
  struct s3_credentials_options options;
  struct s3_keys keys;
  char *path;    /* of the credentials file, or of the token for a web identity or an agent */
  char *profile; /* NULL unless the keys come from the credentials file */

  /* Temporary keys. `fetch` starts a renewal, and is NULL for other keys. */
  void (*fetch)(struct s3_credentials *credentials);
  char *context; /* the beginning of a message about a failure */
  char *endpoint, *role, *session_name;
  char *token;                     /* for the agent or the instance metadata service; may be NULL */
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
  struct buffer bytes = {0};
  int problem = file_read(path, MAX_FILE_BYTES, &bytes);
  char *text = problem ? NULL : memory_copy_slice(text_trim(buffer_slice(&bytes)));
  buffer_release(&bytes);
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
  credentials->failure = memory_format("%s: %s", credentials->context, reason);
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

/* Takes ownership of `keys` and `expiration`. Returns NULL, or the reason for which they are
 * unusable. */
static char *adopt_temporary_keys(struct s3_credentials *credentials, struct s3_keys keys,
                                  char *expiration) {
  int64_t lifetime_us = microseconds_until(expiration), now_us = clock_monotonic_us();
  free(expiration);
  if (lifetime_us < RETRY_DELAY_US) {
    release_keys(&keys);
    return memory_copy_text("the response has no expiration time in the future");
  }
  if (!adopt_keys(credentials, keys)) return memory_copy_text("the response has no keys");
  credentials->renew_at_us = now_us + lifetime_us / 2;
  /* The margin is for a request that is on its way, and for differences between the clocks. */
  credentials->expires_us = now_us + lifetime_us / 10 * 9;
  return NULL;
}

/* Takes ownership of `reason`, which is NULL after a success. */
static void end_renewal(struct s3_credentials *credentials, char *reason) {
  if (reason) retry_later(credentials, reason);
  s3_exchange_release(&credentials->exchange);
  credentials->options.on_fetched(credentials->options.owner);
}

/* Returns the owner of an exchange that has succeeded. Otherwise ends the renewal, and returns
 * NULL. */
static struct s3_credentials *check_response(struct s3_exchange *exchange) {
  struct s3_credentials *credentials = container_of(exchange, struct s3_credentials, exchange);
  if (!exchange->failure && exchange->status == 200) return credentials;
  char *code = s3_xml_find(buffer_slice(&exchange->response), "/ErrorResponse/Error/Code");
  end_renewal(credentials, s3_exchange_describe(exchange, code));
  free(code);
  return NULL;
}

/* ------------------------------------------------------------------ web identity */

static void on_assumed_role(struct s3_exchange *exchange) {
  struct s3_credentials *credentials = check_response(exchange);
  if (!credentials) return;
  struct slice body = buffer_slice(&exchange->response);
  struct s3_keys keys = {.id = s3_xml_find(body, STS_CREDENTIALS "AccessKeyId"),
                         .secret = s3_xml_find(body, STS_CREDENTIALS "SecretAccessKey"),
                         .session_token = s3_xml_find(body, STS_CREDENTIALS "SessionToken")};
  char *expiration = s3_xml_find(body, STS_CREDENTIALS "Expiration");
  end_renewal(credentials, adopt_temporary_keys(credentials, keys, expiration));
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
  percent_append(&form, credentials->role, "");
  buffer_append_text(&form, "&RoleSessionName=");
  percent_append(&form, credentials->session_name, "");
  buffer_append_text(&form, "&WebIdentityToken=");
  percent_append(&form, token, "");
  buffer_append_u8(&form, '\0');
  struct s3_exchange *exchange = &credentials->exchange;
  s3_exchange_init(exchange, credentials->endpoint, MAX_RESPONSE_BYTES);
  curl_easy_setopt(exchange->curl, CURLOPT_COPYPOSTFIELDS, (char *)form.data);
  s3_exchange_start(exchange, credentials->options.http, credentials->options.timeout_ms,
                    on_assumed_role);
  buffer_release(&form);
  free(token);
}

/* ------------------------------------------------------------------ containers and instances */

static char *copy_member(struct json_object *object, const char *name) {
  return copy_or_null(json_object_get_string(json_object_object_get(object, name)));
}

static void on_json_keys(struct s3_exchange *exchange) {
  struct s3_credentials *credentials = check_response(exchange);
  if (!credentials) return;
  struct json_object *object;
  json_scan_parse(buffer_slice(&exchange->response), JSON_SCAN_MAX_DEPTH, &object, NULL);
  struct s3_keys keys = {.id = copy_member(object, "AccessKeyId"),
                         .secret = copy_member(object, "SecretAccessKey"),
                         .session_token = copy_member(object, "Token")};
  char *expiration = copy_member(object, "Expiration");
  json_object_put(object);
  end_renewal(credentials, adopt_temporary_keys(credentials, keys, expiration));
}

static int64_t local_timeout_ms(const struct s3_credentials *credentials) {
  const char *text = s3_environment("AWS_METADATA_SERVICE_TIMEOUT");
  long seconds = text ? strtol(text, NULL, 10) : 0;
  return MIN(credentials->options.timeout_ms,
             (seconds > 0 ? MIN(seconds, INT32_MAX) : LOCAL_TIMEOUT_SECONDS) * INT64_C(1000));
}

/* Requests `path` below the endpoint, with the header `name` unless `value` is NULL. A proxy would
 * see the keys, or return those of its own host. */
static void request_locally(struct s3_credentials *credentials, const char *method,
                            const char *path, const char *name, const char *value,
                            void (*on_done)(struct s3_exchange *exchange)) {
  if (value && strpbrk(value, "\r\n")) {
    end_renewal(credentials, memory_copy_text("the token contains a line break"));
    return;
  }
  struct s3_exchange *exchange = &credentials->exchange;
  char *url = memory_format("%s%s", credentials->endpoint, path);
  s3_exchange_release(exchange); /* of the previous step */
  s3_exchange_init(exchange, url, MAX_RESPONSE_BYTES);
  free(url);
  curl_easy_setopt(exchange->curl, CURLOPT_PROXY, "");
  curl_easy_setopt(exchange->curl, CURLOPT_CUSTOMREQUEST, method);
  if (strcmp(method, "PUT") == 0) s3_exchange_add_header(exchange, "Content-Length", "0");
  if (value) s3_exchange_add_header(exchange, name, value);
  s3_exchange_start(exchange, credentials->options.http, local_timeout_ms(credentials), on_done);
}

/* The file is read each time, because Kubernetes replaces the token. */
static void fetch_from_agent(struct s3_credentials *credentials) {
  char *error = NULL;
  if (credentials->path) {
    free(credentials->token);
    credentials->token = read_file(credentials->path, &error);
  }
  if (error) {
    retry_later(credentials, error);
  } else {
    request_locally(credentials, "GET", "", "Authorization", credentials->token, on_json_keys);
  }
}

static void on_instance_role(struct s3_exchange *exchange) {
  struct s3_credentials *credentials = check_response(exchange);
  if (!credentials) return;
  struct slice role = text_trim(buffer_slice(&exchange->response));
  char *path = memory_format(INSTANCE_ROLES "%.*s", SLICE_PRINT(role));
  request_locally(credentials, "GET", path, "X-aws-ec2-metadata-token", credentials->token,
                  on_json_keys);
  free(path);
}

static void on_instance_token(struct s3_exchange *exchange) {
  struct s3_credentials *credentials = check_response(exchange);
  if (!credentials) return;
  free(credentials->token);
  credentials->token = memory_copy_slice(text_trim(buffer_slice(&exchange->response)));
  request_locally(credentials, "GET", INSTANCE_ROLES, "X-aws-ec2-metadata-token",
                  credentials->token, on_instance_role);
}

/* IMDSv2 takes three requests: for a token, for the name of the role, and for its keys. See
 * "Retrieve security credentials from instance metadata" in the Amazon EC2 User Guide. */
static void fetch_from_instance(struct s3_credentials *credentials) {
  request_locally(credentials, "PUT", "/latest/api/token", "X-aws-ec2-metadata-token-ttl-seconds",
                  "60", on_instance_token);
}

/* ------------------------------------------------------------------ choosing the source */

static char *use_environment(struct s3_credentials *credentials) {
  struct s3_keys keys = {.id = copy_or_null(s3_environment("AWS_ACCESS_KEY_ID")),
                         .secret = copy_or_null(s3_environment("AWS_SECRET_ACCESS_KEY")),
                         .session_token = copy_or_null(s3_environment("AWS_SESSION_TOKEN"))};
  if (adopt_keys(credentials, keys)) return NULL;
  return memory_copy_text(
      "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set, without line breaks");
}

static char *use_web_identity(struct s3_credentials *credentials, const char *path) {
  const char *session_name = s3_environment("AWS_ROLE_SESSION_NAME");
  credentials->fetch = assume_role;
  credentials->path = memory_copy_text(path);
  credentials->session_name = memory_copy_text(session_name ? session_name : "pgcursus");
  credentials->role = copy_or_null(s3_environment("AWS_ROLE_ARN"));
  if (!credentials->role) return memory_copy_text("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
  credentials->context = memory_format("could not assume role %s", credentials->role);
  char *error = NULL;
  credentials->endpoint =
      s3_service_endpoint("sts", "AWS_ENDPOINT_URL_STS", credentials->options.region, &error);
  if (!error) free(read_file(path, &error));
  return error;
}

/* Messages omit the URL, whose path is a secret on ECS. */
static char *use_agent(struct s3_credentials *credentials, const char *relative, const char *full) {
  static const char *const agents[] = {ECS_HOST, "169.254.170.23", "[fd00:ec2::23]", NULL};
  const char *variable =
      relative ? "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI" : "AWS_CONTAINER_CREDENTIALS_FULL_URI";
  credentials->fetch = fetch_from_agent;
  credentials->context = memory_format("could not get credentials from %s", variable);
  credentials->endpoint =
      relative ? memory_format("http://" ECS_HOST "%s", relative) : memory_copy_text(full);
  credentials->path = copy_or_null(s3_environment("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"));
  credentials->token = copy_or_null(s3_environment("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
  if (s3_is_protected_url(credentials->endpoint, agents)) return NULL;
  return memory_format(
      "invalid value for %s: expected %s", variable,
      relative ? "a path"
               : "https://, or http:// with a loopback address or that of the ECS or EKS agent");
}

/* This is the last source, so a failure also explains why the others were not used. */
static char *use_instance(struct s3_credentials *credentials, const char *file_problem) {
  static const char variable[] = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
  const char *disabled = s3_environment("AWS_EC2_METADATA_DISABLED");
  bool is_disabled = disabled && strcasecmp(disabled, "true") == 0;
  char *message = memory_format(
      "no credentials: AWS_ACCESS_KEY_ID, AWS_WEB_IDENTITY_TOKEN_FILE and "
      "AWS_CONTAINER_CREDENTIALS_* are not set; %s; the EC2 instance metadata service %s",
      file_problem, is_disabled ? "is disabled" : "failed");
  if (is_disabled) return message;
  char *error = NULL;
  credentials->fetch = fetch_from_instance;
  credentials->context = message;
  credentials->endpoint = s3_environment(variable) ? s3_endpoint_from(variable, &error)
                                                   : memory_copy_text(INSTANCE_ENDPOINT);
  return error;
}

/* A profile that is named must exist. Without the default one, the platform provides the keys. */
static char *use_file_or_platform(struct s3_credentials *credentials) {
  const char *path = s3_environment("AWS_SHARED_CREDENTIALS_FILE");
  const char *profile = s3_environment("AWS_PROFILE"), *home = s3_environment("HOME");
  credentials->path =
      path ? memory_copy_text(path) : memory_format("%s/.aws/credentials", home ? home : "");
  credentials->profile = memory_copy_text(profile ? profile : "default");
  char *problem = load_profile(credentials);
  if (!problem || profile) return problem;
  free(credentials->path);
  free(credentials->profile);
  credentials->path = credentials->profile = NULL;
  const char *relative = s3_environment("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  const char *full = s3_environment("AWS_CONTAINER_CREDENTIALS_FULL_URI");
  char *error = relative || full ? use_agent(credentials, relative, full)
                                 : use_instance(credentials, problem);
  free(problem);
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
    *error =
        token_path ? use_web_identity(credentials, token_path) : use_file_or_platform(credentials);
  }
  if (!*error) return credentials;
  s3_credentials_close(credentials);
  return NULL;
}

const struct s3_keys *s3_credentials_get(struct s3_credentials *credentials, const char **failure) {
  *failure = NULL;
  if (credentials->profile) {
    /* Reading the small file costs little more than checking its modification time. */
    char *reason = load_profile(credentials);
    if (reason) report_failure(reason);
    free(reason);
  }
  if (!credentials->fetch) return &credentials->keys;
  int64_t now_us = clock_monotonic_us();
  if (!credentials->exchange.curl && now_us >= credentials->renew_at_us) {
    credentials->fetch(credentials);
  }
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
  free(credentials->context);
  free(credentials->endpoint);
  free(credentials->token);
  free(credentials->role);
  free(credentials->session_name);
  free(credentials->failure);
  free(credentials);
}
