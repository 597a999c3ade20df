-- offset_regression_fields: builds the fields of the error offset_regression.
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_regression_fields(
  _group text, _topic text, _partition int, _current bigint, _offset bigint)
RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT jsonb_build_object('reason', format(
           'a committed offset cannot move backward: group=%s topic=%s partition=%s current=%s got=%s', _group,
           _topic, _partition, _current, _offset))
$$;
