-- Creates the roles and the two schemas, and assigns ownership. Privileges are in grants.sql.
--
-- This file runs before all others, as the migrating user: a superuser or the owner of the database. The owner of schema
-- pgcursus also owns pgcursus_internal and every object in both, and its name determines the other roles:
--
-- * pgcursus_owner: the roles are pgcursus_broker, pgcursus_reader and pgcursus_writer.
-- * pgcursus_DATABASE_owner: the same with the database name. It is used when the plain names belong to another
--   installation, because roles are cluster-wide and installations must be isolated.
-- * Any other name: the installing user could not create roles. pgcursus_DATABASE_broker, _reader and _writer are used
--   if an administrator has created them. grants.sql records that choice, because the database can be renamed.
--
-- Once chosen, the owner does not change with the migrating user. A schema owned by a user that could have roles was
-- restored without its owner, and is reassigned. ownership_sql in migrate.c implements the same rule. The migrator
-- restricts search_path to pg_catalog.

DO $$
DECLARE
  _database CONSTANT text := 'pgcursus_' || CASE WHEN octet_length(current_database()) <= 40 THEN current_database()
                                                 ELSE md5(current_database()) END;
  _owner  pg_roles;
  _prefix text;  -- NULL: no roles
  _kept   text;  -- the prefix of a restored schema
  _role   text;
  _schema text;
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
    SELECT left(r.rolname, -7) INTO _kept
      FROM pg_namespace n, pg_roles r
     WHERE n.nspname = 'pgcursus_internal' AND r.rolname ~ '^pgcursus(_.+)?_broker$'
       AND pg_has_role(_owner.oid, r.oid, 'MEMBER')
       AND (r.oid IN (SELECT a.grantee FROM aclexplode(n.nspacl) a)
            OR starts_with(obj_description(n.oid, 'pg_namespace'), format('Roles: %s_*.', left(r.rolname, -7))));
    -- Use the first prefix whose roles do not exist or are already granted to this user.
    SELECT c.prefix INTO _prefix
      FROM unnest(array_remove(ARRAY[_kept, 'pgcursus', _database], NULL)) WITH ORDINALITY AS c (prefix, priority)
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
          -- A concurrent session created it, for this user or for another installation.
          IF _role ~ '_owner$' AND NOT pg_has_role(current_user, _role, 'MEMBER') THEN
            RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
              MESSAGE = format('role "%s" was created concurrently by another installation', _role);
          END IF;
        END;
      END IF;
    END LOOP;

    -- The installing user acts as the owner here and as the broker role in the daemon. Membership is not enough: since
    -- PostgreSQL 16, the creator of a role is a member that cannot use it.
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
    -- Lets brokers keep payloads out of the PostgreSQL log. Only a superuser can grant this.
    IF (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user)
       AND NOT has_parameter_privilege(_prefix || '_broker', 'log_parameter_max_length', 'SET') THEN
      EXECUTE format('GRANT SET ON PARAMETER log_parameter_max_length TO %I', _prefix || '_broker');
    END IF;
  END IF;

  -- Standbys are visible only with pg_read_all_stats. Without it the in-sync replica count is 1, so topics that require
  -- more reject acks=all.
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

  -- pg_dump locks every table that it dumps, which needs the privilege to read it.
  SELECT pg_get_userbyid(d.datdba) INTO _role FROM pg_database d WHERE d.datname = current_database();
  IF NOT pg_has_role(_role, _owner.rolname, 'USAGE') AND NOT pg_has_role(_role, 'pg_read_all_data', 'USAGE') THEN
    RAISE NOTICE 'role "%" owns the database but may not read the tables of pgcursus: its pg_dump needs --exclude-schema=''pgcursus*''', _role
      USING HINT = 'See "Dumps by the application''s role" in docs/operations/backup.md.';
  END IF;

  -- IF NOT EXISTS would require CREATE on the database even if the schema exists.
  FOREACH _schema IN ARRAY ARRAY['pgcursus', 'pgcursus_internal'] LOOP
    IF to_regnamespace(_schema) IS NULL THEN
      EXECUTE format('CREATE SCHEMA %I AUTHORIZATION %I', _schema, _owner.rolname);
      FOR _role IN  -- undo ALTER DEFAULT PRIVILEGES; grants.sql handles PUBLIC
        SELECT a.grantee::regrole
          FROM pg_namespace n, aclexplode(n.nspacl) a
         WHERE n.nspname = _schema AND a.grantee NOT IN (0, n.nspowner)
      LOOP
        EXECUTE format('REVOKE ALL ON SCHEMA %I FROM %s', _schema, _role);
      END LOOP;
    ELSIF (SELECT pg_get_userbyid(n.nspowner) <> _owner.rolname FROM pg_namespace n WHERE n.nspname = _schema) THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO %I', _schema, _owner.rolname);
    END IF;
  END LOOP;
EXCEPTION WHEN insufficient_privilege THEN
  RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
    MESSAGE = format('role "%s" may not install or upgrade pgcursus: %s', current_user, SQLERRM),
    HINT = format('Migrate as a superuser, or as the owner of the database. If the schema already has an owner, a superuser may run: GRANT %I TO %I',
                  coalesce(_owner.rolname, 'pgcursus_owner'), current_user);
END
$$;

-- After a restore with --no-owner, or into a cluster without the roles, the restoring user owns all objects. Reassign
-- them so that later files can change them.
DO $$
DECLARE
  _schemas CONSTANT oid[] := ARRAY['pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace];
  _owner   CONSTANT oid := (SELECT n.nspowner FROM pg_namespace n WHERE n.nspname = 'pgcursus');
  _object  record;
BEGIN
  FOR _object IN
    SELECT format('%s %s', CASE c.relkind WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' WHEN 'S' THEN 'SEQUENCE'
                                          WHEN 'c' THEN 'TYPE' ELSE 'TABLE' END, c.oid::regclass) AS name
      FROM pg_class c
     WHERE c.relnamespace = ANY (_schemas)
       AND c.relkind IN ('r', 'p', 'v', 'm', 'S', 'c') AND c.relowner <> _owner
       AND NOT EXISTS (SELECT FROM pg_depend d  -- owned sequences follow their table
                        WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid
                          AND d.deptype IN ('a', 'i') AND c.relkind = 'S')
    UNION ALL
    SELECT format('ROUTINE %s', p.oid::regprocedure)
      FROM pg_proc p
     WHERE p.pronamespace = ANY (_schemas) AND p.proowner <> _owner
    UNION ALL
    SELECT format('TYPE %s', t.oid::regtype)
      FROM pg_type t
     WHERE t.typnamespace = ANY (_schemas) AND t.typtype IN ('d', 'e') AND t.typowner <> _owner
  LOOP
    EXECUTE format('ALTER %s OWNER TO %I', _object.name, pg_get_userbyid(_owner));
  END LOOP;
END
$$;
