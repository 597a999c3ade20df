"""A command acts on the target on its command line, and uses or rejects every connection option.

No target exists, so the connection error shows which one a command has chosen.
"""

import json
import re
import subprocess

import pytest

from cli_command import ENVIRONMENT, EXIT_TIMEOUT
from harness import CLI, ROOT

pytestmark = pytest.mark.gate

BROKER, DATABASE = "127.0.0.1:1", "/named-database"
OTHER_TARGETS = {"PGCURSUS_BROKER": "127.0.0.1:2", "PGCURSUS_DATABASE": "host=/other-database"}
CONTEXTS = {"empty": {}, "broker": {"broker": BROKER}, "database": {"database": f"host={DATABASE}"}}
OUTPUT_OPTIONS = {"json", "quiet", "verbose"}
# The arguments of the commands for which the synopsis does not yield valid ones.
ARGUMENTS = {
    "acl create": "--principal ann --operation read --topic t",
    "completion": "bash",
    "context remove": "database",
    "context use": "empty",
    "group seek": "g --shift-by 1",
    "import": "--from kafka:9092",
    "queue discard": "q --all",
    "queue job": "q 1",
    "queue limit": "q 1",
    "quota delete": "--principal ann",
    "quota set": "--principal ann max_topics=1",
    "raw": "LIST",
    "schema get": "s",
    "topic alter": "t -p 2",
    "topic erase": "t --key k",
}


@pytest.fixture
def contexts(tmp_path):
    path = tmp_path / "pgcursus/contexts.json"
    path.parent.mkdir()
    path.write_text(json.dumps({"contexts": CONTEXTS}))
    return path


@pytest.fixture
def run(tmp_path, contexts):
    """Returns the exit status and all output. The environment names other targets, and the file "1" exists."""
    (tmp_path / "1").write_text("1\n")

    def run(line, **variables):
        environment = ENVIRONMENT | OTHER_TARGETS | {"XDG_CONFIG_HOME": str(tmp_path)} | variables
        done = subprocess.run(
            [CLI, *line.split()],
            input="1\n",
            capture_output=True,
            text=True,
            timeout=EXIT_TIMEOUT,
            env=environment,
            cwd=tmp_path,
        )
        return done.returncode, done.stdout + done.stderr

    return run


def list_commands(help_text):
    listed = help_text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    return [re.split(" {2,}", line.strip())[0] for line in listed.splitlines()]


def list_global_options(help_text):
    """Maps each name to the option with a value."""
    values = {"broker": BROKER, "context": "empty", "compression": "lz4", "timeout-ms": 600000, "retry-ms": 0}
    options = {"database": f"--database=host={DATABASE}"}
    for name, argument in re.findall(r"(?m)^ {2,6}(?:-\w, )?--([a-z-]+)( [A-Z])?", help_text):
        options[name] = f"--{name}={values.get(name, 1)}" if argument else f"--{name}"
    return options


def help_of(command):
    """The help after the command's name. Reading the generated reference saves starting a process."""
    reference = (ROOT / "docs/reference/cli.md").read_text()
    return re.search(rf"(?s)Usage: pgcursus {command}(\s.*?)Examples:", reference)[1]


def arguments_of(command, help_text):
    """Gives "1" for each placeholder before the optional part of the synopsis."""
    synopsis = help_text.splitlines()[0]
    required = synopsis.partition("[")[0].replace("...", "")
    return ARGUMENTS.get(command, re.sub("[A-Z_]+", "1", required))


def run_without_rejected_options(run, line, options):
    """Returns the names of the accepted options, and the exit status and the output of the run with those."""
    options = dict(options)
    while True:
        status, output = run(f"{' '.join(options.values())} {line}")
        rejected = re.findall("--([a-z-]+) does not apply", output)
        if not rejected:
            return set(options) - OUTPUT_OPTIONS, status, output
        assert status == 2, line
        for name in rejected:
            del options[name]


