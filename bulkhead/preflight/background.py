"""Rules for long-running commands, schedules and timers."""

from collections.abc import Iterator, Sequence

from bulkhead.config.description.application import Application
from bulkhead.config.problem import Problem, listed
from bulkhead.node.application.schedule import parse_schedule
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    application = cluster.application
    if application is None:
        return []
    return [
        *_hosts(cluster, application),
        *_cron_expressions(cluster, application),
        *_schedulers(cluster, application),
    ]


def _hosts(cluster: Cluster, application: Application) -> Iterator[Problem]:
    for kind in ("processes", "timers"):
        names = getattr(application, kind)
        if names and not cluster.group("workers"):
            yield Problem(
                cluster.at(kind),
                f"there are {kind} ({listed(names)}), but no workers",
                kind,
                f"Add hosts to the group {cluster.group_name('workers')}, or remove the {kind}.",
            )


def _cron_expressions(cluster: Cluster, application: Application) -> Iterator[Problem]:
    for kind in ("schedules", "timers"):
        for name, entry in getattr(application, kind).items():
            try:
                parse_schedule(entry.cron, entry.every_seconds)
            except ValueError as error:
                yield Problem(
                    cluster.at(kind, name, "cron"),
                    f"{entry.cron!r} is never due: {error}",
                    str(entry.cron),
                    "Write minute, hour, day, month and weekday as in crontab(5), for example 15 3 * * *.",
                )


def _schedulers(cluster: Cluster, application: Application) -> Iterator[Problem]:
    for name, process in application.processes.items():
        if not process.single and _is_celery_beat(process.command):
            yield Problem(
                cluster.at("processes", name),
                f"{name} runs `celery beat` on every worker host, and each would send all scheduled tasks",
                name,
                "Add `single: true`, so that only one runs in the cluster.",
            )
    # A scheduler class of the application's own may report to systemd.
    command = application.beat or ()
    has_own_class = any(argument.startswith(("-S", "--scheduler")) for argument in command)
    if _is_celery_beat(command) and not has_own_class:
        yield Problem(
            cluster.at("beat"),
            "`celery beat` does not report when it is ready, so a deploy would refuse it",
            "beat",
            f"Move it to processes: beat: {{command: [{', '.join(command)}], single: true}}.",
        )


def _is_celery_beat(command: Sequence[str]) -> bool:
    return bool(command) and {"celery", "beat"} <= {command[0].rpartition("/")[2], *command}
