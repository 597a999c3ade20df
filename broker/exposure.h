/* Decides which ports may be open to other machines.
 *
 * A broker holds the database's password, so its clients bypass pg_hba.conf. A port with an address
 * other than loopback therefore needs authentication, unless allow_unauthenticated is set. Only the
 * configuration counts: the requirement that the database stores can be waived while a broker runs.
 *
 * The functions that return `char *` return NULL, or an error message that the caller frees. */
#ifndef PGCURSUS_EXPOSURE_H
#define PGCURSUS_EXPOSURE_H

#include <stdbool.h>

#include "config/config.h"

/* Checks all ports by resolving their hosts, without binding them. It may block. */
char *exposure_check(const struct config *config) __attribute__((warn_unused_result));

/* Check one port after it is bound, because a name may resolve differently by then. `is_local`: all
 * of its addresses are loopback addresses. `setting` is "http" or "exporter_port". */
char *exposure_check_listener(const struct config *config, const struct config_listener *listener,
                              bool is_local) __attribute__((warn_unused_result));
char *exposure_check_http(const struct config *config, const char *setting, bool is_local)
    __attribute__((warn_unused_result));

/* Whether /metrics and /health need a login on an HTTP port. */
bool exposure_protects_status(const struct config *config, bool is_local);

/* The host on which exporter_port is bound, or NULL if the metrics have no port of their own. */
const char *exposure_exporter_host(const struct config *config);

#endif
