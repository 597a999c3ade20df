-- alter_topic_as: implements alter_topic() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.alter_topic_as(
  _ticket text, topic text, partitions int, settings jsonb, if_exists boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _detail pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.alter_topic');
  PERFORM force_synchronous_commit();
  PERFORM save_topic(topic, 'alter', with_partitions(settings, partitions));
  RETURN true;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  IF (SQLERRM = 'topic_not_found' AND if_exists) IS NOT TRUE THEN
    PERFORM fail_topic_change('alter', topic, SQLERRM, _detail::jsonb);
  END IF;
  RETURN false;
END
$$;
