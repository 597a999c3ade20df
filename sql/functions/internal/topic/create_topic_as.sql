-- create_topic_as: implements create_topic() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.create_topic_as(
  _ticket text, topic text, partitions int, settings jsonb, if_not_exists boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _detail pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.create_topic');
  PERFORM force_synchronous_commit();
  IF if_not_exists AND EXISTS (SELECT FROM topic_definitions t WHERE t.name = create_topic_as.topic) THEN
    RETURN false;
  END IF;
  PERFORM save_topic(topic, 'create', with_partitions(settings, partitions));
  RETURN true;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  IF (SQLERRM = 'topic_exists' AND if_not_exists) IS NOT TRUE THEN
    PERFORM fail_topic_change('create', topic, SQLERRM, _detail::jsonb);
  END IF;
  RETURN false;
END
$$;
