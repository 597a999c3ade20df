-- Users get an ID, so that a user that is removed and added again is another user.

ALTER TABLE pgcursus_internal.users ADD COLUMN user_id uuid NOT NULL DEFAULT gen_random_uuid();
COMMENT ON COLUMN pgcursus_internal.users.user_id IS
  'Tells the user from an earlier one of the same name. It is random, so that a restore cannot cause its reuse.';

DROP FUNCTION IF EXISTS
  pgcursus_internal.credential_fingerprint, pgcursus_internal.login_users, pgcursus_internal.register_group,
  pgcursus_internal.resolve_subscription;
