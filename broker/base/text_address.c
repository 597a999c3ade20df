#include "base/text_address.h"

#include <string.h>

void text_split_address(char *address, const char **host, const char **port) {
  *host = address;
  *port = NULL;
  char *colon = strrchr(address, ':');
  char *bracket = strrchr(address, ']');
  if (colon && (!bracket || colon > bracket) && (bracket || strchr(address, ':') == colon)) {
    *colon = '\0';
    *port = colon + 1;
  }
  if (address[0] == '[' && bracket) {
    *bracket = '\0';
    *host = address + 1;
  }
}
