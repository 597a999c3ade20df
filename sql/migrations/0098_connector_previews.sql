-- The functions of connectors and buckets whose arguments or results change.

DROP FUNCTION IF EXISTS pgcursus_internal.change_connector;
