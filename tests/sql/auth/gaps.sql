-- The known gaps of docs/operations/threat-model.md that concern SQL roles. Remove a row there if its test fails.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE ROLE test_app IN ROLE pgcursus_reader, pgcursus_writer;
SELECT pgcursus.create_topic('closed', 1), add_acl_entry('topic', 'closed', 'User:alice', 'all') \g /dev/null

CREATE TABLE public.payments (id int PRIMARY KEY);
CREATE TRIGGER a AFTER INSERT ON public.payments FOR EACH ROW EXECUTE FUNCTION collect_rows('closed', '{insert}', '{}');
CREATE TRIGGER b AFTER INSERT ON public.payments FOR EACH ROW EXECUTE FUNCTION publish_rows('closed', '{insert}', '{}');
SELECT lives_ok('INSERT INTO public.payments VALUES (1)', 'unapproved_triggers_work_if_only_the_owner_may_create_them');

SELECT is(ticket_for(current_user::text, s.salt_secret), caller_ticket(), 'the_secret_suffices_to_make_a_ticket') FROM cluster_settings s;

CREATE FUNCTION public.configure() RETURNS text LANGUAGE sql SECURITY DEFINER RETURN pgcursus.configure_queue('q', 2);
ALTER FUNCTION public.configure OWNER TO test_app;
SELECT public.configure() \g /dev/null
SELECT is((SELECT e.principal FROM audit_events e WHERE e.object_name = 'q'), 'role:' || session_user, 'a_change_is_attributed_to_the_session');

SELECT ok(pg_has_role('pgcursus_owner', 'pg_read_all_stats', 'USAGE'), 'the_owner_reads_the_statistics_of_all_databases');
SELECT * FROM finish();
ROLLBACK;
