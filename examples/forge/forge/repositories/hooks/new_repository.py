"""Creates an empty repository atomically: `new_repository.py git|hg DIRECTORY`.

An existing directory with this ID has no row and was left by a crash. It is renamed, never overwritten.
"""

import contextlib
import os
import subprocess
import sys


def keep(path):
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


kind, directory = sys.argv[1:]
parent = os.path.dirname(directory)
# Do not create the volume's top directory: its absence means that the mount is missing.
with contextlib.suppress(FileExistsError):
    os.mkdir(parent, 0o750)
beside = f"{directory}.new-{os.getpid()}"
if kind == "git":
    subprocess.run(
        ["/usr/bin/git", "init", "--quiet", "--bare", "--template=", "--initial-branch=main", beside],
        check=True,
    )
else:
    subprocess.run(["/usr/bin/hg", "init", beside], check=True)
for top, _, files in os.walk(beside):
    for name in files:
        keep(os.path.join(top, name))
    keep(top)
if os.path.lexists(directory):
    os.replace(directory, f"{directory}.stray-{os.getpid()}")
os.replace(beside, directory)
keep(parent)
