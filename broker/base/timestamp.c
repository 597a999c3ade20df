#include "base/timestamp.h"

#include <stdio.h>
#include <time.h>

char *timestamp_format(char text[static TIMESTAMP_SIZE], int64_t time, enum timestamp_unit unit) {
  int per_second = unit == TIMESTAMP_US ? 1000000 : unit == TIMESTAMP_MS ? 1000 : 1;
  time_t seconds = time / per_second;
  int fraction = (int)(time % per_second);
  if (fraction < 0) {
    seconds--;
    fraction += per_second;
  }
  struct tm parts;
  text[0] = '\0';
  if (!gmtime_r(&seconds, &parts)) return text;
  /* strftime() does not pad the year to four digits. */
  char *at = text + sprintf(text, "%04ld", parts.tm_year + 1900L);
  at += strftime(at, sizeof "-01-02T15:04:05", "-%m-%dT%H:%M:%S", &parts);
  if (unit != TIMESTAMP_SECONDS) at += sprintf(at, ".%0*d", (int)unit, fraction);
  sprintf(at, "Z");
  return text;
}
