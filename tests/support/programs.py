"""Runs the programs that a test expects to succeed."""

import subprocess

TIMEOUT = 1800  # seconds; ends a program that hangs


def output_of(*command, input="", **options):
    """Returns a program's standard output, as bytes if `input` is bytes. Raises RuntimeError if the program fails."""
    words, is_text = [str(word) for word in command], isinstance(input, str)
    done = subprocess.run(words, input=input, capture_output=True, text=is_text, timeout=TIMEOUT, **options)
    if done.returncode:
        raise RuntimeError(f"{words[0]} failed:\n{done.stdout[-4000:]}{done.stderr[-8000:]}")
    return done.stdout
