"""A Gunicorn that is incompatible with the release gate is refused at startup, with a suggested fix."""

import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]
WORKER = """
class ThreadWorker:
    set_accept_enabled = wait_for_and_dispatch_events = accept = notify = None
    handle = handle_request = _cap_keepalive = None
"""


@pytest.mark.parametrize(
    ("version", "worker", "refusal"),
    [
        ("27.0.1", WORKER, ""),
        ("26.1.0", WORKER, "gunicorn 26.1.0 is too old for the release gate: lock gunicorn 27 or newer"),
        # Without it, a stop takes up to the drain deadline.
        ("28.0.0", WORKER.replace(" = _cap_keepalive", ""), "its ThreadWorker has no _cap_keepalive"),
    ],
)
def test_a_gunicorn_without_the_gates_hooks_is_refused(
    tmp_path: Path, version: str, worker: str, refusal: str
) -> None:
    (tmp_path / "gunicorn/workers").mkdir(parents=True)
    (tmp_path / "gunicorn/__init__.py").write_text(f"__version__ = {version!r}\n")
    (tmp_path / "gunicorn/workers/__init__.py").touch()
    (tmp_path / "gunicorn/workers/gthread.py").write_text(worker)
    result = subprocess.run(
        [sys.executable, "-c", "import bulkhead.node.application.gunicorn_worker"],
        env={"PYTHONPATH": f"{tmp_path}:{ROOT}", "RUNTIME_DIRECTORY": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (result.returncode == 0) == (refusal == ""), result.stderr
    assert refusal in result.stderr
