#include "server/front_end.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/memory.h"
#include "log/transactions.h"
#include "server/client.h"

void notification_dispatch(const struct notification_handler *notifications, void *owner,
                           const char *text) {
  for (; notifications && notifications->word; notifications++) {
    size_t length = strlen(notifications->word);
    if (strncmp(text, notifications->word, length) == 0)
      notifications->on_notification(owner, text + length);
  }
}

void front_ends_open(struct front_ends *front_ends, const struct protocol *const protocols[],
                     const struct services *services) {
  transaction_register_metrics();
  unsigned count = 0;
  while (protocols[count]) count++;
  front_ends->signatures = memory_allocate_zeroed(count + 1, sizeof *front_ends->signatures);
  for (unsigned i = 0; i < count; i++) {
    const struct protocol *protocol = protocols[i];
    struct front_end *front_end = memory_allocate_zeroed(1, protocol->front_end_size);
    front_end->services = *services;
    front_end->protocol = protocol;
    LL_APPEND(front_ends->first, front_end);
    struct sniff_protocol *signature = &front_ends->signatures[i];
    *signature = (struct sniff_protocol){.accept = client_accept,
                                         .context = front_end,
                                         .explain_rejection = protocol->explain_rejection,
                                         .max_first_length = protocol->max_first_length};
    memcpy(signature->magic, protocol->magic, sizeof signature->magic);
  }
  front_ends->sniff = (struct sniff){.protocols = front_ends->signatures,
                                     .handshake_timeout_ms = services->config->handshake_timeout_ms,
                                     .idle_timeout_ms = services->config->client_idle_timeout_ms};
}

void front_ends_close(struct front_ends *front_ends) {
  struct front_end *front_end, *next;
  LL_FOREACH_SAFE(front_ends->first, front_end, next) {
    if (front_end->protocol->free_front_end) front_end->protocol->free_front_end(front_end);
    free(front_end);
  }
  free(front_ends->signatures);
}

void front_ends_set_config(struct front_ends *front_ends, struct config *config) {
  struct front_end *front_end;
  LL_FOREACH(front_ends->first, front_end) front_end->services.config = config;
  front_ends->sniff.idle_timeout_ms = config->client_idle_timeout_ms;
}

void front_ends_notify(struct front_ends *front_ends, const char *text) {
  struct front_end *front_end;
  LL_FOREACH(front_ends->first, front_end) {
    notification_dispatch(front_end->protocol->notifications, front_end, text);
  }
}

void front_ends_check_users(struct front_ends *front_ends) {
  struct front_end *front_end;
  LL_FOREACH(front_ends->first, front_end) {
    struct client *client, *next;
    DL_FOREACH_SAFE(front_end->clients, client, next) client_check_permissions(client);
  }
}

void front_ends_drain(struct front_ends *front_ends) {
  struct front_end *front_end;
  LL_FOREACH(front_ends->first, front_end) {
    front_end->is_draining = true;
    struct client *client, *next;
    DL_FOREACH_SAFE(front_end->clients, client, next) client_stop(client);
  }
}

bool front_ends_are_idle(const struct front_ends *front_ends) {
  const struct front_end *front_end;
  LL_FOREACH(front_ends->first, front_end) {
    if (front_end->clients || front_end->unfinished) return false;
  }
  return true;
}
