/* A minimal protocol, which shows that adding one takes only a folder and a row in the protocol
 * table. Requests and responses are single lines:
 *
 *   TOY1                      OK              handshake; must come first
 *   LOGIN principal password  OK
 *   LIST                      OK name name    the topics that the client may read
 *
 * A rejected request gets "ERROR" and the number of its outcome in server/access.h.
 */
#include <string.h>

#include "net/connection.h"
#include "server/access.h"
#include "server/client.h"
#include "server/request.h"

#define TOY_MAX_LINE 1000u

struct toy_request {
  struct request request; /* first */
  struct buffer line;
};

static void toy_peek(struct client *client, struct next_request *next) {
  struct slice input = connection_input(client->connection);
  const uint8_t *end = input.length ? memchr(input.data, '\n', input.length) : NULL;
  next->is_known = end != NULL;
  next->length = end ? (size_t)(end - input.data) + 1 : input.length + 1;
  if (next->length > TOY_MAX_LINE) next->error = "the line is too long";
}

static void toy_respond(struct request *request, const char *text) {
  static struct request_kind kind = {.name = "TOY"};
  buffer_append_format(&request->output, "%s\n", text);
  request_count(request, &kind);
  request_finish(request);
}

static void toy_on_login(struct request *request, const struct access_result *result) {
  toy_respond(request, result->outcome == ACCESS_GRANTED
                           ? "OK"
                           : arena_format(&request->arena, "ERROR %d", (int)result->outcome));
}

static void toy_on_list(struct request *request, const struct control_result *result) {
  const char *principal = request->identity->principal;
  int rows = result->status == CONTROL_OK ? PQntuples(result->rows) : 0;
  const char *text = result->status == CONTROL_OK ? "OK" : "ERROR";
  for (int row = 0; row < rows; row++) {
    struct topic *topic = topic_from_list_row(result->rows, row);
    if (topic_allows(topic, TOPIC_READ_ACCESS, principal)) {
      text = arena_format(&request->arena, "%s %s", text, topic->name);
    }
    topic_release(topic);
  }
  toy_respond(request, text);
}

static void toy_on_access(struct request *request, const struct access_result *result) {
  if (result->outcome == ACCESS_GRANTED) {
    request_query(request, &topic_list, NULL, toy_on_list);
  } else {
    toy_on_login(request, result);
  }
}

static void toy_begin(struct client *client) {
  struct toy_request *toy = (struct toy_request *)request_begin(client, sizeof *toy);
  struct request *request = (struct request *)toy;
  request_take_input(request, client->expected.length, &toy->line);
  char *line = arena_copy_text(&toy->request.arena,
                               slice_of(toy->line.data, client->expected.length - 1)),
       *rest = line;
  const char *word = strsep(&rest, " "), *principal = strsep(&rest, " ");
  if (client->state == CLIENT_HANDSHAKE) client_handshake_done(client);
  if (strcmp(word, "LOGIN") == 0 && rest) {
    access_login(request, slice_text(principal), slice_text(rest), toy_on_login);
  } else if (strcmp(word, "LIST") == 0) {
    request->operation = OPERATION_INSPECT_TOPIC;
    access_check(request, &(struct access_claim){0}, toy_on_access);
  } else {
    toy_respond(request, strcmp(word, "TOY1") == 0 ? "OK" : "ERROR");
  }
}

static void toy_free_request(struct request *request) {
  buffer_release(&((struct toy_request *)request)->line);
}

extern const struct protocol toy_protocol;
const struct protocol toy_protocol = {
    .name = "toy",
    .magic = "TOY1",
    .front_end_size = sizeof(struct front_end),
    .client_size = sizeof(struct client),
    .peek = toy_peek,
    .begin = toy_begin,
    .free_request = toy_free_request,
};
