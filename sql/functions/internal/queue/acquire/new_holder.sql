-- new_holder: returns the secret that identifies one delivery to an SQL worker, as part of its receipts.
CREATE OR REPLACE FUNCTION pgcursus_internal.new_holder()
RETURNS text
LANGUAGE sql VOLATILE
AS $$
  SELECT encode(uuid_send(gen_random_uuid()), 'hex')
$$;
