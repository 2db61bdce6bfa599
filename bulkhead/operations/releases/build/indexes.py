"""The package indexes that lock files name."""

import os
import subprocess
from collections.abc import Iterable
from functools import cache

from uv import find_uv_bin

from bulkhead.node.build_release.locks import ORIGIN

COMPILE = ["pip", "compile", "--no-config", "--offline", "--quiet", "--no-header", "--emit-index-url", "-"]


def options(urls: Iterable[str]) -> list[str]:
    """Returns pip's options for all indexes but the public one. Lock files name that one too, but pip uses it
    by default, or the operator's mirror in its place."""
    others = {url.rstrip("/") for url in urls}
    return [f"--extra-index-url {url}" for url in sorted(others - {_public()} if others else others)]


def origin(url: str) -> str:
    """Returns the comment that restricts a line of a lock to its private index; empty for the public one."""
    return f"{ORIGIN}{url.rstrip('/')}" if "://" in url and options([url]) else ""


@cache
def _public() -> str:
    """Returns uv's default index."""
    result = subprocess.run(
        [find_uv_bin(), *COMPILE],
        input="",
        env={name: value for name, value in os.environ.items() if not name.startswith("UV_")},
        capture_output=True,
        text=True,
        check=True,
    )
    return result.stdout.split()[1].rstrip("/")
