-- Roles, and the schema with its owner.
--
-- Owns what must exist before any other file can run. Runs first, whenever something is to be applied, as the
-- migrating user: a superuser, or whoever owns the database. What each role may do is in grants.sql and
-- nowhere else.
--
-- Who owns the schema owns everything in it, and the owner's name says what the other roles are called:
--
--   pgcursus_owner            the roles are pgcursus_owner, _broker, _reader and _writer;
--   pgcursus_DATABASE_owner   the same with the database's name, where the others are already somebody else's:
--                             roles belong to the whole cluster, and installations must not open each other;
--   anybody else              who could not create roles. Then there are none but those of pgcursus_DATABASE_broker,
--                             _reader and _writer that an administrator has made.
--
-- An owner that was chosen stays, whoever migrates later. A schema that belongs to somebody who could have roles
-- was restored without its owner, and is handed back. migrate.c knows the same rule (ownership_sql), and sees to it
-- that nothing but pg_catalog is searched.

DO $$
DECLARE
  _database CONSTANT text := 'pgcursus_' || CASE WHEN octet_length(current_database()) <= 40 THEN current_database()
                                                 ELSE md5(current_database()) END;
  _owner  pg_roles;
  _prefix text;  -- NULL: no roles
  _role   text;
BEGIN
  SELECT r.* INTO _owner
    FROM pg_namespace n
    JOIN pg_roles r ON r.oid = n.nspowner
   WHERE n.nspname = 'pgcursus';
  IF _owner.rolname ~ '^pgcursus(_.+)?_owner$' THEN
    _prefix := left(_owner.rolname, -6);
  ELSIF _owner.rolname IS NULL OR _owner.rolsuper OR _owner.rolcreaterole OR EXISTS (
    SELECT FROM pg_roles r
     WHERE r.rolname IN ('pgcursus_owner', _database || '_owner')
       AND pg_has_role(_owner.oid, r.oid, 'MEMBER')) THEN
    -- The first names that are free or one's own.
    SELECT c.prefix INTO _prefix
      FROM unnest(ARRAY['pgcursus', _database]) WITH ORDINALITY AS c (prefix, priority)
     CROSS JOIN LATERAL (
       SELECT count(*) AS present, bool_and(pg_has_role(current_user, r.oid, 'MEMBER')) AS is_member
         FROM pg_roles r
        WHERE r.rolname IN (c.prefix || '_owner', c.prefix || '_broker')) f
     WHERE CASE WHEN f.present > 0 THEN f.is_member
                ELSE (SELECT r.rolsuper OR r.rolcreaterole FROM pg_roles r WHERE r.rolname = current_user) END
     ORDER BY c.priority
     LIMIT 1;
    _owner.rolname := coalesce(_prefix || '_owner', current_user);
  END IF;

  IF _prefix IS NOT NULL THEN
    FOREACH _role IN ARRAY ARRAY['_owner', '_broker', '_reader', '_writer'] LOOP
      _role := _prefix || _role;
      IF NOT EXISTS (SELECT FROM pg_roles r WHERE r.rolname = _role) THEN
        BEGIN
          EXECUTE format('CREATE ROLE %I NOLOGIN', _role);
        EXCEPTION WHEN duplicate_object OR unique_violation THEN
          -- Another session was first: one of this user's, or another installation.
          IF _role ~ '_owner$' AND NOT pg_has_role(current_user, _role, 'MEMBER') THEN
            RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
              MESSAGE = format('role "%s" was created concurrently by another installation', _role);
          END IF;
        END;
      END IF;
    END LOOP;

    -- The installing user acts as owner here and as broker in the daemon. Being a member is not enough:
    -- since PostgreSQL 16 who creates a role is a member that may not use it.
    FOREACH _role IN ARRAY ARRAY[_prefix || '_owner', _prefix || '_broker'] LOOP
      IF NOT pg_has_role(current_user, _role, 'USAGE') OR NOT EXISTS (
        SELECT FROM pg_auth_members m
          JOIN pg_roles g ON g.oid = m.roleid
          JOIN pg_roles u ON u.oid = m.member
         WHERE g.rolname = _role AND u.rolname = current_user) THEN
        BEGIN
          EXECUTE format('GRANT %I TO %I', _role, current_user);
        EXCEPTION WHEN unique_violation THEN
          NULL;
        END;
      END IF;
    END LOOP;
    -- Nodes keep payloads out of PostgreSQL's log, where a superuser lets them.
    IF (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user)
       AND NOT has_parameter_privilege(_prefix || '_broker', 'log_parameter_max_length', 'SET') THEN
      EXECUTE format('GRANT SET ON PARAMETER log_parameter_max_length TO %I', _prefix || '_broker');
    END IF;
  END IF;

  -- Standbys are visible to this privilege only. Without it the replica count stays at 1, so a
  -- topic that asks for more in-sync replicas refuses acks=all: safe, but worth knowing.
  IF NOT pg_has_role(_owner.rolname, 'pg_read_all_stats', 'USAGE') THEN
    BEGIN
      EXECUTE format('GRANT pg_read_all_stats TO %I', _owner.rolname);
    EXCEPTION
      WHEN unique_violation THEN
        NULL;
      WHEN insufficient_privilege THEN
        RAISE NOTICE 'role "%" lacks pg_read_all_stats: standbys are invisible and the in-sync replica count is always 1', _owner.rolname
          USING HINT = format('A superuser may run: GRANT pg_read_all_stats TO %I', _owner.rolname);
    END;
  END IF;

  -- IF NOT EXISTS would ask for CREATE on the database even when there is nothing to create.
  IF to_regnamespace('pgcursus') IS NULL THEN
    EXECUTE format('CREATE SCHEMA pgcursus AUTHORIZATION %I', _owner.rolname);
  ELSIF (SELECT pg_get_userbyid(n.nspowner) <> _owner.rolname
           FROM pg_namespace n WHERE n.nspname = 'pgcursus') THEN
    EXECUTE format('ALTER SCHEMA pgcursus OWNER TO %I', _owner.rolname);
  END IF;
