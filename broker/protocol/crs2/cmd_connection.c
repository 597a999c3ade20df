/* AUTH, HELP and EXIT (docs/reference/crs2.md#authentication-and-authorization). */
#include "protocol/crs2/auth.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/session.h"

static void respond_login(struct call *call) {
  session_set_login(call_session(call),
                    trailing_login_of(call->arguments.principal, call->arguments.token));
  call_reply_format(call, "OK principal=%.*s authenticated=true",
                    SLICE_PRINT(call->arguments.principal));
}

void handle_auth(struct call *call) {
  auth_login(call, call->arguments.principal, call->arguments.token, respond_login);
}

void handle_help(struct call *call) {
  struct buffer response = {0};
  size_t count;
  const struct command *commands = command_table(&count);
  const char *separator = "OK commands=";
  for (size_t i = 0; i < count; i++) {
    if (commands[i].handle == NULL || commands[i].is_unlisted) continue;
    buffer_append_text(&response, separator);
    buffer_append_text(&response, commands[i].name);
    separator = ",";
  }
  call_reply_bytes(call, buffer_slice(&response));
  buffer_release(&response);
}

void handle_exit(struct call *call) {
  call->request.closes_client = true;
  call_reply_format(call, "OK");
}
