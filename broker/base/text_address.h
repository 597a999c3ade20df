/* Network addresses as users write them. */
#ifndef PGCURSUS_BASE_TEXT_ADDRESS_H
#define PGCURSUS_BASE_TEXT_ADDRESS_H

/* Splits HOST:PORT, [v6]:PORT or HOST in place. Without a port, `*port` is NULL. */
void text_split_address(char *address, const char **host, const char **port);

#endif
