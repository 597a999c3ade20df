"""An application's view of the package's types. This file is only checked, never run."""

import pgcursus


@pgcursus.Queue("q").task(timeout=1)
def send(to: str) -> None:
    pass


send.using(delay=1).enqueue(None, to="ann")
# mypy reports the comment if it does not find the wrong argument.
send.enqueue(None, to=7)  # type: ignore[arg-type]
