/* Shared helpers: signals, output, messages, progress and global options. */
#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/secret.h"
#include "base/text_nearest.h"
#include "cli.h"
#include "completion.h"
#include "table.h"
#include "target.h"
#include "terminal.h"

/* ---- signals and output ---------------------------------------------------------------------- */

static volatile sig_atomic_t stopping;

static void note_signal(int number) {
  (void)number;
  stopping = 1;
}

bool cli_is_stopping(void) {
  return stopping != 0;
}

/* Signals interrupt waits (no SA_RESTART), and a second signal has its default effect. SIGPIPE is
 * ignored, so a closed stdout yields EPIPE and the command ends quietly. */
void cli_catch_signals(void) {
  struct sigaction action = {.sa_handler = note_signal, .sa_flags = (int)SA_RESETHAND};
  sigemptyset(&action.sa_mask);
  sigaction(SIGINT, &action, NULL);
  sigaction(SIGTERM, &action, NULL);
  signal(SIGPIPE, SIG_IGN);
}

static int output_error; /* errno of the first write to stdout that failed */

bool cli_output_fails(void) {
  if (output_error == 0 && (fflush(stdout) != 0 || ferror(stdout))) output_error = errno;
  return output_error != 0;
}

int cli_finish_output(void) {
  if (!cli_output_fails() || output_error == EPIPE) return EXIT_DONE;
  return cli_error("cannot write to standard output: %s", strerror(output_error));
}

/* ---- messages -------------------------------------------------------------------------------- */

bool cli_is_verbose;

bool cli_has_colours(int fd) {
  const char *no_color = getenv("NO_COLOR");
  return isatty(fd) && !(no_color && *no_color);
}

__attribute__((format(printf, 2, 0))) static void print_message(const char *colour,
                                                                const char *format,
                                                                va_list arguments) {
  cli_clear_progress();
  bool is_coloured = *colour && cli_has_colours(STDERR_FILENO);
  char *message;
  if (vasprintf(&message, format, arguments) < 0) abort();
  char *text = secret_mask(message);
  free(message);
  if (is_coloured) terminal_control(stderr, colour);
  fprintf(stderr, "%s:", options_program);
  if (is_coloured) terminal_control(stderr, "\033[0m");
  fputc(' ', stderr);
  for (char *rest = text, *line; (line = strsep(&rest, "\n")) != NULL;) {
    table_make_printable((uint8_t *)line, strlen(line));
    fprintf(stderr, "%s%s\n", line == text ? "" : "  ", line);
  }
  free(text);
}

int cli_error(const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  print_message("\033[31m", format, arguments);
  va_end(arguments);
  return EXIT_UNUSABLE;
}

void cli_notice(const struct cli *cli, const char *format, ...) {
  if (cli->quiet) return;
  va_list arguments;
  va_start(arguments, format);
  print_message("", format, arguments);
  va_end(arguments);
}

const char *cli_guess(const struct text_nearest *nearest, char text[static CLI_GUESS]) {
  *text = '\0';
  if (nearest->found.length) {
    snprintf(text, CLI_GUESS, ". Did you mean %.*s?", SLICE_PRINT(nearest->found));
  }
  return text;
}

static bool progress_is_shown;

bool cli_shows_progress(const struct cli *cli) {
  return !cli->quiet && isatty(STDERR_FILENO);
}

void cli_show_progress(const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  terminal_control(stderr, "\r\033[K");
  vfprintf(stderr, format, arguments);
  va_end(arguments);
  progress_is_shown = true;
}

void cli_clear_progress(void) {
  if (progress_is_shown) terminal_control(stderr, "\r\033[K");
  progress_is_shown = false;
}

/* ---- options --------------------------------------------------------------------------------- */

bool cli_parse(struct cli *cli, struct option_usage usage, int argc, char **argv, int minimum,
               int maximum, int *word_count, int *status) {
  usage.common = cli->common;
  usage.common_count = CLI_COMMON_OPTIONS;
  usage.given = &cli->given;
  *word_count = 0;
  if (cli->completion) {
    *status = completion_print(cli, &usage);
    return false;
  }
  switch (options_parse(&usage, argc, argv, word_count)) {
    case OPTIONS_HELP_SHOWN:
      *status = cli_finish_output();
      return false;
    case OPTIONS_WRONG:
      *status = EXIT_UNUSABLE;
      return false;
    case OPTIONS_PARSED:
      break;
  }
  if (*word_count < minimum || (maximum >= 0 && *word_count > maximum)) {
    *status = cli_error("usage: %s %s %s", options_program, usage.command, usage.synopsis);
    return false;
  }
  *status = target_choose(cli, &usage);
  return *status == EXIT_DONE;
}
