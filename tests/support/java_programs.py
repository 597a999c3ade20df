"""Builds and runs the programs in java/, which use Apache Kafka's own libraries. Requires a JDK (17 or later) and Maven."""

import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess

import harness

SOURCES = pathlib.Path(__file__).with_name("java")
OUTPUT = harness.BUILD / "java"


def _check(command, timeout):
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout)
    assert done.returncode == 0, f"{command[0]} failed:\n{done.stdout[-4000:]}{done.stderr[-4000:]}"


def build():
    """Downloads the libraries and compiles the programs, unless they are up to date. Returns the class path."""
    assert shutil.which("javac") and shutil.which("mvn"), "a JDK and Maven are required: run `make deps-java`"
    pom, programs = SOURCES / "pom.xml", sorted(SOURCES.glob("*.java"))
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in [pom, *programs])).hexdigest()
    class_path = f"{OUTPUT}{os.pathsep}{OUTPUT}/lib/*"
    with open(f"{OUTPUT}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # test files run in parallel
        if not (OUTPUT / digest).exists():
            shutil.rmtree(OUTPUT, ignore_errors=True)
            _check(
                ["mvn", "-B", "-q", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={OUTPUT}/lib"], 900
            )
            _check(["javac", "-cp", class_path, "-d", OUTPUT, *programs], 60 * harness.SLOWNESS)
            (OUTPUT / digest).touch()
    return class_path


def run(program, *arguments):
    """Runs a program to its end and returns the CompletedProcess. The libraries' warnings are in `stderr`."""
    options = [
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-Xmx256m",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    ]
    return subprocess.run(
        ["java", *options, "-cp", build(), program, *map(str, arguments)],
        capture_output=True,
        text=True,
        timeout=30 * harness.SLOWNESS,
    )
