#include "db/session_settings.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"

#define SET(name, value) "SET " name " = " value ";"

/* clang-format off */
const char session_settings_sql[] =
    /* SET takes no snapshot, so this transaction works under any default isolation level. */
    "BEGIN;"
    SET("statement_timeout", "0")
    SET("lock_timeout", "0")
    SET("idle_session_timeout", "0")
    SET("idle_in_transaction_session_timeout", "0")
    SET("exit_on_error", "off")
    SET("default_transaction_isolation", "'read committed'")
    SET("default_transaction_deferrable", "off")
    /* PostgreSQL reports a cancelled wait for a synchronous standby only as a warning. */
    SET("client_min_messages", "warning")
    /* The server drops a client that is unreachable or does not read, and with it its locks. */
    SET("tcp_keepalives_idle", "4")
    SET("tcp_keepalives_interval", "1")
    SET("tcp_keepalives_count", "4")
    SET("tcp_user_timeout", "8000")
    SESSION_SYNTAX_SETTINGS(SET)
    "COMMIT;"
    "DO $$ BEGIN\n"
    /* tools/schema-script has the same check. */
    "  IF current_setting('server_encoding') <> 'UTF8' THEN"
    "    RAISE EXCEPTION 'the database has the encoding %, but pgcursus needs UTF8',"
    "      current_setting('server_encoding')"
    "      USING HINT = 'Use a database created with ENCODING UTF8.';"
    "  END IF;"
    /* remote_apply is the only level that is stronger than on. */
    "  PERFORM set_config('synchronous_commit', CASE current_setting('synchronous_commit')"
    "    WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, false);"
    /* PostgreSQL 17 and later. */
    "  IF current_setting('transaction_timeout', true) IS NOT NULL THEN"
    "    PERFORM set_config('transaction_timeout', '0', false);"
    "  END IF;"
    /* The value replica disables foreign keys, including their ON DELETE CASCADE. */
    "  IF has_parameter_privilege('session_replication_role', 'SET') THEN"
    "    PERFORM set_config('session_replication_role', 'origin', false);"
    "  ELSIF current_setting('session_replication_role') = 'replica' THEN"
    "    RAISE EXCEPTION USING"
    "      MESSAGE = 'session_replication_role is replica, but pgcursus needs origin',"
    "      HINT = format('Have an administrator set it to origin for role %I, or in the'"
    "                    || ' configuration of the server or its provider.', session_user);"
    "  END IF;"
    /* Needed to recognize the sessions of a frozen broker in pg_stat_activity. */
    "  IF has_parameter_privilege('track_activities', 'SET') THEN"
    "    PERFORM set_config('track_activities', 'on', false);"
    "  END IF;"
    "END $$";
/* clang-format on */

char *session_settings_switch_sql(const char *const *setup, long long statement_timeout_ms) {
  struct {
    const char *name;
    char value[64]; /* an SQL expression; NULL selects the server's value */
  } settings[] = {
      {"statement_timeout", ""},
      {"lock_timeout", "0"},
      {"idle_session_timeout", "0"},
      {"default_transaction_isolation", "'read committed'"},
      {"default_transaction_read_only", "NULL"},
      {"synchronous_commit", "current_setting('pgcursus.synchronous_commit')"},
      {"pgcursus.busy_partition", "''"},
  };
  const size_t count = sizeof settings / sizeof *settings;
  snprintf(settings[0].value, sizeof settings[0].value, "%lld", statement_timeout_ms);
  for (; setup && *setup; setup++) {
    char name[64] = "", value[48] = "";
    if (sscanf(*setup, "SET %63s = '%47[^']'", name, value) != 2) {
      (void)sscanf(*setup, "SET %63s = %47s", name, value);
    }
    size_t i = 0;
    while (i < count && strcmp(settings[i].name, name) != 0) i++;
    assert(i < count && *value); /* any other setting would leak to the session's next user */
    snprintf(settings[i].value, sizeof settings[i].value, "'%s'", value);
  }
  char sql[1024] = "SELECT pg_advisory_unlock_all()";
  for (size_t i = 0; i < count; i++) {
    size_t used = strlen(sql);
    snprintf(sql + used, sizeof sql - used, ", set_config('%s', %s::text, false)", settings[i].name,
             settings[i].value);
  }
  return memory_copy_text(sql);
}
