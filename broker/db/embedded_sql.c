/* The Makefile's EMBED_PATH has sql/ and the build folder. `make next-release` compiles this file
 * with other folders, so it must define nothing but the schema. */
#include "db/embedded_sql.h"

static const unsigned char script[] = {
#embed "pgcursus.sql"
    , '\0'};
static const unsigned char check_owner[] = {
#embed "check_owner.sql"
    , '\0'};
static const unsigned char check_release[] = {
#embed "check_release.sql"
    , '\0'};
static const unsigned char grants[] = {
#embed "grants.sql"
    , '\0'};

const struct embedded_file embedded_script = {"pgcursus.sql", (const char *)script};
const struct embedded_file embedded_check_owner = {"check_owner.sql", (const char *)check_owner};
const struct embedded_file embedded_check_release = {"check_release.sql",
                                                     (const char *)check_release};
const struct embedded_file embedded_grants = {"grants.sql", (const char *)grants};

const struct schema_file embedded_checksums[] = {
#include "schema_checksum_rows.h"
};
const size_t embedded_checksum_count = sizeof embedded_checksums / sizeof *embedded_checksums;
