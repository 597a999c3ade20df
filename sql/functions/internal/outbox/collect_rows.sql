-- collect_rows: the first trigger function of outbox(): converts the changed row, or all rows before TRUNCATE, to text.
--
-- Arguments: the trigger arguments that outbox() sets.
-- Returns:   NULL. It leaves a two-dimensional text array for publish_rows() in a setting. Each change has six
--            elements: old version, old key, new version, new key, payload, headers. A version identifies a tuple as
--            table/filenode/ctid/xmin. Keys and payloads have the form that column_bytes() takes; headers are JSON.
-- Errors:    serialization_failure if the outbox or the primary key is newer than the transaction's snapshot. For
--            TRUNCATE: insufficient_privilege or feature_not_supported if the transaction cannot read every row.
-- Tables:    the source (read, for TRUNCATE).
--
-- Conversion to JSON calls the casts of the columns' types, which can be any user's code. This part therefore runs with
-- the rights of the role that writes the rows. That role may have no rights in the schema, so this function calls
-- nothing in it.
CREATE OR REPLACE FUNCTION pgcursus_internal.collect_rows()
RETURNS trigger
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
-- One value must always give the same bytes, as in bytes_of().
SET TimeZone = 'UTC'
SET DateStyle = 'ISO, MDY'
SET IntervalStyle = postgres
SET extra_float_digits = 1
SET bytea_output = hex
SET lc_monetary = 'C'
SET client_min_messages = warning SET debug_print_plan = off  -- the role may not be allowed to read the rows
AS $$
#print_strict_params off
DECLARE
  _roles   CONSTANT pg_catalog.text[] := TG_ARGV[2]::text[];
  _outbox  pg_catalog.record;
  _column  pg_catalog.record;
  -- Expressions in which %1$s stands for the row.
  _sql     pg_catalog.text;
  _keys    pg_catalog.text[];
  _key     pg_catalog.text;
  _payload pg_catalog.text;
  _headers pg_catalog.text;
  _table   pg_catalog.regclass;
  _part    pg_catalog.text[];
  _changes pg_catalog.text[];
