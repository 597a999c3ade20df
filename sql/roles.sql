-- Creates the roles and the two schemas, and assigns ownership. Privileges are in grants.sql.
--
-- This file runs before all others, as the migrating user: a superuser, the owner of the database, or a member of the
-- schema's owner. The owner of schema pgcursus also owns pgcursus_internal and every object in both, and its name determines
-- the other roles:
--
-- * PREFIX_owner: the roles are PREFIX_broker, PREFIX_reader and PREFIX_writer. Roles are cluster-wide, so the prefix is
--   the first of pgcursus, pgcursus_DATABASE and pgcursus_OID whose roles no other database uses.
-- * Any other name: the installing user could not create roles. pgcursus_DATABASE_broker, _reader and _writer are used
--   if an administrator has created them. grants.sql records that choice, because the database can be renamed.
--
-- A database claims its roles by setting the owner's application_name in that database to the database's OID. The owner
-- cannot log in, so this has no other effect. The claim follows a renamed database, but not a copy, and only the owner's
-- members can make it. A database keeps the roles that it has claimed; a copy chooses again, and so does a schema that
-- was restored without its owner by a user who may create roles. ownership_sql in migrate.c tests for both.
--
-- The migrator restricts search_path to pg_catalog.

DO $$
DECLARE
  _database CONSTANT oid := (SELECT d.oid FROM pg_database d WHERE d.datname = current_database());
  _name     CONSTANT text := CASE WHEN octet_length(current_database()) <= 40 THEN current_database()
                                  ELSE md5(current_database()) END;
  _caller   CONSTANT text := current_setting('role');
  _creates_roles CONSTANT boolean := (SELECT r.rolsuper OR r.rolcreaterole FROM pg_roles r WHERE r.rolname = current_user);
  _is_new   CONSTANT boolean := to_regnamespace('pgcursus') IS NULL;
  _owner     pg_roles;
  _current   text;  -- the prefix of the schema's present owner
  _kept      text;  -- the prefix of a schema that was restored without its owner
  _candidate text;
  _prefix    text;  -- NULL: no roles
  _claims    oid[];  -- the databases that have claimed the candidate's roles
  _users     oid[];  -- the other databases that use them
  _claim     record;
  _role      text;
  _schema    text;
