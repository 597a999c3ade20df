#include "registry/format/avro/avro.h"

const char *const avro_kind_names[AVRO_KINDS] = {
    [AVRO_NULL] = "null",   [AVRO_BOOLEAN] = "boolean", [AVRO_INT] = "int",
    [AVRO_LONG] = "long",   [AVRO_FLOAT] = "float",     [AVRO_DOUBLE] = "double",
    [AVRO_BYTES] = "bytes", [AVRO_STRING] = "string",   [AVRO_ARRAY] = "array",
    [AVRO_MAP] = "map",     [AVRO_UNION] = "union",     [AVRO_FIXED] = "fixed",
    [AVRO_ENUM] = "enum",   [AVRO_RECORD] = "record",
};

const char *avro_kind_prefix(enum avro_kind kind) {
  return kind == AVRO_RECORD  ? "record "
         : kind == AVRO_ENUM  ? "enum "
         : kind == AVRO_FIXED ? "fixed "
                              : "";
}

const struct schema_language avro_language = {
    .size = sizeof(struct avro_schema),
    .parse = avro_parse,
    .write_normal = avro_write_normal,
    .write_serialized = avro_write_resolved,
    .write_description = avro_write_description,
    .reads = avro_reads,
    .decode = avro_decode,
    .encode = avro_encode,
};
