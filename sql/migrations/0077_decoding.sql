-- The functions of decode_payload() that are removed, or whose arguments change.

DROP FUNCTION IF EXISTS pgcursus_internal.read_protobuf_field, pgcursus_internal.render_protobuf_number;