BEGIN
  SELECT r.* INTO _owner
    FROM pg_namespace n
    JOIN pg_roles r ON r.oid = n.nspowner
   WHERE n.nspname = 'pgcursus';
  _current := substring(_owner.rolname FROM '^(pgcursus(?:_.+)?)_owner$');
  IF _owner.rolname IS NULL OR _current IS NOT NULL OR _owner.rolsuper OR _owner.rolcreaterole THEN
    SELECT left(r.rolname, -7) INTO _kept
      FROM pg_namespace n, pg_roles r
     WHERE n.nspname = 'pgcursus_internal' AND r.rolname ~ '^pgcursus(_.+)?_broker$'
       AND pg_has_role(_owner.oid, r.oid, 'MEMBER')
       AND (r.oid IN (SELECT a.grantee FROM aclexplode(n.nspacl) a)
            OR starts_with(obj_description(n.oid, 'pg_namespace'), format('Roles: %s_*.', left(r.rolname, -7))));
    FOREACH _candidate IN ARRAY array_remove(ARRAY[_current, _kept, 'pgcursus', 'pgcursus_' || _name, 'pgcursus_' || _database], NULL) LOOP
      _role := _candidate || '_owner';
      -- Skip the roles of other users, and those that this user cannot create.
      CONTINUE WHEN _candidate IS DISTINCT FROM _current AND (
        SELECT bool_or(NOT pg_has_role(r.oid, 'MEMBER')) IS TRUE OR NOT _creates_roles AND bool_or(r.rolname = _role) IS NOT TRUE
          FROM pg_roles r
         WHERE r.rolname IN (_role, _candidate || '_broker'));
      _claims := ARRAY(SELECT s.setdatabase FROM pg_db_role_setting s
                        WHERE s.setrole = to_regrole(quote_ident(_role)) AND 'application_name=' || s.setdatabase = ANY (s.setconfig));
      BEGIN
        IF _database <> ALL (_claims) THEN
          IF to_regrole(quote_ident(_role)) IS NULL THEN
            EXECUTE format('CREATE ROLE %I NOLOGIN', _role);
          ELSIF pg_has_role(_role, 'USAGE') THEN
            PERFORM set_config('role', _role, true);  -- a role needs no CREATEROLE to alter itself
          END IF;
          -- Waits for a concurrent claim, on the catalog's unique index. Advisory locks do not span databases.
          EXECUTE format('ALTER ROLE %1$I SET application_name = pgcursus; ALTER ROLE %1$I RESET application_name', _role);
          _users := ARRAY(SELECT d.dbid FROM pg_shdepend d JOIN pg_roles r ON r.oid = d.refobjid
                           WHERE d.refclassid = 'pg_authid'::regclass AND d.classid = 'pg_namespace'::regclass AND d.dbid <> _database
                             AND r.rolname IN (_role, _candidate || '_broker', _candidate || '_reader', _candidate || '_writer')
                             AND (d.deptype = 'o' OR _candidate IS DISTINCT FROM _current));
          IF _users <> '{}' THEN
            RAISE duplicate_object;
          END IF;
          -- Any earlier claim is of a database that has stopped using the roles.
          FOR _claim IN SELECT d.oid, d.datname FROM pg_database d WHERE d.oid = ANY (_claims || _database) LOOP
            EXECUTE format('ALTER ROLE %I IN DATABASE %I SET application_name = %s', _role, _claim.datname,
                           CASE WHEN _claim.oid = ANY (_claims) THEN 'DEFAULT' ELSE quote_literal(_claim.oid) END);
          END LOOP;
          PERFORM set_config('role', _caller, true);
        END IF;
        _prefix := _candidate;
        EXIT;
      EXCEPTION WHEN duplicate_object OR unique_violation THEN
        NULL;  -- another installation has these roles, or has just created them
      END;
    END LOOP;
    _owner.rolname := coalesce(_prefix || '_owner', current_user);
    IF _owner.rolname <> _current || '_owner' THEN
      RAISE WARNING 'roles %_* belong to another database: this one now belongs to role "%"', _current, _owner.rolname
        USING HINT = 'Grant its roles to its users. See docs/operations/installing.md#several-installations-in-one-cluster.';
    END IF;
  END IF;

  IF _prefix IS NOT NULL THEN
    FOREACH _role IN ARRAY ARRAY[_prefix || '_broker', _prefix || '_reader', _prefix || '_writer'] LOOP
      IF to_regrole(quote_ident(_role)) IS NULL THEN
        EXECUTE format('CREATE ROLE %I NOLOGIN', _role);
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
        EXCEPTION
          WHEN unique_violation THEN
            NULL;
          WHEN insufficient_privilege THEN
            -- A user that already has the owner's privileges can migrate without the grant.
            IF NOT pg_has_role(current_user, _prefix || '_owner', 'USAGE') THEN
              RAISE;
            END IF;
        END;
      END IF;
    END LOOP;
    -- Lets brokers keep payloads out of the PostgreSQL log. Only a superuser can grant this.
    IF (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user)
       AND NOT has_parameter_privilege(_prefix || '_broker', 'log_parameter_max_length', 'SET') THEN
      LOCK TABLE pg_parameter_acl IN SHARE ROW EXCLUSIVE MODE;  -- concurrent installations update the same row
      EXECUTE format('GRANT SET ON PARAMETER log_parameter_max_length TO %I', _prefix || '_broker');
    END IF;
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
    ELSIF to_regnamespace(_schema)::oid <> ALL (current_setting('pgcursus.checked_schemas')::oid[]) THEN  -- see check_owner.sql
      RAISE EXCEPTION 'another session has created schema "%" during the installation', _schema
        USING ERRCODE = 'serialization_failure', HINT = 'Try again.';
    ELSIF (SELECT pg_get_userbyid(n.nspowner) <> _owner.rolname FROM pg_namespace n WHERE n.nspname = _schema) THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO %I', _schema, _owner.rolname);
    END IF;
  END LOOP;

  -- The advice comes last, so that a user who may not install gets only the error.
  IF _is_new AND _prefix IS NULL AND to_regrole(quote_ident('pgcursus_' || _name || '_reader')) IS NULL THEN
    RAISE WARNING 'role "%" may not create roles: this installation has no reader and writer roles to grant to other users', current_user
      USING HINT = format('If they need access, ask an administrator to create %I and %I, and then repeat this command. '
                          'See docs/operations/installing.md#installing-without-createrole.',
                          'pgcursus_' || _name || '_reader', 'pgcursus_' || _name || '_writer');
  END IF;

  -- Standbys are visible only with pg_read_all_stats. Without it the in-sync replica count is 1, so topics that require
  -- more reject acks=all. Some managed services allow only pg_monitor to be granted, which includes it.
  FOREACH _role IN ARRAY ARRAY['pg_read_all_stats', 'pg_monitor'] LOOP
    EXIT WHEN pg_has_role(_owner.rolname, 'pg_read_all_stats', 'USAGE');
    BEGIN
      EXECUTE format('GRANT %I TO %I', _role, _owner.rolname);
      EXIT;
    EXCEPTION
      WHEN unique_violation THEN
        EXIT;  -- a concurrent installation has granted it
      WHEN insufficient_privilege THEN
        CONTINUE WHEN _role <> 'pg_monitor';
        RAISE NOTICE 'role "%" lacks pg_read_all_stats: standbys are invisible and the in-sync replica count is always 1', _owner.rolname
          USING HINT = 'Ask an administrator to grant it pg_read_all_stats or pg_monitor.';
    END;
  END LOOP;

  -- pg_dump locks every table that it dumps, which needs the privilege to read it.
  SELECT pg_get_userbyid(d.datdba) INTO _role FROM pg_database d WHERE d.datname = current_database();
  IF NOT pg_has_role(_role, _owner.rolname, 'USAGE') AND NOT pg_has_role(_role, 'pg_read_all_data', 'USAGE') THEN
    RAISE NOTICE 'role "%" owns the database but may not read the tables of pgcursus: its pg_dump needs --exclude-schema=''pgcursus*''', _role
      USING HINT = 'See "Dumps by the application''s role" in docs/operations/backup.md.';
  END IF;
