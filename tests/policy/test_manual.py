"""The manual agrees with the command line, and with the code that refers to it.

The site's build, in scripts/check, verifies the links between its pages.
"""

import re
import shlex
import subprocess
import tomllib
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest
from markdown.extensions.toc import slugify

from bulkhead.cli import namespace
from scripts import command_reference

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
FENCED = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
# Not `/etc/bulkhead` or `inet bulkhead_firewall`. It ends at a comment, a pipe or the next command.
INVOCATION = re.compile(r"(?:^ *(?:\$ )?|[;:&#] +)bulkhead +([^#|;&\n]+)", re.MULTILINE)
REFERENCE = r"(docs|adr|bench/results)/[a-z0-9/-]+\.md(#[a-z0-9_-]+)?"
# With the number of their values.
GLOBAL_OPTIONS = {"--environment": 1, "--env": 1, "--print-completion-script": 1, "--version": 0}


def invocations(text: str) -> Iterator[str]:
    """Yields the arguments of each command in code blocks and inline code."""
    for block in FENCED.findall(text):
        yield from INVOCATION.findall(block.replace("\\\n", ""))
    for span in re.findall(r"`([^`]+)`", FENCED.sub("", text)):
        line = " ".join(span.split())
        yield from INVOCATION.findall(line)
        if line.partition(" --")[0] in namespace.task_names:  # such as `deploy --resume`
            yield line


@cache
def options() -> dict[str, dict[str, bool]]:
    """Returns each command's flags, and whether they take a value."""
    return {
        name: {"--help": False}
        | {flag: context.flags[flag].takes_value for flag in (*context.flags, *context.flags.aliases)}
        for context in namespace.to_contexts()
        for name in (context.name, *context.aliases)
    }


def unknown_arguments(invocation: str) -> list[str]:
    arguments = shlex.split(invocation)
    while arguments and arguments[0] in GLOBAL_OPTIONS:
        del arguments[: 1 + GLOBAL_OPTIONS[arguments[0]]]
    if not arguments or arguments[0] == "COMMAND":
        return []
    command, *rest = arguments
    if command not in options():
        return [command]
    if command == "app.run" and rest[:1] == ["--detach"]:
        rest = rest[1:]
    if command == "app.run" and rest and not rest[0].startswith("-"):
        return []  # the options belong to the application's command
    unknown, operands = [], []
    while rest:
        name, equals, _ = rest.pop(0).partition("=")
        if not name.startswith("-"):
            operands.append(name)
        elif name not in options()[command]:
            unknown.append(name)
        elif options()[command][name] and not equals:
            del rest[:1]
    task = namespace[command]
    if task.variadic:
        return unknown
    return unknown + operands[len(task.positional) + bool(task.optional_operand) :]


@pytest.mark.parametrize(
    ("text", "unknown"),
    [
        ("```sh\nbulkhead --environment x deploy \\\n  --bake=0 --dryrun  # --comment\n```", ["--dryrun"]),
        ("Run `bulkhead\ndb.restor`, then `db.restore --undo`.", ["db.restor", "--undo"]),
        ("```\n$ bulkhead status --json | jq -r .\n  next: bulkhead undrian app1\n```", ["undrian"]),
        ("`bulkhead drain app1 --pool web app2`", ["app2"]),
    ],
)
def test_misspelt_commands_are_detected(text: str, unknown: list[str]) -> None:
    assert [word for line in invocations(text) for word in unknown_arguments(line)] == unknown


def test_documented_commands_and_options_exist() -> None:
    pages = {*ROOT.glob("*.md"), *DOCS.glob("*.md"), *ROOT.glob("adr/*.md"), *ROOT.glob("examples/*/*.md")}
    pages.remove(command_reference.PAGE)  # its usage lines are not shell commands
    mistakes = [
        f"{page.name}: bulkhead {line}"
        for page in sorted(pages)
        for line in invocations(page.read_text())
        if unknown_arguments(line)
    ]
    assert mistakes == []


def test_command_reference_is_current() -> None:
    assert command_reference.PAGE.read_text() == command_reference.page(), "run `make docs`"


def test_navigation_lists_every_page() -> None:
    navigation = tomllib.loads((ROOT / "zensical.toml").read_text())["project"]["nav"]
    listed = set(re.findall(r"[\w/-]+\.md", str(navigation)))
    assert listed == {page.name for page in DOCS.glob("*.md")}


@cache
def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.+)", FENCED.sub("", page.read_text()), re.MULTILINE)
    return {slugify(heading, "-") for heading in headings}


def test_references_to_the_manual_resolve() -> None:
    """Messages, alerts, comments and the README name its pages and sections."""
    search = ["git", "grep", "--untracked", "-IhoE", REFERENCE, "--", ":!tests"]
    references = set(subprocess.check_output(search, cwd=ROOT, text=True).split())
    broken = []
    for reference in sorted(references):
        name, _, anchor = reference.partition("#")
        if not (ROOT / name).is_file() or (anchor and anchor not in anchors(ROOT / name)):
            broken.append(reference)
    assert broken == []


def test_figures_of_the_readme_are_on_the_pages_that_it_cites() -> None:
    table = (ROOT / "README.md").read_text().partition("## Figures")[2].partition("\n## ")[0]
    rows = [line.split(" | ") for line in table.splitlines() if line.startswith("| ")][2:]
    assert rows
    page = ""
    for event, result in rows:
        if link := re.search(r"\]\(([^)#]+)", event):  # a row without one continues the previous row
            page = (ROOT / link[1]).read_text()
        figures = re.findall(r"\d+ (?:s\b|of \d+)", result.replace(",", ""))
        figures += [f"{minutes}:" for minutes in re.findall(r"(\d+) min\b", result)]
        assert [figure for figure in figures if not re.search(rf"\b{figure}", page)] == []
