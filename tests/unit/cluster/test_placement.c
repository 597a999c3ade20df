/* Rendezvous hashing: balanced, stable and identical on every broker. */
#include <stdio.h>
#include <string.h>

#include "cluster/placement.h"
#include "unit.h"

enum { BROKERS = 5, KEYS = 10000 };

static struct broker_registration brokers[BROKERS] = {
    {.id = "a-9000", .is_alive = true}, {.id = "b-9000", .is_alive = true},
    {.id = "c-9000", .is_alive = true}, {.id = "c-9001", .is_alive = true},
    {.id = "d", .is_alive = true},
};

static const struct broker_registration *choose(int key) {
  char text[20];
  snprintf(text, sizeof text, "group-%d", key);
  return placement_choose(brokers, BROKERS, slice_text(text));
}

static int revive(void **state) {
  (void)state;
  for (int i = 0; i < BROKERS; i++) brokers[i].is_alive = true;
  return 0;
}

static void keys_are_spread_evenly(void **state) {
  (void)state;
  int counts[BROKERS] = {0};
  for (int key = 0; key < KEYS; key++) counts[choose(key) - brokers]++;
  for (int i = 0; i < BROKERS; i++)
    assert_in_range(counts[i], KEYS / BROKERS * 9 / 10, KEYS / BROKERS * 11 / 10);
}

static void partitions_of_a_topic_are_spread_too(void **state) {
  (void)state;
  int counts[BROKERS] = {0};
  for (int partition = 0; partition < 1000; partition++) {
    counts[placement_leader(brokers, BROKERS, slice_text("orders"), partition, slice_of(NULL, 0)) -
           brokers]++;
  }
  for (int i = 0; i < BROKERS; i++) assert_in_range(counts[i], 140, 260);
}

static const struct broker_registration *lead(int topic, int partition) {
  char text[20];
  snprintf(text, sizeof text, "topic-%d", topic);
  return placement_leader(brokers, BROKERS, slice_text(text), partition, slice_of(NULL, 0));
}

static void a_small_topic_uses_every_live_broker(void **state) {
  (void)state;
  for (int alive = BROKERS; alive > 0; brokers[--alive].is_alive = false) {
    for (int topic = 0; topic < 100; topic++) {
      int used = 0;
      for (int partition = 0; partition < alive; partition++)
        used |= 1 << (lead(topic, partition) - brokers);
      assert_int_equal(used, (1 << alive) - 1);
    }
  }
}

static void a_failed_broker_moves_only_its_own_leaders(void **state) {
  (void)state;
  for (int topic = 0; topic < 100; topic++) {
    for (int partition = 0; partition < 20; partition++) {
      brokers[2].is_alive = true;
      const struct broker_registration *before = lead(topic, partition);
      brokers[2].is_alive = false;
      assert_int_equal(lead(topic, partition) != before, before == &brokers[2]);
    }
  }
}

static void a_new_broker_moves_few_leaders_between_the_others(void **state) {
  (void)state;
  int moved = 0;
  for (int topic = 0; topic < 100; topic++) {
    char text[20];
    snprintf(text, sizeof text, "topic-%d", topic);
    for (int partition = 0; partition < 20; partition++) {
      const struct broker_registration *after = lead(topic, partition);
      moved += after != &brokers[BROKERS - 1] &&
               after != placement_leader(brokers, BROKERS - 1, slice_text(text), partition,
                                         slice_of(NULL, 0));
    }
  }
  assert_in_range(moved, 0, 150); /* about one for each topic */
}

static void a_failed_broker_moves_only_its_own_keys(void **state) {
  (void)state;
  const struct broker_registration *before[KEYS];
  for (int key = 0; key < KEYS; key++) before[key] = choose(key);
  brokers[2].is_alive = false;
  for (int key = 0; key < KEYS; key++) {
    const struct broker_registration *after = choose(key);
    assert_ptr_not_equal(after, &brokers[2]);
    if (before[key] != &brokers[2]) assert_ptr_equal(after, before[key]);
  }
}

static void the_order_of_the_list_does_not_matter(void **state) {
  (void)state;
  struct broker_registration reversed[BROKERS];
  for (int i = 0; i < BROKERS; i++) reversed[i] = brokers[BROKERS - 1 - i];
  for (int key = 0; key < 100; key++) {
    char text[20];
    snprintf(text, sizeof text, "group-%d", key);
    assert_string_equal(placement_choose(reversed, BROKERS, slice_text(text))->id, choose(key)->id);
  }
}

static void there_is_no_leader_without_live_brokers(void **state) {
  (void)state;
  for (int i = 0; i < BROKERS; i++) brokers[i].is_alive = false;
  assert_null(choose(1));
  assert_null(placement_choose(NULL, 0, slice_text("x")));
  assert_null(placement_leader(brokers, BROKERS, slice_text("orders"), 0, slice_text("d")));
}

static void an_elected_broker_leads_while_it_is_alive(void **state) {
  (void)state;
  for (int partition = 0; partition < 20; partition++) {
    struct slice topic = slice_text("orders");
    const struct broker_registration *usual =
        placement_leader(brokers, BROKERS, topic, partition, slice_of(NULL, 0));
    assert_string_equal(placement_leader(brokers, BROKERS, topic, partition, slice_text("d"))->id,
                        "d");
    assert_ptr_equal(placement_leader(brokers, BROKERS, topic, partition, slice_text("gone")),
                     usual);
    brokers[4].is_alive = false;
    assert_string_not_equal(
        placement_leader(brokers, BROKERS, topic, partition, slice_text("d"))->id, "d");
    brokers[4].is_alive = true;
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup(keys_are_spread_evenly, revive),
      cmocka_unit_test_setup(partitions_of_a_topic_are_spread_too, revive),
      cmocka_unit_test_setup(a_small_topic_uses_every_live_broker, revive),
      cmocka_unit_test_setup(a_failed_broker_moves_only_its_own_leaders, revive),
      cmocka_unit_test_setup(a_new_broker_moves_few_leaders_between_the_others, revive),
      cmocka_unit_test_setup(a_failed_broker_moves_only_its_own_keys, revive),
      cmocka_unit_test_setup(the_order_of_the_list_does_not_matter, revive),
      cmocka_unit_test_setup(there_is_no_leader_without_live_brokers, revive),
      cmocka_unit_test_setup(an_elected_broker_leads_while_it_is_alive, revive),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
