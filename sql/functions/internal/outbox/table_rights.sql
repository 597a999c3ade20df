-- The rights with which a table's outbox publishes.
--
-- Problem
--   Any role that may write to a table causes records in its topic, so the writer's own rights cannot decide. PostgreSQL also
--   does not record who has created a trigger. And if the topic or the right disappears, every write to the table fails.
--
-- Design
--   An outbox publishes with the rights of the table's owner (outbox_topic()). outbox() marks its triggers with a comment, which
--   only the owner can set. Without that comment, every role that could have created the triggers must be allowed too
--   (outbox_roles()).
--
--   A change to topics or ACLs calls working_outboxes() before it, and check_outboxes_work() after it.
--
-- Invariants
--   * prepare_outbox() locks the topic's row, so a concurrent deletion of the topic sees the new outbox.

-- prepare_outbox: authorizes a call of outbox(), and returns the statements that create its triggers.
--
-- Arguments: _ticket; the others as in outbox().
-- Errors:    insufficient_privilege unless the caller owns the table; as outbox_settings(), outbox_topic() and outbox_creation().
-- Tables:    topic_definitions (locked).
--
-- The topic cannot be deleted until the transaction ends. From then on, delete_topic() sees the outbox.
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_outbox(
  _ticket text, _source regclass, _topic text, _key text, _payload text, _headers text, _events text[], _columns text[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _settings  pg_catalog.jsonb;
  _is_always boolean;
BEGIN
  PERFORM verified_caller(_ticket);
  _settings := outbox_settings(_source, _key, _payload, _headers, _events, _columns);
  IF NOT owns_table(_ticket, _source) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = format('must be owner of table %s', _source);
  END IF;
  PERFORM FROM topic_definitions t WHERE t.name = _topic FOR KEY SHARE;
  PERFORM outbox_topic(_source, _topic, _is_approved => true);
  -- A subscription fires only the triggers that are enabled ALWAYS.
  _is_always := EXISTS (SELECT FROM outbox_triggers(_source) t WHERE t.topic = _topic AND t.enabled = 'A')
                OR EXISTS (SELECT FROM table_and_partitions(_source) p JOIN pg_subscription_rel r ON r.srrelid = p.relid);
  RETURN outbox_creation(_source, _topic, _settings, _is_approved => true, _enabled => CASE WHEN _is_always THEN 'A' ELSE 'O' END::"char");
END
$$;

-- prepare_outbox_removal: records a call of drop_outbox(), and returns the statements that drop the triggers.
--
-- Errors:    as audit_outbox().
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_outbox_removal(_ticket text, _source regclass, _topic text)
RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM audit_outbox(_ticket, _source, _topic, _is_removal => true);
  RETURN outbox_removal(_source, _topic);
END
$$;

-- outbox_topic: the topic to which a table's rows are published.
--
-- Arguments: _source  the table; _topic; _is_approved  the owner is creating the outbox.
-- Returns:   the topic's definition.
-- Errors:    insufficient_privilege if the table's owner may not publish; as publishable_topic() for outbox_roles().
-- Tables:    topic_definitions (read).
--
-- A partition can have another owner than its table. The owner of the table for which outbox() was called counts.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_topic(_source regclass, _topic text, _is_approved boolean DEFAULT false)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _owner name;
  _open  topic_definitions;
BEGIN
  IF pg_partition_root(_source) <> _source THEN
    _source := coalesce(outbox_source(_source, _topic), _source);
  END IF;
  SELECT pg_get_userbyid(c.relowner) INTO _owner FROM pg_class c WHERE c.oid = _source;
  IF NOT has_function_privilege(_owner, 'pgcursus_internal.publish_rows()'::regprocedure, 'EXECUTE') THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('role %s, which owns table %s, may not publish', _owner, _source),
      HINT = format('Grant role %s to the owner.', writer_role());
  END IF;
  _open := open_topic(_topic, NULL);
  IF _open.name IS NOT NULL THEN
    RETURN _open;
  END IF;
  RETURN publishable_topic(caller_with_roles(CASE WHEN _is_approved THEN ARRAY[_owner] ELSE outbox_roles(_source, _topic) END),
                           _topic, NULL);
END
$$;

-- outbox_approval: returns the comment by which a table's owner approves the triggers of an outbox; see outbox_roles().
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_approval(_topic text)
RETURNS text
LANGUAGE sql IMMUTABLE
RETURN 'Publishes to topic "' || _topic || '" with the rights of the table''s owner.';

-- audit_outbox: records that the outboxes of a table have just been created or are about to be removed.
--
-- Arguments: _ticket; _source  the table; _topic  NULL: every topic; _is_removal.
-- Errors:    undefined_object if the topic has no outbox on the table, and does not exist.
-- Tables:    audit_events (written), topic_definitions (read).
--
-- outbox() and drop_outbox() run as their caller, so writers can call this function too. It therefore records only
-- outboxes that exist, on a table that the caller owns.
CREATE OR REPLACE FUNCTION pgcursus_internal.audit_outbox(_ticket text, _source regclass, _topic text, _is_removal boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT owns_table(_ticket, _source) THEN
    RETURN;
  END IF;
  PERFORM audit(CASE WHEN _is_removal THEN 'remove_outbox' ELSE 'create_outbox' END, 'table', _source::text,
                jsonb_build_object('topic', o.topic))
     FROM (SELECT DISTINCT t.topic FROM outbox_triggers(_source) t) o
    WHERE o.topic = coalesce(_topic, o.topic);
  IF NOT FOUND AND _topic IS NOT NULL AND NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', MESSAGE = format('topic "%s" does not exist', _topic);
  END IF;
END
$$;

-- working_outboxes: the outboxes that outbox_may_publish() accepts.
--
-- Arguments: none.
-- Returns:   the oid of one trigger of each outbox, for check_outboxes_work().
-- Errors:    none.
-- Tables:    as outbox_may_publish().
CREATE OR REPLACE FUNCTION pgcursus_internal.working_outboxes()
RETURNS oid[]
LANGUAGE sql STABLE
AS $$
  SELECT ARRAY(SELECT (SELECT min(t.trigger_id) FROM outbox_triggers(o.source) t WHERE t.topic = o.topic)
                 FROM table_outboxes() o
                WHERE outbox_may_publish(o.source, o.topic))
$$;

-- outbox_may_publish: tells whether an outbox's topic exists, and outbox_roles() may write to it.
--
-- Tables:    topic_definitions, acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_may_publish(_source regclass, _topic text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (
    SELECT
      FROM pg_class c, topic_definitions t
     WHERE c.oid = _source AND t.name = _topic AND has_function_privilege(c.relowner, 'pgcursus_internal.publish_rows()', 'EXECUTE')
       AND find_denial(caller_with_roles(outbox_roles(_source, _topic)), 'produce', 'topic', _topic, t) IS NULL);
END
$$;

-- check_outboxes_work: rejects a change to topics or ACLs after which writes to a table with an outbox would fail.
--
-- Arguments: _before  the result of working_outboxes() before the change.
-- Returns:   nothing.
-- Errors:    PC001 topic_in_use {topic, reason}. The reason names the tables.
-- Tables:    as working_outboxes().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_outboxes_work(_before oid[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _after  CONSTANT oid[] := working_outboxes();
  _broken record;
BEGIN
  SELECT split_part(encode(g.tgargs, 'escape'), E'\\000', 1) AS topic,
         string_agg(g.tgrelid::regclass::text, ', ' ORDER BY g.tgrelid) AS tables,
         string_agg(DISTINCT 'role:' || pg_get_userbyid(c.relowner), ', ') AS owners
    INTO _broken
    FROM pg_trigger g
    JOIN pg_class c ON c.oid = g.tgrelid
   WHERE g.oid = ANY (_before) AND g.oid <> ALL (_after)
   GROUP BY 1
   ORDER BY 1
   LIMIT 1;
  IF FOUND THEN
    PERFORM raise_error('topic_in_use', jsonb_build_object('topic', _broken.topic, 'reason', format(
      'writes to table %s would fail because its outbox publishes to topic %s; %scall pgcursus.drop_outbox() first',
      _broken.tables, _broken.topic,
      CASE WHEN EXISTS (SELECT FROM topic_definitions t WHERE t.name = _broken.topic)
           THEN format('allow %s to write, or ', _broken.owners) END)));
  END IF;
END
$$;

-- outbox_roles (private): returns the roles that must be allowed to write to the topic of a table's outbox.
-- Returns:   the table's owner. Unless the owner has approved the outbox, also every role that could have created it.
-- The privilege TRIGGER suffices to create a trigger, and PostgreSQL does not record who did. Only the owner can set the
-- comment of a trigger, which outbox() does.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_roles(_source regclass, _topic text)
RETURNS name[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _owner name;
BEGIN
  SELECT pg_get_userbyid(c.relowner) INTO _owner FROM pg_class c WHERE c.oid = _source;
  IF EXISTS (SELECT
               FROM pg_trigger g
               JOIN pg_description d ON (d.objoid, d.classoid, d.objsubid) = (g.oid, 'pg_trigger'::regclass::oid, 0)
              WHERE g.tgrelid = _source AND d.description = outbox_approval(_topic)) THEN
    RETURN ARRAY[_owner];
  END IF;
  RETURN _owner || ARRAY(SELECT r.rolname
                           FROM pg_roles r
                          WHERE r.rolname <> _owner AND NOT r.rolsuper AND has_table_privilege(r.oid, _source, 'TRIGGER')
                            AND has_function_privilege(r.oid, 'publish_rows()', 'EXECUTE'));
END
$$;

-- writer_role (private): the name of this installation's role for writers, which differs in a copy of the database.
CREATE OR REPLACE FUNCTION pgcursus_internal.writer_role()
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(min(a.grantee::regrole::text) FILTER (WHERE pg_get_userbyid(a.grantee) ~ '^pgcursus(_.+)?_writer$'), min(p.proowner::regrole::text))
    FROM pg_proc p, aclexplode(p.proacl) a
   WHERE p.oid = 'pgcursus_internal.publish_rows()'::regprocedure
$$;
