"""Checks the alerting rules with the monitors' promtool, and runs the cases of alert_cases.py.

Each case is an environment of one Prometheus. That is fast, and shows that the rules keep environments apart.
"""

import json
import re
import shutil
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from alert_cases import CASES, Case
from simulated_cluster import changed, input_series, selector

from scripts.alert_reference import RULES, alerts


def timeline(case: Case) -> range:
    """Few steps, because promtool evaluates every rule at each one."""
    seconds = case.seconds or max(60, alerts()[case.alerts[0]].for_seconds)
    step = case.step_seconds or (60 if seconds <= 360 else 300 if seconds <= 1800 else 3600)
    return range(0, seconds + step, step)


def expect(expression: str, names: list[str], seconds: int) -> dict[str, Any]:
    samples = [{"labels": selector("", alertname=name), "value": 1} for name in names]
    return {
        "expr": f"group by (alertname) ({expression})",
        "eval_time": f"{seconds}s",
        "exp_samples": samples,
    }


def checks(name: str, case: Case) -> Iterator[dict[str, Any]]:
    end = timeline(case)[-1]
    firing = selector("ALERTS", environment=name, alertstate="firing")
    yield expect(f"last_over_time({firing}[{end + 1}s])", case.alerts, end)
    yield expect(firing, [] if case.ends else case.alerts, end)
    # The alert has every label that its annotations use.
    for alert in [] if case.ends else case.alerts:
        used = set(re.findall(r"(?<!with )\$labels\.(\w+)", " ".join(alerts()[alert].annotations.values())))
        matchers = "".join(f', {label}!=""' for label in sorted(used))
        yield expect(f'ALERTS{{environment="{name}", alertname="{alert}"{matchers}}}', [alert], end)


def test_every_alert_has_a_case() -> None:
    assert {"Heartbeat", *(name for case in CASES.values() for name in case.alerts)} == set(alerts())


def test_promtool_accepts_the_rules_and_their_cases(checker: Any, checked_directory: Path) -> None:
    rule_files = [
        f"/x/rules/{file.name}" for file in shutil.copytree(RULES, checked_directory / "rules").iterdir()
    ]
    result = checker("promtool", "check", "rules", "--lint-fatal", *rule_files)
    assert result.returncode == 0, result.stdout + result.stderr

    by_step: dict[int, dict[str, Case]] = defaultdict(dict)  # a file has one evaluation interval
    for name, case in CASES.items():
        by_step[timeline(case).step][name] = case
    for step, cases in by_step.items():
        test = {
            "interval": f"{step}s",
            "input_series": [],
            "promql_expr_test": [expect('ALERTS{environment=""}', ["Heartbeat"], 0)],
        }
        for name, case in cases.items():
            test["input_series"] += input_series(changed(case.changes), timeline(case), name)
            test["promql_expr_test"] += checks(name, case)
        file = {"rule_files": rule_files, "evaluation_interval": f"{step}s", "tests": [test]}
        (checked_directory / f"alerts-{step}.yml").write_text(json.dumps(file))
    # With Go's default, collecting garbage takes half of the time.
    result = checker(
        "env", "GOGC=400", "promtool", "test", "rules", *(f"/x/alerts-{step}.yml" for step in by_step)
    )
    assert result.returncode == 0, result.stdout + result.stderr
