#include "protocol/crs2/delay.h"

#include <json-c/json.h>
#include <string.h>

#include "base/json_scan.h"
#include "log/record_headers.h"

/* Bounds the memory and time of the JSON parser. */
#define MAX_METADATA_BYTES (64u * 1024u)

void delay_read_metadata(struct log_record *record) {
  static const char quoted[] = "\"" DELIVER_AT_HEADER "\"";
  struct slice text = record->metadata;
  if (text.length == 0 || !memmem(text.data, text.length, quoted, sizeof quoted - 1)) return;
  if (text.length > MAX_METADATA_BYTES) {
    record->deliver_at = DELIVER_AT_INVALID;
    return;
  }
  struct json_object *object, *member;
  json_scan_parse(text, JSON_SCAN_MAX_DEPTH, &object, NULL);
  if (json_object_object_get_ex(object, DELIVER_AT_HEADER, &member)) {
    record_header_to_field(slice_text(DELIVER_AT_HEADER),
                           slice_text(member ? json_object_get_string(member) : ""), record);
  }
  json_object_put(object);
}
