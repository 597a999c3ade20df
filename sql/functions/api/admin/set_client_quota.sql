-- set_client_quota: changes the rates and limits of a client quota.
--
-- Arguments: principal, client_id  the quota entity; '' omits that part, and '*' is the default for all;
--            rates  an object with any of producer_byte_rate, consumer_byte_rate and request_rate, and for a user also
--              max_groups, max_group_members, max_transactional_ids, max_subjects and max_topics; null removes a value, so
--              that a less specific quota or the brokers' setting applies.
-- Example:   SELECT pgcursus.set_client_quota('billing', '', '{"producer_byte_rate": 1000000}');
-- Errors:    check_violation for an invalid name or value; invalid_parameter_value for an unknown key.
-- Tables:    client_quotas (written).
CREATE OR REPLACE FUNCTION pgcursus.set_client_quota(principal text, client_id text, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_client_quota_as(pgcursus_internal.caller_ticket(), principal, client_id, rates);
END
$$;
