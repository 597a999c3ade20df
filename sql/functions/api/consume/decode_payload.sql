-- decode_payload: converts an Avro, Protobuf or JSON Schema value in the schema registry's wire format to jsonb.
--
-- Arguments: payload       a record's payload or key: a zero byte, the schema ID in four bytes, and the data;
--            raise_errors  whether a value that cannot be decoded is an error.
-- Returns:   the value, mapped as the schema registry guide describes; NULL if it is NULL or cannot be decoded.
-- Example:   SELECT pgcursus.decode_payload(payload) ->> 'name' FROM pgcursus.read('ferries', 0);
-- Errors:    only with raise_errors: 22P03 if the value is malformed; 42704 if the schema does not exist or the role
--            may not read it; 54000 if the value exceeds a limit.
-- Tables:    schema_texts, schema_references, subject_versions (read).
--
-- Each call uses a subtransaction, which disables parallel plans for queries that use it.
CREATE OR REPLACE FUNCTION pgcursus.decode_payload(payload bytea, raise_errors boolean DEFAULT false)
RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT COST 10000
AS $$
BEGIN
  RETURN pgcursus_internal.decode_payload_as(pgcursus_internal.caller_ticket(), payload, raise_errors);
END
$$;
