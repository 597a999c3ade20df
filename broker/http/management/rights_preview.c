#include "http/management/rights_preview.h"

#include <json-c/json.h>
#include <string.h>

#include "base/text_json.h"

constexpr size_t NAMES_IN_SENTENCE = 3;
constexpr size_t NAMES_IN_ROW = 100;

/* ------------------------------------------------------------------ computing */

struct preview {
  struct rights_diff diff;
  struct slice snapshot;
  bool is_complete;
  void *state; /* the request's previous state */
  void (*on_done)(struct api_call *call, const struct rights_diff *diff);
};

static void compute(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct preview *preview = request->state;
  preview->is_complete = rights_diff_compute(&preview->diff, preview->snapshot, request->config,
                                             &request->cancellation);
}

/* `on_done` may free the request. */
static void on_computed(struct worker_job *job) {
  struct request *request = request_of_job(job);
  struct preview *preview = request->state;
  request->state = preview->state;
  if (preview->is_complete) {
    preview->on_done(api_call_of(request), &preview->diff);
  } else {
    api_reject(api_call_of(request), MHD_HTTP_SERVICE_UNAVAILABLE, "timed_out",
               "Nothing was changed, because comparing the rights of all users took too long.");
  }
  rights_diff_release(&preview->diff);
  free(preview);
}

static void on_snapshot(struct request *request, const struct control_result *result) {
  struct preview *preview = request->state;
  if (result->status != CONTROL_OK) {
    request->state = preview->state;
    free(preview);
    api_reject_result(api_call_of(request), result);
    return;
  }
  preview->snapshot = db_get_bytes(result->rows, 0, 0);
  request->job = (struct worker_job){.run = compute, .done = on_computed};
  worker_pool_submit(request->front_end->services.schema_workers, &request->job);
}

void rights_preview(struct api_call *call, const struct control_statement *statement,
                    const struct db_value *values,
                    void (*on_done)(struct api_call *call, const struct rights_diff *diff)) {
  struct preview *preview = memory_allocate_zeroed(1, sizeof *preview);
  preview->state = call->request.state;
  preview->on_done = on_done;
  call->request.state = preview;
  request_query(&call->request, statement, values, on_snapshot);
}

/* ------------------------------------------------------------------ names */

/* The least names of a difference's probes of one kind, in bytewise order. */
struct names {
  const char *first[NAMES_IN_ROW];
  size_t listed, total;
};

static struct names list_names(const struct rights_difference *difference, enum probe_kind kind) {
  struct names names = {};
  for (size_t i = 0; i < difference->probe_count; i++) {
    const struct rights_probe *probe = difference->probes[i];
    if (probe->stands_for != kind) continue;
    size_t count = json_object_array_length(probe->names);
    names.total += count;
    for (size_t n = 0; n < count; n++) {
      const char *name = json_object_get_string(json_object_array_get_idx(probe->names, n));
      size_t at = names.listed;
      while (at > 0 && strcmp(names.first[at - 1], name) > 0) at--;
      if (at == NAMES_IN_ROW) break; /* a probe's names are in order */
      if (names.listed < NAMES_IN_ROW) names.listed++;
      memmove(names.first + at + 1, names.first + at, (names.listed - at - 1) * sizeof name);
      names.first[at] = name;
    }
  }
  return names;
}

/* ------------------------------------------------------------------ sentences */

static const char *const nouns[RESOURCE_KINDS] = {[ON_TRANSACTIONAL_ID] = "transactional ID",
                                                  [ON_GROUP] = "group",
                                                  [ON_TOPIC] = "topic",
                                                  [ON_BUCKET] = "bucket",
                                                  [ON_STORE] = "object store",
                                                  [ON_SUBJECT] = "subject",
                                                  [ON_USER] = "user",
                                                  [ON_TOKEN] = "delegation token"};

/* What precedes the item at `index` of `count` in a sentence. */
static const char *separator(size_t index, size_t count, const char *last) {
  return index == 0 ? "" : index + 1 < count ? ", " : last;
}

static void write_names(struct buffer *out, const struct names *names, const char *last) {
  size_t shown = names->total <= NAMES_IN_SENTENCE + 1 ? names->total : NAMES_IN_SENTENCE;
  for (size_t i = 0; i < shown; i++) {
    buffer_append_format(out, "%s\"%s\"", separator(i, names->total, last), names->first[i]);
  }
  if (shown < names->total) buffer_append_format(out, "%s%zu more", last, names->total - shown);
}

static void write_resources(struct buffer *out, const struct rights_difference *difference) {
  const char *noun = nouns[difference->resource], *joint = " on ";
  const struct names prefixes = list_names(difference, PROBE_FUTURE_PREFIX);
  bool has_any_future = prefixes.total && *prefixes.first[0] == '\0';
  for (enum probe_kind kind = PROBE_EXISTING; kind <= PROBE_FUTURE_PREFIX; kind++) {
    const struct names names = list_names(difference, kind);
    if (names.total == 0 || (kind == PROBE_FUTURE_NAME && has_any_future)) continue;
    const char *plural = names.total > 1 ? "s" : "";
    if (difference->resource == ON_CLUSTER) {
      buffer_append_text(out, " on the cluster");
    } else if (kind != PROBE_FUTURE_PREFIX) {
      buffer_append_format(out, "%s%s%s%s ", joint, kind == PROBE_EXISTING ? "" : "future ", noun,
                           plural);
      write_names(out, &names, " and ");
    } else if (has_any_future) {
      buffer_append_format(out, "%sfuture %ss", joint, noun);
    } else {
      buffer_append_format(out, "%sfuture %ss that begin with ", joint, noun);
      write_names(out, &names, " or ");
    }
    joint = ", and on ";
  }
}

