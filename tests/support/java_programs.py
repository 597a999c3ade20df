"""Runs Apache Kafka's tools, and the programs in java/ that use its libraries. Requires Maven and JDK 17 or later."""

import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess

import harness
from programs import output_of

SOURCES = pathlib.Path(__file__).with_name("java")
LIBRARIES = harness.BUILD / "java-libraries"
CLASSES = harness.BUILD / "java-classes"
# For short runs: these options halve the CPU time of a start.
QUICK_START = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m")


def update(output, inputs, arguments):
    """Runs the command that fills the folder `output`, unless it has already run with the same bytes `inputs`."""
    stamp = output / hashlib.sha256(inputs).hexdigest()
    with open(f"{output}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # test files run in parallel
        if stamp.exists():
            return
        shutil.rmtree(output, ignore_errors=True)
        output_of(*arguments)
        stamp.touch()


def build():
    """Downloads the libraries and compiles the programs, unless they are up to date. Returns the class path."""
    assert shutil.which("javac") and shutil.which("mvn"), "no JDK or no Maven: run `tools/install-packages java`"
    pom, programs = SOURCES / "pom.xml", sorted(SOURCES.glob("*.java"))
    class_path = f"{CLASSES}{os.pathsep}{LIBRARIES}/*"
    download = ["mvn", "-B", "-q", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={LIBRARIES}"]
    update(LIBRARIES, pom.read_bytes(), download)
    compile_all = ["javac", "-proc:none", "-cp", class_path, "-d", CLASSES, *programs]
    update(CLASSES, b"".join(file.read_bytes() for file in (pom, *programs)), compile_all)
    return class_path


def command(main_class, *arguments, options=QUICK_START):
    """Returns the command line of a program in java/, or of a tool such as org.apache.kafka.tools.TopicCommand."""
    logging = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
    return ["java", logging, *options, "-cp", build(), main_class, *map(str, arguments)]


def run(main_class, *arguments):
    """Runs a program to its end and returns the CompletedProcess. The libraries' warnings are in `stderr`."""
    return subprocess.run(
        command(main_class, *arguments), capture_output=True, text=True, timeout=30 * harness.SLOWNESS
    )
