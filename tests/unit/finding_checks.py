"""Selects findings by code and subject, so that no test depends on a message's wording."""

from typing import Any

from bulkhead.status.audit import Finding


def codes(report: Any) -> list[tuple[str, str]]:
    """The code and subject of every finding of a view or an audit."""
    return [(finding.code, finding.subject) for finding in report.findings]


def finding(report: Any, code: str, subject: str, *values: str) -> Finding:
    """The only finding with this code and subject. Its message must contain the values."""
    assert codes(report).count((code, subject)) == 1, codes(report)
    match: Finding = report.findings[codes(report).index((code, subject))]
    assert all(value in match.what for value in values), match.what
    return match
