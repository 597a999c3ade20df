/* Detects a source topic that was re-created or truncated. See import.h.
 *
 * librdkafka 2.0 does not expose topic IDs, and an unclean leader election keeps the ID anyway. So
 * the offsets must not have decreased, and the last imported record must be unchanged. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/memory.h"
#include "import/import.h"

struct probe {
  const struct import_partition *partition;
  bool is_found;
};

static int reject(const struct import_partition *partition, const char *reason, int64_t offset) {
  (void)cli_error(
      "partition %d of topic \"%s\" was re-created or truncated at the source: %s %" PRId64
      ". Delete the topic here to import it again",
      partition->number, partition->topic->name, reason, offset);
  return EXIT_REJECTED;
}

static int on_record(void *context, struct source_range *range, const struct source_record *found) {
  struct probe *probe = range->owner;
  (void)context;
  probe->is_found = true;
  if (import_digest(&found->record) == probe->partition->last_digest) return EXIT_DONE;
  return reject(probe->partition, "it has another record at offset", range->from);
}

static int on_end(void *context, struct source_range *range) {
  const struct probe *probe = range->owner;
  (void)context;
  if (probe->is_found || probe->partition->topic->is_compacted) return EXIT_DONE;
  return reject(probe->partition, "it has no record at offset", range->from);
}

static int check_offsets(const struct import_partition *partition) {
  if (partition->source_end < partition->end_offset) {
    return reject(partition, "it ends before the imported offset", partition->end_offset);
  }
  if (partition->source_start < partition->known_start) {
    return reject(partition, "it starts before its earlier start offset", partition->known_start);
  }
  return EXIT_DONE;
}

static bool has_new_records(const struct import_topic *topic) {
  for (int32_t p = 0; p < topic->partition_count; p++) {
    if (topic->partitions[p].source_end > topic->partitions[p].end_offset) return true;
  }
  return false;
}

int import_check_source(struct import *import, bool is_thorough) {
  struct source_range *ranges = memory_allocate_zeroed(import->partition_count + 1, sizeof *ranges);
  struct probe *probes = memory_allocate_zeroed(import->partition_count + 1, sizeof *probes);
  size_t count = 0;
  int status = EXIT_DONE;
  for (size_t i = 0; i < import->topic_count; i++) {
    const struct import_topic *topic = &import->topics[i];
    bool is_read = is_thorough || has_new_records(topic);
    for (int32_t p = 0; p < topic->partition_count && topic->is_importing; p++) {
      const struct import_partition *partition = &topic->partitions[p];
      if (status == EXIT_DONE) status = check_offsets(partition);
      if (!is_read || partition->last_offset < partition->source_start) continue;
      probes[count].partition = partition;
      ranges[count] = (struct source_range){topic->name, p, partition->last_offset,
                                            partition->last_offset + 1, &probes[count]};
      count++;
    }
  }
  const struct source_visitor visitor = {.on_record = on_record, .on_end = on_end};
  if (status == EXIT_DONE) status = source_read(&import->source, ranges, count, &visitor);
  free(ranges);
  free(probes);
  return status;
}
