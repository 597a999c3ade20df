/* Waiting for the clients of the last commit, with simulated clients and transactions. */
#include "log/append/gather.h"
#include "unit.h"

enum { STEP_US = 10, TRANSACTION_US = 800, RESPONSE_US = 20, MAX_CLIENTS = 64 };

/* A client sends `pause_us` after its response, or else every `period_us` on average. */
struct load {
  unsigned clients;
  int64_t pause_us, period_us;
  bool is_random, is_synchronized;
  unsigned foreign_records; /* that another broker appends between two commits */
};

struct outcome {
  double items_per_commit, latency_us;
};

static int64_t next_period(const struct load *load, uint64_t *noise) {
  if (!load->is_random) return load->period_us;
  return (int64_t)noise_below(noise, 2 * (size_t)load->period_us);
}

/* Runs one transaction at a time for two seconds. */
static struct outcome simulate(struct load load, bool may_wait) {
  struct gather gather = {};
  uint64_t noise = 5;
  int64_t sends_at[MAX_CLIENTS], commits_at = 0, waited_us = 0;
  for (unsigned i = 0; i < load.clients; i++) {
    int64_t cycle_us = load.period_us ? load.period_us : 2 * TRANSACTION_US;
    sends_at[i] = load.is_synchronized ? i * RESPONSE_US : cycle_us * i / load.clients;
  }
  unsigned queued = 0, in_flight = 0, commits = 0, items = 0, next_answered = 0;
  for (int64_t now_us = 0; now_us < 2000000; now_us += STEP_US) {
    if (in_flight > 0 && now_us >= commits_at) {
      gather_note_commit(&gather, queued + in_flight, TRANSACTION_US, now_us);
      int64_t base_offset = items + commits * load.foreign_records;
      gather_note_append(&gather,
                         (struct gather_end){.log_id = 1, .end_offset = base_offset + in_flight},
                         base_offset);
      for (unsigned i = 1; load.pause_us && i <= in_flight; i++) {
        sends_at[next_answered++ % load.clients] = now_us + load.pause_us + i * RESPONSE_US;
      }
      commits++;
      items += in_flight;
      in_flight = 0;
    }
    for (unsigned i = 0; i < load.clients; i++) {
      if (sends_at[i] > now_us) continue;
      sends_at[i] = load.pause_us ? INT64_MAX : sends_at[i] + next_period(&load, &noise);
      gather_note_arrival(&gather, ++queued + in_flight, now_us);
    }
    if (in_flight == 0 && queued > 0 && !(may_wait && gather_wait_us(&gather, now_us) > 0)) {
      in_flight = queued;
      queued = 0;
      commits_at = now_us + TRANSACTION_US;
    }
    waited_us += (int64_t)(queued + in_flight) * STEP_US;
  }
  return (struct outcome){(double)items / commits, (double)waited_us / items};
}

static void assert_not_delayed(struct load load) {
  assert_true(simulate(load, true).latency_us <= 1.06 * simulate(load, false).latency_us);
}

static void clients_that_return_at_once_share_one_commit(void **state) {
  (void)state;
  for (unsigned clients = 6; clients <= 32; clients += 2) {
    const struct load load = {.clients = clients, .pause_us = 50};
    assert_true(simulate(load, false).items_per_commit < 0.55 * clients);
    assert_true(simulate(load, true).items_per_commit > 0.97 * clients);
  }
}

static void few_clients_share_one_commit_if_their_partition_has_another_writer(void **state) {
  (void)state;
  for (unsigned clients = 2; clients < 6; clients++) {
    struct load load = {.clients = clients, .pause_us = 50};
    assert_true(simulate(load, true).items_per_commit < 0.55 * clients);
    load.foreign_records = 1;
    assert_true(simulate(load, true).items_per_commit > 0.97 * clients);
  }
}

static void few_clients_and_slow_ones_are_not_delayed(void **state) {
  (void)state;
  for (unsigned clients = 1; clients < 6; clients++) {
    assert_not_delayed((struct load){.clients = clients, .pause_us = 50});
  }
  for (int64_t pause_us = 1000; pause_us < 10000; pause_us += 700) {
    assert_not_delayed((struct load){.clients = 12, .pause_us = pause_us, .is_synchronized = true});
  }
}

static void clients_with_a_fixed_rate_are_not_delayed(void **state) {
  (void)state;
  for (int64_t period_us = 900; period_us < 12000; period_us += period_us / 8) {
    assert_not_delayed((struct load){.clients = 12, .period_us = period_us});
    assert_not_delayed((struct load){.clients = 12, .period_us = period_us, .foreign_records = 1});
    assert_not_delayed((struct load){.clients = 12, .period_us = period_us, .is_random = true});
    assert_not_delayed(
        (struct load){.clients = 12, .period_us = period_us, .is_synchronized = true});
  }
}

static void a_wait_ends_with_its_window(void **state) {
  (void)state;
  struct gather gather = {};
  for (unsigned i = 0; i < 100; i++) {
    gather_note_commit(&gather, 12, 500, 0);
    gather_note_arrival(&gather, 12, 100);
  }
  gather_note_commit(&gather, 12, 500, 1000);
  gather_note_arrival(&gather, 11, 1100);
  assert_int_equal(gather_wait_us(&gather, 1100), 400);
  assert_int_equal(gather_wait_us(&gather, 1500), 0);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(clients_that_return_at_once_share_one_commit),
      cmocka_unit_test(few_clients_share_one_commit_if_their_partition_has_another_writer),
      cmocka_unit_test(few_clients_and_slow_ones_are_not_delayed),
      cmocka_unit_test(clients_with_a_fixed_rate_are_not_delayed),
      cmocka_unit_test(a_wait_ends_with_its_window),
  };
  return cmocka_run_group_tests(tests, nullptr, nullptr);
}
