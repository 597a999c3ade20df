/* A port has few connections, so the quadratic searches take microseconds. */
#include "http/slots.h"

#include <netinet/in.h>
#include <string.h>
#include <utlist.h>

/* Idle connections that trusted clients cannot take from new ones. */
enum { UNTRUSTED_RESERVE = 16 };

uint64_t slot_network(const struct sockaddr_storage *address) {
  if (address->ss_family == AF_INET) return ((const struct sockaddr_in *)address)->sin_addr.s_addr;
  if (address->ss_family != AF_INET6) return 0;
  const struct in6_addr *six = &((const struct sockaddr_in6 *)address)->sin6_addr;
  uint64_t network;
  memcpy(&network, six->s6_addr + (IN6_IS_ADDR_V4MAPPED(six) ? 8 : 0), sizeof network);
  return network;
}

unsigned slots_count(const struct slot *slots, enum slot_activity activity) {
  unsigned count = 0;
  for (const struct slot *slot = slots; slot; slot = slot->next)
    count += slot->activity == activity;
  return count;
}

static bool is_candidate(const struct slot *slot, enum slot_activity activity, bool is_trusted) {
  return slot->activity == activity && !slot->is_pinned &&
         (activity != SLOT_IDLE || slot->is_trusted == is_trusted);
}

/* `is_trusted` selects among idle connections only. */
static struct slot *choose(struct slot *slots, enum slot_activity activity, bool is_trusted) {
  struct slot *chosen = NULL, *slot;
  unsigned max_network = 0, max_login = 0;
  DL_FOREACH(slots, slot) {
    if (!is_candidate(slot, activity, is_trusted)) continue;
    unsigned network = 0, login = 0;
    for (const struct slot *other = slot; other; other = other->next) {
      if (!is_candidate(other, activity, is_trusted) || other->network != slot->network) continue;
      network++;
      login += other->login == slot->login;
    }
    for (const struct slot *other = slots; other != slot; other = other->next) {
      network += is_candidate(other, activity, is_trusted) && other->network == slot->network;
    }
    if (network < max_network || (network == max_network && login <= max_login)) continue;
    chosen = slot;
    max_network = network;
    max_login = login;
  }
  return chosen;
}

struct slot *slots_choose_request(struct slot *slots, enum slot_activity activity) {
  return choose(slots, activity, false);
}

struct slot *slots_choose_connection(struct slot *slots) {
  unsigned untrusted = 0;
  for (const struct slot *slot = slots; slot; slot = slot->next) {
    untrusted += is_candidate(slot, SLOT_IDLE, false);
  }
  struct slot *trusted = untrusted < UNTRUSTED_RESERVE ? choose(slots, SLOT_IDLE, true) : NULL;
  return trusted ? trusted : choose(slots, SLOT_IDLE, false);
}

struct slot *slots_choose_slow_reader(struct slot *slots, size_t limit, const struct slot *spared) {
  struct slot *oldest = NULL, *slot;
  size_t unsent = 0;
  DL_FOREACH(slots, slot) {
    if (slot->is_trusted || slot->unsent == 0) continue;
    unsent += slot->unsent;
    if (oldest == NULL && slot != spared) oldest = slot;
  }
  return unsent > limit ? oldest : NULL;
}
