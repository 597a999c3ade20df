-- A user's kind is stored, and an allow entry takes nothing from its user. Existing users and entries keep their meaning.

DROP FUNCTION IF EXISTS pgcursus.set_user, pgcursus_internal.set_user_as, pgcursus_internal.login_users,
  pgcursus_internal.save_user, pgcursus_internal.amend_user, pgcursus_internal.acl_entry_losses,
  pgcursus_internal.unprotected_resources;

ALTER TABLE pgcursus_internal.users ADD kind text NOT NULL DEFAULT 'permissions' CONSTRAINT kind_is_known CHECK (kind IN ('acl', 'permissions'));
UPDATE pgcursus_internal.users SET kind = 'acl' WHERE permissions = '{}';
ALTER TABLE pgcursus_internal.users ALTER kind DROP DEFAULT;
COMMENT ON COLUMN pgcursus_internal.users.kind IS 'acl: allow entries need no permission. permissions: they count only within the permissions.';
COMMENT ON COLUMN pgcursus_internal.users.permissions IS 'Coarse permissions; see also acl_entries.';

ALTER TABLE pgcursus_internal.acl_entries ADD is_legacy boolean NOT NULL DEFAULT true;
ALTER TABLE pgcursus_internal.acl_entries ALTER is_legacy SET DEFAULT false;
COMMENT ON COLUMN pgcursus_internal.acl_entries.is_legacy IS
  'Created by 0.6.0 or earlier. It also closes the resource to the user that it names, and gives an administrator nothing.';
