/* See when.h. */
#include "when.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* Parses "10m" or "2 hours ago". */
static bool parse_ago(const char *text, int64_t now_ms, int64_t *time_ms) {
  static const struct {
    const char *words; /* each surrounded by spaces */
    int64_t seconds;
  } units[] = {
      {" s sec second seconds ", 1}, {" m min minute minutes ", 60}, {" h hour hours ", 3600},
      {" d day days ", 86400},       {" w week weeks ", 7 * 86400},
  };
  char *rest;
  if (!isdigit((unsigned char)*text)) return false;
  long long number = strtoll(text, &rest, 10);
  while (*rest == ' ') rest++;
  char word[16] = " ";
  size_t length = strspn(rest, "abcdefghijklmnopqrstuvwxyz");
  if (length == 0 || length > sizeof word - 3 || number > 1000000) return false;
  memcpy(word + 1, rest, length);
  word[length + 1] = ' ';
  rest += length;
  if (*rest && strcmp(rest, " ago") != 0) return false;
  for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
    if (!strstr(units[i].words, word)) continue;
    *time_ms = now_ms - number * units[i].seconds * 1000;
    return true;
  }
  return false;
}

/* Applies the time zone suffix: none (local time), Z, or +HH:MM. */
static bool finish_time(struct tm *parts, const char *rest, int64_t *time_ms) {
  int64_t seconds;
  while (*rest == ' ') rest++;
  if (!*rest) {
    parts->tm_isdst = -1;
    seconds = mktime(parts);
  } else {
    struct tm zone = {0};
    const char *end = strptime(rest, "%z", &zone);
    if (!end || *end) return false;
    seconds = timegm(parts) - zone.tm_gmtoff;
  }
  *time_ms = seconds * 1000;
  return true;
}

/* The number of digits distinguishes seconds from milliseconds, from the year 2001 to 2286. */
static bool parse_unix(const char *text, int64_t *time_ms) {
  size_t length = strspn(text, "0123456789");
  if (text[length] || (length != 10 && length != 13)) return false;
  *time_ms = strtoll(text, NULL, 10) * (length == 10 ? 1000 : 1);
  return true;
}

bool when_parse(const char *text, int64_t now_ms, int64_t *time_ms) {
  static const char *const forms[] = {
      "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M",
      "%Y-%m-%d",          "%H:%M:%S",          "%H:%M",
  };
  time_t now = now_ms / 1000;
  for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
    struct tm parts;
    if (!localtime_r(&now, &parts)) return false;
    parts.tm_hour = parts.tm_min = parts.tm_sec = 0;
    const char *rest = strptime(text, forms[i], &parts);
    if (rest && finish_time(&parts, rest, time_ms)) return true;
  }
  return parse_unix(text, time_ms) || parse_ago(text, now_ms, time_ms);
}
