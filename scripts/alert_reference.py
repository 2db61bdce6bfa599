"""Writes the runbooks and codes of docs/alerts.md from the alerting rules and bulkhead/status/codes.py."""

import re
import sys
import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[1]
RULES = ROOT / "roles/monitor/files/rules"
PAGE = ROOT / "docs/alerts.md"
MARK = "<!-- `make docs` writes the rest of this page. -->\n"
OTHER_CODES = """\
These findings have no alert of their own. Follow the finding's hint, or the runbook of the alert that covers
it. Some findings about volumes appear only in `bulkhead volumes`."""

# Collecting, scraping, evaluating and grouping.
PIPELINE_SECONDS = 120
# Further time for metrics that are updated less often, or that a rule averages.
SLOW_SOURCES = {
    r"bulkhead_(backup_failed|backup_history_lost|wal_archive_gap)": 360,
    r"bulkhead_(cloud_address_misplaced|load_balancer_certificate_days|virtual_address_owners)": 120,
    r"bulkhead_request_queue_seconds_total": 120,
    r"host:up offset 2m": 120,  # only if a host has just died
}
TITLES = {
    "application": "Application",
    "load_balancers": "Load balancers",
    "databases": "Databases",
    "backups": "Backups",
    "brokers": "Brokers",
    "workers": "Workers",
    "caches": "Caches",
    "object_stores": "Object store",
    "volumes": "Volumes",
    "hosts": "Hosts",
    "monitoring": "Operations and monitoring",
}


@dataclass(frozen=True)
class Alert:
    name: str
    file: str  # its stem
    expression: str
    for_seconds: int
    labels: Mapping[str, str]
    annotations: Mapping[str, str]

    @property
    def codes(self) -> list[str]:
        """Its own code, and those of the other findings that it stands for."""
        return [*self.labels.get("code", "").split(), *self.annotations.get("covers", "").split()]

    @property
    def is_suppressed(self) -> bool:
        return self.labels.get("operations") == "suppress"

    @property
    def stated_seconds(self) -> int:
        """The longest time from its condition to its notification."""
        lags = [seconds for pattern, seconds in SLOW_SOURCES.items() if re.search(pattern, self.expression)]
        return self.for_seconds + max(lags, default=0) + PIPELINE_SECONDS

    @property
    def command(self) -> str:
        """Without the environment, and with labels in capitals."""
        command = re.sub(r"--environment \{\{.*?\}\} ", "", self.annotations["command"])
        command = command.partition("{{ with $labels.application")[0]
        return re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda label: label[1].upper(), command)


@cache
def alerts() -> dict[str, Alert]:
    return {
        rule["alert"]: Alert(
            rule["alert"],
            file.stem,
            rule["expr"],
            _seconds(rule.get("for", "0s")),
            rule["labels"],
            rule["annotations"],
        )
        for file in sorted(RULES.glob("*.yml"))
        for group in yaml.safe_load(file.read_text())["groups"]
        for rule in group["rules"]
        if "alert" in rule
    }


def _seconds(duration: str) -> int:
    return int(duration[:-1]) * {"s": 1, "m": 60, "h": 3600}[duration[-1]]


def _duration(seconds: int) -> str:
    hours, rest = divmod(seconds, 3600)
    return f"{hours} h {rest / 60:g} min" if hours else f"{rest / 60:g} min"


def _runbook(alert: Alert) -> str:
    text = alert.annotations["description"]
    if alert.codes:
        severity = alert.labels["severity"] + ", suppressed" * alert.is_suppressed
        text = f"`{alert.codes[0]}` ({severity}, within {_duration(alert.stated_seconds)}). {text}"
    if alert.command != "bulkhead status":
        text += f" Command: `{alert.command}`."
    return f"\n### {alert.name}\n\n{textwrap.fill(text, 120, break_on_hyphens=False)}\n"


def _code_rows() -> Iterator[str]:
    """The codes that head no runbook, with links to the alerts that cover them."""
    from bulkhead.status.codes import Code

    in_runbooks = {(alert.labels.get("code"), alert.labels["severity"]) for alert in alerts().values()}
    for code in Code:
        if (code.name, code.severity) not in in_runbooks:
            names = [alert.name for alert in alerts().values() if code.name in alert.codes]
            links = ", ".join(f"[{name}](#{name.lower()})" for name in names)
            meaning = f"{code.meaning}. {links}".rstrip()
            yield f"| `{code.name}` | {code.severity} | {meaning} |\n"


def _sections() -> Iterator[str]:
    files = {alert.file for alert in alerts().values()}
    assert files == TITLES.keys(), files ^ TITLES.keys()
    for file, title in TITLES.items():
        yield f"\n## {title}\n"
        yield from (_runbook(alert) for alert in alerts().values() if alert.file == file)
    yield f"\n## Codes\n\n{OTHER_CODES}\n\n| code | severity | meaning, and runbook |\n{'| --- ' * 3}|\n"
    yield from _code_rows()


def page() -> str:
    return PAGE.read_text().partition(MARK)[0] + MARK + "".join(_sections())


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    PAGE.write_text(page())
