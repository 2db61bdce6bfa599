"""Which series of RabbitMQ a project has chosen, and which one wrote a broker's data."""

import re

Series = tuple[int, int]

DEFAULT = "4.2"  # as in the role's defaults


def choice(version: object) -> str:
    """The value of `rabbitmq_version` as text. An empty one means the default."""
    return str(version or DEFAULT)


def series_of(version: str) -> Series | None:
    match = re.match(r"(\d+)\.(\d+)", version)
    return (int(match[1]), int(match[2])) if match else None


def data_series(feature_flags: str) -> Series | None:
    """None for a broker without data. Every series adds a feature flag of its name."""
    names = re.findall(r"rabbitmq_(\d+)\.(\d+)\.0", feature_flags)
    return max(((int(major), int(minor)) for major, minor in names), default=None)


def needs_upgrade(feature_flags: str, version: str) -> bool:
    """Whether that version converts the data irreversibly. True until an upgrade has enabled its flags."""
    data, target = data_series(feature_flags), series_of(version)
    return data is not None and target is not None and data < target