EXCEPTION WHEN insufficient_privilege THEN
  RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
    MESSAGE = format('role "%s" may not install or upgrade pgcursus: %s', current_user, SQLERRM),
    HINT = concat('Migrate as a superuser, or as the owner of the database. See docs/operations/installing.md#schema-ownership.',
                  (SELECT format(' A superuser may also run: GRANT %s TO %I', n.nspowner::regrole, current_user)
                     FROM pg_namespace n
                    WHERE n.nspname = 'pgcursus' AND NOT pg_has_role(n.nspowner, 'MEMBER')));
END
$$;

-- The objects of a copy belong to the original's owner, or to the user that restored them. Reassign them so that later
-- files can change them.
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

  -- The grants to connectors follow, if this user may change them; see set_connector_gateway().
  FOR _object IN
    SELECT p.oid::regprocedure AS name, a.grantee::regrole
      FROM pg_proc p, aclexplode(p.proacl) a
     WHERE starts_with(p.proname, 'pgcursus_connector_') AND a.is_grantable AND a.grantee NOT IN (_owner, p.proowner)
       AND pg_get_userbyid(a.grantee) ~ '^pgcursus(_.+)?_owner$'
       AND pg_has_role(p.proowner, 'USAGE') AND has_schema_privilege(p.pronamespace, 'USAGE')
  LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %1$s FROM %2$s CASCADE; GRANT EXECUTE ON FUNCTION %1$s TO %3$s WITH GRANT OPTION',
                   _object.name, _object.grantee, _owner::regrole);
  END LOOP;
END
$$;