BEGIN
  SELECT r.oid AS row_trigger, r.tgparentid <> 0 AS is_partition,
         current_setting('transaction_isolation') <> 'read committed' AND pg_get_triggerdef(t.oid) IS NULL AS is_stale,
         EXISTS (SELECT
                   FROM pg_trigger o
                  WHERE (o.tgrelid, o.tgtype, o.tgargs) = (t.tgrelid, t.tgtype, t.tgargs) AND o.tgname > t.tgname
                    AND o.tgenabled IN ('A', CASE current_setting('session_replication_role')
                                             WHEN 'replica' THEN 'R' ELSE 'O' END::"char")) AS has_publisher
    INTO _outbox
    FROM pg_trigger t
    LEFT JOIN pg_trigger r ON (r.tgrelid, r.tgargs) = (TG_RELID, t.tgargs) AND r.tgtype & 1 = 1
   WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME
   LIMIT 1;
  IF NOT FOUND OR _outbox.is_stale THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Run the transaction again.',
      MESSAGE = format('the outbox of table %s was created after the snapshot of this transaction', TG_RELID::regclass);
  ELSIF NOT _outbox.has_publisher THEN
    RETURN NULL;  -- the rows would stay in the setting, visible to a role that may not be allowed to read the table
  END IF;

  FOR _column IN
    SELECT c.role, c.is_stale,
           -- The current name, which a query of pg_attribute would not give above READ COMMITTED.
           CASE WHEN NOT c.is_stale
                THEN (pg_identify_object_as_address('pg_class'::regclass, TG_RELID, c.attnum)).object_names[3] END AS name,
           -- A domain has the output function of its base type.
           (SELECT CASE WHEN y.typoutput = 'byteaout'::regproc THEN 'b'
                        WHEN y.typoutput IN ('json_out'::regproc, 'jsonb_out'::regproc) THEN 'j' ELSE 't' END
              FROM pg_attribute a
              JOIN pg_type y ON y.oid = a.atttypid
             WHERE a.attrelid = TG_RELID AND a.attnum = c.attnum) AS kind
      FROM (SELECT r.role, t.tgattr[0] AS attnum, 0 AS priority, false AS is_stale
              FROM unnest(_roles) AS r (role)
              JOIN pg_trigger t ON t.tgrelid = TG_RELID
               AND t.tgargs = decode(TG_ARGV[0] || E'\\000' || r.role || E'\\000', 'escape')
             UNION ALL
            SELECT 'key', i.indkey[n], n, pg_index_has_property(i.indexrelid, 'index_scan') IS NULL
              FROM pg_index i, generate_series(0, i.indnkeyatts - 1) n
             WHERE 'key' <> ALL (_roles) AND i.indrelid = TG_RELID AND i.indisprimary
               -- A primary key that only this partition has does not identify a row of the whole table.
               AND (NOT _outbox.is_partition OR EXISTS (SELECT FROM pg_inherits h WHERE h.inhrelid = i.indexrelid))) c
     ORDER BY c.priority
  LOOP
    IF _column.is_stale THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Run the transaction again.',
        MESSAGE = format('the primary key of table %s was changed after the snapshot of this transaction', TG_RELID::regclass);
    END IF;
    _sql := 'to_json((%1$s).' || replace(quote_ident(_column.name), '%', '%%') || ')';
    IF _column.role = 'key' THEN
      _keys := _keys || _sql;
      _key := CASE WHEN cardinality(_keys) = 1 THEN format('%L || %s::text', _column.kind, _sql)
                   ELSE format('''j'' || json_build_array(%s)::text', array_to_string(_keys, ', ')) END;
    ELSIF _column.role = 'payload' THEN
      _payload := format('%L || %s::text', _column.kind, _sql);
    ELSE
      _headers := _sql || '::text';
    END IF;
  END LOOP;

  IF _outbox.row_trigger IS NULL THEN
    NULL;  -- a detached partition keeps its TRUNCATE triggers
  ELSIF (_key IS NULL AND ('key' = ANY (_roles) OR TG_OP IN ('DELETE', 'TRUNCATE')))
        OR (_payload IS NULL AND 'payload' = ANY (_roles)) THEN
    RAISE WARNING USING HINT = 'Call pgcursus.outbox() or pgcursus.drop_outbox() for the table.',
      MESSAGE = format('%s on table %s is not published to topic "%s" because the key or payload column was dropped',
                       TG_OP, TG_RELID::regclass, TG_ARGV[0]);
  ELSIF TG_OP <> 'TRUNCATE' THEN
    _sql := coalesce(_payload, '''r'' || to_json(%1$s)::text');
    EXECUTE format('SELECT ARRAY[%s, %s, %s, %s]::text[]',
                   coalesce(CASE WHEN TG_OP <> 'INSERT' THEN format(_key, '$1') END, 'NULL'),
                   coalesce(CASE WHEN TG_OP <> 'DELETE' THEN format(_key, '$2') END, 'NULL'),
                   coalesce(CASE WHEN TG_OP <> 'DELETE' THEN format(_sql, '$2') END, 'NULL'),
                   coalesce(format(_headers, CASE TG_OP WHEN 'DELETE' THEN '$1' ELSE '$2' END), 'NULL'))
       INTO _part USING OLD, NEW;
    _changes := ARRAY[ARRAY[
      CASE WHEN TG_OP <> 'INSERT' THEN format('%s/%s/%s/%s', TG_RELID, pg_relation_filenode(TG_RELID), OLD.ctid, OLD.xmin) END, _part[1],
      CASE WHEN TG_OP <> 'DELETE' THEN format('%s/%s/%s/%s', TG_RELID, pg_relation_filenode(TG_RELID), NEW.ctid, NEW.xmin) END, _part[2],
      _part[3], _part[4]]];
  ELSIF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    RAISE EXCEPTION USING ERRCODE = 'feature_not_supported', HINT = 'Use READ COMMITTED, or DELETE.',
      MESSAGE = format('cannot truncate table %s at isolation level %s because it has an outbox', TG_RELID::regclass,
                       upper(current_setting('transaction_isolation') COLLATE "C")),
      DETAIL = 'TRUNCATE would also remove rows that the snapshot does not show, and they would get no tombstones.';
  ELSE
    -- The table itself, and partitions that were added after outbox() and so have no TRUNCATE triggers.
    FOR _table IN
      SELECT TG_RELID
       UNION
      SELECT p.relid
        FROM pg_partition_tree(TG_RELID) p
       WHERE p.isleaf AND NOT EXISTS (SELECT FROM pg_trigger t WHERE t.tgrelid = p.relid AND t.tgname = TG_NAME)
    LOOP
      IF NOT has_table_privilege(_table, 'SELECT') OR row_security_active(_table) THEN
        RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', HINT = 'Truncate it as its owner, or use DELETE.',
          MESSAGE = format('cannot truncate table %s because it has an outbox and role %s cannot read all its rows',
                           _table, current_user);
      END IF;
      EXECUTE format('SELECT array_agg(ARRAY[format(''%%s/%%s/%%s/%%s'', $1, pg_relation_filenode($1), r.ctid, r.xmin), %s,'
                     ' NULL, NULL, NULL, %s]) FROM ONLY %s r',
                     format(_key, 'r.*'), coalesce(format(_headers, 'r.*'), 'NULL'), _table)
         INTO _part USING _table::oid;
      _changes := _changes || _part;
    END LOOP;
  END IF;
  -- The setting's name includes the trigger depth, so a statement that another trigger runs before publish_rows()
  -- cannot overwrite it.
  PERFORM set_config(format('pgcursus.rows_%s_%s', pg_trigger_depth(), md5(TG_ARGV[0])), coalesce(_changes::text, '{}'), true);
  RETURN NULL;
END
$$;
