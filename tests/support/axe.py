"""Provides axe-core, the accessibility checker. Debian has no package, so npm downloads it into the build folder."""

import base64
import functools
import hashlib
import pathlib
import tarfile
import tempfile

import harness
from programs import output_of

VERSION = "4.14.2"
SHA512 = "POyDiMUcBlYvKLxbdT37keTrHmXPypL5mdSbI3teL1D0hVD4WyRkz/qSZ8xgS+xnHf10W2cd1Ss6VzMWX7cVWA=="


def _download(target):
    with tempfile.TemporaryDirectory(dir=harness.BUILD) as folder:
        output_of("npm", "pack", f"axe-core@{VERSION}", cwd=folder)
        pathlib.Path(folder, target.name).rename(target)


@functools.cache
def source():
    """Returns the script that defines `window.axe`."""
    archive = harness.BUILD / f"axe-core-{VERSION}.tgz"
    if not archive.exists():
        _download(archive)
    assert hashlib.sha512(archive.read_bytes()).digest() == base64.b64decode(SHA512), f"wrong checksum of {archive}"
    with tarfile.open(archive) as files:
        return files.extractfile("package/axe.min.js").read().decode()
