-- entries_allow() takes a resource's ACL entries instead of its name, so that a decision reads them once.

DROP FUNCTION IF EXISTS pgcursus_internal.entries_allow;
