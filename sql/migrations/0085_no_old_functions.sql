-- Migrations 76 and 82 have kept these where an application's object depended on them. Such an object now stops the upgrade;
-- see check_dependents.sql.
DROP FUNCTION IF EXISTS pgcursus.records_0_5, pgcursus.configure_queue_0_5;
