#!/usr/bin/env -S PATH=${PWD}/build/python/bin:${PATH} python3
"""Draws the samples of the last run of volume.py."""

import argparse
import json
import pathlib

import matplotlib.figure

import volume_rules as rules
from volume_rules import MB

SAMPLES = pathlib.Path(__file__).resolve().parents[2] / ".run/soak-volume/samples.json"
SAMPLES_PER_COST = 6  # a cost is the mean over this many intervals, because housekeeping works in bursts
BLUE, ORANGE, GREY = "#2a6fb0", "#d9822b", "#ececec"


def load(path):
    fields = json.loads(path.read_text())
    return rules.Run(fields["seconds"], fields["slowdown"], [rules.Sample(**sample) for sample in fields["samples"]])


def draw_cost(axes, run, cost, title):
    periods = list(zip(run.samples, run.samples[SAMPLES_PER_COST:]))
    minutes = [(first.seconds + last.seconds) / 2 / 60 for first, last in periods]
    costs = [cost.between(first, last) for first, last in periods]
    axes.plot(minutes, costs, color=BLUE, linewidth=1.2)
    axes.axhline(cost.during(run.window(1)), color="black", linewidth=0.6, linestyle=":")
    axes.set_ylim(0, 1.15 * max(costs, default=1))
    axes.set_title(title, loc="left", fontsize=9)


def draw_disk_space(axes, run):
    minutes = [sample.seconds / 60 for sample in run.samples]
    storage_sizes = [sample.storage_bytes / MB for sample in run.samples]
    other_sizes = [sample.other_bytes / MB for sample in run.samples]
    axes.plot(minutes, storage_sizes, color=BLUE, linewidth=1.2, label="storage tables")
    axes.plot(minutes, other_sizes, color=ORANGE, linewidth=1.2, label="other tables")
    axes.axhline(rules.storage_level(run).first, color="black", linewidth=0.6, linestyle=":", label="first level")
    axes.set_ylim(0, 1.15 * max(storage_sizes + other_sizes))
    axes.set_title("Disk space, MB", loc="left", fontsize=9)
    axes.legend(loc="upper left", frameon=False)


def draw(run, path):
    # Text stays text, and the same samples give the same file.
    matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "pgcursus", "font.size": 9})
    chart = matplotlib.figure.Figure(figsize=(8, 5), layout="constrained")
    records, jobs, disk = chart.subplots(3, sharex=True, height_ratios=[2, 2, 3])
    draw_cost(records, run, rules.RECORD_CPU, "PostgreSQL's CPU time per record, µs")
    draw_cost(jobs, run, rules.JOB_CPU, "PostgreSQL's CPU time per job, µs")
    draw_disk_space(disk, run)
    minutes = run.seconds / 60
    for axes in records, jobs, disk:
        axes.axvspan(minutes / 3, minutes * 2 / 3, color=GREY, zorder=0)
        axes.spines[["top", "right"]].set_visible(False)
    disk.text(0.5, 0.97, "a snapshot is held", transform=disk.transAxes, ha="center", va="top")
    disk.set_xlim(0, minutes)
    disk.set_xlabel("minutes")
    chart.savefig(path, metadata={"Date": None, "Creator": None})


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("picture", type=pathlib.Path, help="the SVG or PNG file to write")
    parser.add_argument("--samples", type=pathlib.Path, default=SAMPLES)
    options = parser.parse_args()
    draw(load(options.samples), options.picture)


if __name__ == "__main__":
    main()