EXCEPTION WHEN insufficient_privilege THEN
  RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
    MESSAGE = format('role "%s" may not install or upgrade pgcursus: %s', current_user, SQLERRM),
    HINT = format('Migrate as a superuser, or as the owner of the database. If the schema already has an owner, a superuser may run: GRANT %I TO %I',
                  coalesce(_owner.rolname, 'pgcursus_owner'), current_user);
END
$$;

-- A dump restored with --no-owner, or into a cluster that lacked the roles, leaves everything
-- to whoever restored it. Hand it back, else no later file could change it.
DO $$
DECLARE
  _owner  CONSTANT oid := (SELECT n.nspowner FROM pg_namespace n WHERE n.nspname = 'pgcursus');
  _object record;
BEGIN
  FOR _object IN
    SELECT format('%s %s', CASE c.relkind WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' WHEN 'S' THEN 'SEQUENCE'
                                          WHEN 'c' THEN 'TYPE' ELSE 'TABLE' END, c.oid::regclass) AS name
      FROM pg_class c
     WHERE c.relnamespace = to_regnamespace('pgcursus')
       AND c.relkind IN ('r', 'p', 'v', 'm', 'S', 'c') AND c.relowner <> _owner
       AND NOT EXISTS (SELECT FROM pg_depend d  -- owned sequences follow their table
                        WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid
                          AND d.deptype IN ('a', 'i') AND c.relkind = 'S')
    UNION ALL
    SELECT format('ROUTINE %s', p.oid::regprocedure)
      FROM pg_proc p
     WHERE p.pronamespace = to_regnamespace('pgcursus') AND p.proowner <> _owner
  LOOP
    EXECUTE format('ALTER %s OWNER TO %I', _object.name, pg_get_userbyid(_owner));
  END LOOP;
END
$$;
