/* Recognizes the settings whose values must not be shown, because they may contain a password. */
#include <libpq-fe.h>
#include <string.h>

#include "config/config_private.h"

bool config_is_secret(const char *name) {
  int row = config_setting_find(name);
  if (row < 0) return false;
  return config_settings[row].kind == CONFIG_DATABASE || config_settings[row].kind == CONFIG_USERS;
}

/* libpq takes part of a mistyped password for a host or a port, which its messages quote. */
static bool is_valid_address_option(const PQconninfoOption *option) {
  const char *list = option->val;
  if (list && strcmp(option->keyword, "port") == 0) return !list[strspn(list, "0123456789, ")];
  if (strcmp(option->keyword, "host") != 0) return true;
  for (const char *host = list; host && *host; host += strspn(host, ",")) {
    size_t length = strcspn(host, ",");
    if (*host != '/' && *host != '@' && strcspn(host, "@=") < length) return false;
    host += length;
  }
  return true;
}

/* After an unescaped "/", the rest of a password would become the name of the database. */
static bool has_sign_in_path(const char *conninfo) {
  const char *authority = strstr(conninfo, "://");
  if (authority == NULL || strncmp(conninfo, "postgres", strlen("postgres")) != 0) return false;
  const char *path = authority + 3 + strcspn(authority + 3, "/?");
  return memchr(path, '@', strcspn(path, "?")) != NULL;
}

const char *config_check_connection_string(const char *conninfo) {
  PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
  bool is_valid = options != NULL && !has_sign_in_path(conninfo);
  for (const PQconninfoOption *option = options; is_valid && option->keyword; option++) {
    is_valid = is_valid_address_option(option);
  }
  PQconninfoFree(options);
  return is_valid ? NULL
                  : "not a libpq connection string (\"host=... dbname=...\") or URI "
                    "(\"postgresql://...\", with special characters percent-encoded)";
}