static void write_sentence(struct buffer *out, const struct rights_difference *difference) {
  const char *principal = difference->principal;
  if (strncmp(principal, "role:", 5) == 0) {
    buffer_append_format(out, "Database role \"%s\"", principal + 5);
  } else if (strcmp(principal, "ANONYMOUS") == 0) {
    buffer_append_text(out, "A client without a login");
  } else if (strcmp(principal, "*") == 0) {
    buffer_append_text(out, "Any other token or certificate");
  } else {
    buffer_append_format(out, "User \"%s\"", principal);
  }
  if (difference->host) buffer_append_format(out, " from %s", difference->host);
  buffer_append_text(out, difference->is_gain ? " gains " : " loses ");
  for (size_t i = 0; i < difference->check_count; i++) {
    buffer_append_text(out, separator(i, difference->check_count, " and "));
    buffer_append_text(out, difference->checks[i]->label);
  }
  write_resources(out, difference);
  buffer_append_u8(out, '.');
  for (size_t i = 0; i < difference->check_count; i++) {
    enum operation operation = difference->checks[i]->operation;
    if (operation == OPERATION_ALTER_CLUSTER && difference->is_gain) {
      buffer_append_text(out, " It can then change all ACL entries and passwords.");
    } else if (operation == OPERATION_DESCRIBE_TOPIC && !difference->is_gain &&
               difference->check_count == 1) {
      buffer_append_text(out, " Most clients need that to read or write.");
    }
  }
}

/* ------------------------------------------------------------------ JSON */

static void append_text(struct buffer *out, const char *member, const char *prefix,
                        const char *text) {
  char *joined = memory_format("%s%s", prefix, text ? text : "");
  buffer_append_text(out, member);
  if (text) {
    text_append_json_string(out, slice_text(joined));
  } else {
    buffer_append_text(out, "null");
  }
  free(joined);
}

static void append_names(struct buffer *out, const char *member, const struct names *names) {
  buffer_append_format(out, ",\"%s\":[", member);
  for (size_t i = 0; i < names->listed; i++) append_text(out, i ? "," : "", "", names->first[i]);
  buffer_append_u8(out, ']');
}

/* The members that the rows of one difference share. */
static void append_resources(struct buffer *out, const struct rights_difference *difference) {
  const struct resource_naming *naming = &resource_namings[difference->resource];
  const struct names existing = list_names(difference, PROBE_EXISTING);
  const struct names future = list_names(difference, PROBE_FUTURE_NAME);
  const struct names prefixes = list_names(difference, PROBE_FUTURE_PREFIX);
  const struct names *named = existing.total ? &existing : future.total ? &future : &prefixes;
  append_text(out, ",\"principal\":", "User:", difference->principal);
  append_text(out, ",\"host\":", "", difference->host);
  append_text(out, ",\"resource\":", "", naming->name);
  append_text(out, ",\"resource_name\":", naming->prefix, named->first[0]);
  buffer_append_format(out, ",\"resource_count\":%zu", existing.total + future.total);
  append_names(out, "names", &existing);
  append_names(out, "future_names", &future);
  append_names(out, "future_prefixes", &prefixes);
}

static void append_rows(struct buffer *out, const struct rights_diff *diff, bool is_gain) {
  buffer_append_text(out, is_gain ? "\"gains\":[" : "\"losses\":[");
  size_t start = out->length;
  for (const struct rights_difference *each = diff->differences; each; each = each->next) {
    if (each->is_gain != is_gain) continue;
    struct buffer shared = {};
    append_resources(&shared, each);
    for (size_t i = 0; i < each->check_count; i++) {
      buffer_append_format(out, "%s{\"operation\":\"%s\"", out->length > start ? "," : "",
                           each->checks[i]->label);
      buffer_append_slice(out, buffer_slice(&shared));
      buffer_append_u8(out, '}');
    }
    buffer_release(&shared);
  }
  buffer_append_text(out, "],");
}

void rights_preview_append(struct buffer *out, const struct rights_diff *diff) {
  append_rows(out, diff, true);
  append_rows(out, diff, false);
  buffer_append_text(out, "\"effects\":[");
  for (const struct rights_difference *each = diff->differences; each; each = each->next) {
    struct buffer sentence = {};
    write_sentence(&sentence, each);
    buffer_append_format(out,
                         "%s{\"kind\":\"%s\",\"message\":", each == diff->differences ? "" : ",",
                         each->is_gain ? "gain" : "loss");
    text_append_json_string(out, buffer_slice(&sentence));
    buffer_append_u8(out, '}');
    buffer_release(&sentence);
  }
  buffer_append_u8(out, ']');
}