@pytest.mark.slow
def test_every_command_uses_or_rejects_every_global_option(run, contexts):
    main_help = run("--help")[1]
    commands, options = list_commands(main_help), list_global_options(main_help)
    assert "topic delete" in commands and "tls-ca" in options
    failures = {}
    for number, command in enumerate(commands):
        excluded = ("password", "password-file")[number % 2]  # the two cannot be combined
        given = {name: option for name, option in options.items() if name != excluded}
        help_text = help_of(command)
        line = f"{command} {arguments_of(command, help_text)}"
        accepted, status, output = run_without_rejected_options(run, line, given)
        if "cannot use TLS: CA file 1" in output:  # the files are loaded before a broker is tried
            others = [given[name] for name in accepted if not name.startswith("tls-")]
            output = run(f"{' '.join(others)} {line}")[1]
        if command == "context add":
            used = {key.replace("_", "-") for key in json.loads(contexts.read_text())["contexts"]["1"]}
        elif status == 0:
            used = set()
        elif DATABASE in output:
            used = {"database", "context"} | ({"retry-ms", "timeout-ms"} if command == "import" else set())
        elif BROKER in output:
            used = set(given) - OUTPUT_OPTIONS - {"database"}
        else:
            used = None  # another target, or the command needs an entry in ARGUMENTS
        if accepted != used:
            failures[line] = output
        assert ("database" in accepted) == ("  --database DSN" in help_text), command
    assert not failures, json.dumps(failures, indent=2)


@pytest.mark.parametrize(
    "line, expected",
    [
        (f"topic delete t --database host={DATABASE}", "--database does not apply"),
        (f"user remove ann -b {BROKER}", BROKER),
        (f"user remove ann -b {BROKER} --context database", BROKER),
        ("user remove ann --context broker", BROKER),
        ("user remove ann --context database", DATABASE),
        ("user remove ann", "/other-database"),
        ("user remove ann --tls", "--tls does not apply"),
        ("user remove ann --database=", "must not be empty"),
        ("user add ann --permissions admin --keep-password --ask", "only one of"),
        ("topic delete t --broker=", "must not be empty"),
        ("topic delete t --context database", "the context has a database but no broker"),
        ("ping --user ann --password x --password-file 1", "cannot be combined"),
        ("topic delete t --password x", "need --user"),
        ("import --from k:1 --context broker", "the context has a broker but no database"),
        ("import --from k:1 --registry r", "needs --target-registry"),
        ("import --from k:1 --registry r --target-registry t --user ann --password-file no", "a password from no"),
    ],
)
def test_the_command_line_decides_the_target(run, line, expected):
    status, output = run(line)
    assert status == 2 and expected in output, output


def test_an_import_without_a_database_says_how_to_name_one(run):
    assert "Specify the brokers' database" in run("import --from k:1", PGCURSUS_DATABASE="", PGHOST=DATABASE)[1]


def test_an_invalid_boolean_does_not_disable_certificate_verification(run):
    assert 'invalid value "n" for PGCURSUS_TLS_INSECURE' in run("ping", PGCURSUS_TLS_INSECURE="n")[1]


@pytest.mark.parametrize(
    "line, error",
    [
        ("topic delete t -b 127.0.0.1:2", "-b: is given twice"),
        ("acl create --topic a --topic b --principal eve --operation read --deny", "--topic: is given twice"),
        ("topic trim t -p 0 --partition=1 --before 2", "--partition: is given twice"),
        ("consume t --attempts 5", "requires --exec"),
        ("consume t --json -f %o", "cannot be used with --json"),
        ("produce t --transactional-id x --epoch 7", "cannot be used with --epoch"),
        ("produce t --transactional-id x --acks 0", "--acks 0"),
    ],
)
def test_a_value_that_would_have_no_effect_is_a_usage_error(line, error):
    command = [CLI, "-b", "127.0.0.1:1", *line.split()]
    done = subprocess.run(command, capture_output=True, text=True, input="", timeout=EXIT_TIMEOUT, env=ENVIRONMENT)
    assert done.returncode == 2 and error in done.stderr
