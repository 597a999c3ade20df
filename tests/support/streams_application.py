"""Runs instances of java/StreamsGroupCount.java, and has the queries that feed it and check its results."""

import subprocess

import harness
import java_programs

NAME = "word-count"
WORDS, COUNTS = f"{NAME}-words", f"{NAME}-counts"
PARTITIONS = 4

PUBLISH = f"""SELECT count(pgcursus.publish('{WORDS}', n::text, 'word-' || floor(random() * 12)))
                FROM generate_series(1, 20) n"""
# Rows of (word, occurrences, number of committed counts, greatest count). The three numbers must become equal.
TOTALS = f"""
    SELECT word, coalesce(occurrences, 0), coalesce(counts, 0), coalesce(greatest_count, 0)
      FROM (SELECT pgcursus.text_of(payload) AS word, count(*) AS occurrences
              FROM pgcursus.records WHERE topic = '{WORDS}' GROUP BY 1) AS input
      FULL JOIN (SELECT pgcursus.text_of(key) AS word, count(*) AS counts,
                        max(pgcursus.text_of(payload)::bigint) AS greatest_count
                   FROM pgcursus.records
                  WHERE topic = '{COUNTS}'
                  GROUP BY 1) AS output USING (word)"""


class Instance:
    """One JVM, whose state and log are in the new folder `directory`."""

    def __init__(self, bootstrap_servers, directory):
        directory.mkdir()
        self.log = directory / "application.log"
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                java_programs.command("StreamsGroupCount", bootstrap_servers, NAME, directory),
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                preexec_fn=harness.die_with_parent,
            )

    def check(self):
        assert self.process.poll() is None, f"the application exited:\n{self.log.read_text()[-2000:]}"

    def stop(self):
        self.process.communicate(timeout=30 * harness.SLOWNESS)

    def kill(self):
        self.process.kill()
        self.process.communicate()
