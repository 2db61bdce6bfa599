"""Source and docs use the field's terms. Only words that are wrong in every context are checked."""

import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
# Patterns for both git and Python, and what to write instead.
REPLACEMENTS = {
    "mend(s|ed|ing)?": "fix, hint",
    "anew": "again, rebuild",
    "way back": "rollback",
    "timetables?": "schedule",
    "one after the other": "one at a time, rolling",
    "type `bulkhead": "run `bulkhead",
}
# The words stay valid as code: in backticks, imports, calls, attributes, fields, keywords and keys.
CODE = re.compile(
    r"`\w+=?`|^ *from \S+ import .*|[./]\w+|\w+[(=]|^ +mends: |\"(mends?|the way back)\"",
)
EXEMPT = (
    "tests/policy/test_wording.py",
    "lab/image/setup",  # editing even a comment rebuilds every lab image
)


def dialect_in(line: str) -> list[str]:
    """What to write instead, for each word of the line that is dialect."""
    test_name = re.match(r"def test_(\w+)", line)
    prose = test_name[1].replace("_", " ") if test_name else CODE.sub("", line)
    return [better for word, better in REPLACEMENTS.items() if re.search(rf"\b{word}\b", prose, re.I)]


@pytest.mark.parametrize(
    ("line", "is_dialect"),
    [
        ('hint="Mend it."', True),
        ("Commands on a timetable.", True),
        ("def test_host_is_made_anew() -> None:", True),
        ("We recommend the amended settings.", False),
        ("The key `mend` is deprecated.", False),
        ("from bulkhead.status import mends", False),
    ],
)
def test_dialect_is_detected_but_code_is_not(line: str, is_dialect: bool) -> None:
    assert bool(dialect_in(line)) is is_dialect


def test_source_and_docs_have_no_dialect() -> None:
    candidates = "|".join(REPLACEMENTS).replace(" ", "[ _]")
    matches = subprocess.run(
        ["git", "grep", "--untracked", "-InEi", candidates, "--", ".", *(f":!{path}" for path in EXEMPT)],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,  # the JSON field `mend` always matches
    ).stdout
    offenders = [
        f"{path}:{number}: write {better}"
        for path, number, line in (match.split(":", 2) for match in matches.splitlines())
        for better in dialect_in(line)
    ]
    assert not offenders, "\n".join(offenders)
