-- subjects: the schema registry's subjects, with their compatibility settings.
--
-- Subjects that the role may not read are omitted.
--
-- Columns:
--   subject         subject name
--   versions        number of versions
--   latest_version  the highest version
--   compatibility   the compatibility level that a new version must satisfy
--   mode            the subject's mode; READONLY and READONLY_OVERRIDE reject new versions
--   changed_at      time when the latest version was registered
CREATE OR REPLACE VIEW pgcursus.subjects WITH (security_barrier) AS
SELECT v.subject::text AS subject,
       v.versions,
       v.latest_version,
       coalesce(s.compatibility, a.compatibility) AS compatibility,
       CASE a.mode WHEN 'READONLY_OVERRIDE' THEN a.mode ELSE coalesce(s.mode, a.mode) END AS mode,
       v.changed_at
  FROM (SELECT u.subject, count(*) AS versions, max(u.version) AS latest_version, max(u.registered_at) AS changed_at
          FROM pgcursus_internal.subject_versions u
         WHERE NOT u.is_deleted
         GROUP BY u.subject) v
  JOIN pgcursus_internal.subject_settings a ON a.subject = ''
  LEFT JOIN pgcursus_internal.subject_settings s ON s.subject = v.subject
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_subject', 'subject', v.subject);
