"""Finds what runs besides the web server: Celery, its scheduler, and other long-running commands."""

import ast
import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Any

from bulkhead.projects.inspection import limits
from bulkhead.projects.inspection.commands import Command, of_project
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.environment import constant
from bulkhead.projects.inspection.layout import ASIDE, Layout
from bulkhead.projects.inspection.settings import Settings

_NAME = re.compile(r"[a-z][a-z0-9_]{0,30}")
_QUEUE = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
# Other fields of the description cover these.
_SERVERS = re.compile(r"\b(gunicorn|uwsgi|uvicorn|daphne|hypercorn|granian|waitress|runserver\w*)\b")
_IN_BUILD = {"collectstatic", "compilemessages", "compress", "compilescss"}
_DEVELOPMENT = re.compile(r"\b(watch\w*|tailwind|livereload|makemigrations|test|shell\w*)\b")
_LONG_RUNNING = re.compile(r"work|consum|cluster|huey|schedul|beat|listen|daemon|dramatiq|process_|^run")
# Several of these can share a queue. Any other command runs once in the cluster.
_WORKERS = {"rqworker", "rqworker-pool", "db_worker", "rundramatiq", "runworker", "procrastinate"}


def decide(settings: Settings, description: Description) -> None:
    layout = settings.layout
    commands = of_project(layout)
    running: dict[str, dict[str, Any]] = {}
    celery = [command for command in commands if command.is_celery]
    if application := next(_applications(layout), None):
        description.application["celery"] = Line(application)
        queues = _queues(settings, celery, description)
        description.application["queues"] = Line(
            {name: limits.of_queue(name, settings, celery, description) for name in queues}
        )
        _exchanges(layout, queues, description)
        if beat := _beat(settings, application, celery):
            running["beat"] = {"command": beat, "single": True}
    elif celery:
        description.remark(
            f"No Celery application was found. Set `celery` and `queues` for: {celery[0].text}"
        )
    for name, argv in _processes(settings, commands, description):
        if not any(argv == process["command"] for process in running.values()):
            while name in running:
                name = f"{name[:29]}_{len(running)}"
            running[name] = {"command": argv} | ({} if _WORKERS.intersection(argv) else {"single": True})
    if running:
        description.application["processes"] = Line(running, "`single`: one instance in the cluster")
    description.application["migrate"] = Line(_migrate(settings, commands, description))


def _processes(
    settings: Settings, commands: Sequence[Command], description: Description
) -> Iterator[tuple[str, list[str]]]:
    started = set()
    for command in commands:
        arguments = command.management
        task = next(iter(arguments), "")
        is_elsewhere = command.is_celery or _SERVERS.search(command.text) or task in {"migrate", *_IN_BUILD}
        if is_elsewhere or (command.file == "Procfile" and command.name in ("release", "web")):
            continue
        is_python = bool(command.words) and re.fullmatch(
            r"python[\d.]*|rq|dramatiq|huey\S*", command.words[0]
        )
        if command.file != "Procfile" and not arguments and not (is_python and command.file == "compose"):
            continue  # another program, such as a database server
        is_once = command.file == "compose" and not _LONG_RUNNING.search(f"{task} {command.name}")
        if command.needs_shell:
            description.remark(f"Not in `processes`, because it needs a shell: {command.text[:200]}")
        elif is_once or _DEVELOPMENT.search(" ".join(command.words)) or not (arguments or is_python):
            description.remark(f"Add it to `processes` if production needs it: {command.text[:200]}")
        elif command.name != "web":
            argv = [*settings.layout.manage, *arguments] if arguments else command.words
            started.add(task)
            variables = [text for text in command.variables if not text.startswith("DJANGO_SETTINGS_MODULE=")]
            argv = [word for word in argv if not word.startswith("--settings=")]
            yield _identifier(command.name or task), ["env", *variables, *argv] if variables else argv
    for arguments in _implied(settings):
        if not any(task.startswith(arguments[0]) for task in started):
            yield _identifier(arguments[0]), [*settings.layout.manage, *arguments]


def _implied(settings: Settings) -> Iterator[list[str]]:
    """Yields the worker commands of the task queues that the settings configure."""
    apps, tasks = settings.texts("INSTALLED_APPS"), " ".join(settings.texts("TASKS"))
    if "django_rq" in apps:
        tables = [
            statement.value
            for statement in settings.current("RQ_QUEUES")
            if isinstance(statement.value, ast.Dict)
        ]
        queues = [name for table in tables for name in map(constant, table.keys) if isinstance(name, str)]
        job_class = re.search(r"(\S+)\.RQBackend", tasks)
        options = ["--job-class", f"{job_class[1]}.Job"] if job_class else []
        yield ["rqworker", "--with-scheduler", *options, *dict.fromkeys(queues)]
    if re.search(r"Database(Task)?Backend", tasks):
        yield ["db_worker", "--queue-name", "*"]
    for app, task in (
        ("huey.contrib.djhuey", "run_huey"),
        ("django_q", "qcluster"),
        ("django_dramatiq", "rundramatiq"),
        ("background_task", "process_tasks"),
    ):
        if app in apps:
            yield [task]


def _migrate(settings: Settings, commands: Sequence[Command], description: Description) -> list[str]:
    """Returns the migration command, including the other commands of a Procfile's `release`."""
    steps = [["migrate", "--noinput"]]
    if any(text.endswith("db.DatabaseCache") for text in settings.texts("CACHES")):
        steps.append(["createcachetable"])
    for command in commands:
        # Only a remark: Compose's files are often for development, and may load sample data.
        is_before_server = _SERVERS.search(command.text) and not _SERVERS.search(" ".join(command.words))
        task = next(iter(command.management), "migrate")
        if is_before_server and task not in {"migrate", *_IN_BUILD} and not re.match("wait|makemigr", task):
            description.remark(f"`manage.py {task}` runs before the server. Add it to `migrate` if needed.")
        if (command.file, command.name) != ("Procfile", "release"):
            continue
        if command.needs_shell or not command.management:
            description.remark(
                f"Add what this release step does to `migrate` or `after`: {command.text[:200]}"
            )
        elif command.management[0] not in {*_IN_BUILD, *(step[0] for step in steps)}:
            steps.append(command.management)
    lines = [[*settings.layout.manage, *step] for step in steps]
    return lines[0] if len(lines) == 1 else ["sh", "-c", " && ".join(map(shlex.join, lines))]


def _sources(layout: Layout) -> Iterator[tuple[str, str]]:
    """The project's modules by name, with their text."""
    for path in layout.tree.below(layout.base, "*.py"):
        if (name := layout.module_of(path)) and not ASIDE & {*path.parts} and "test" not in path.name:
            yield name, layout.tree.text(path)


def _applications(layout: Layout) -> Iterator[str]:
    """Celery applications as `module:app`."""
    for name, text in _sources(layout):
        if variable := re.search(r"^(\w+)(?:: [\w.]+)? = (?:celery\.)?Celery\(", text, re.MULTILINE):
            yield f"{name}:{variable[1]}"


def _queues(settings: Settings, commands: Sequence[Command], description: Description) -> list[str]:
    """Names of the queues; the default comes first."""
    code = "\n".join(text for _, text in _sources(settings.layout) if re.search("celery|_task|_async", text))
    defaults = [settings.value(name) for name in ("CELERY_TASK_DEFAULT_QUEUE", "CELERY_DEFAULT_QUEUE")]
    defaults += re.findall(r"""task_default_queue\s*=\s*["']([^"']+)""", code)
    names = [next((name for name in defaults if isinstance(name, str)), "celery")]
    for setting in ("CELERY_TASK_ROUTES", "CELERY_TASK_QUEUES", "CELERY_ROUTES", "CELERY_QUEUES"):
        text = " ".join(ast.unparse(part.statement.value) for part in settings.parts_of(setting))
        names += re.findall(r"(?:'queue': |Queue\((?:name=)?)'([^']+)'", text)
    names += re.findall(r"""(?:task|apply_async)\([^)]*\bqueue=["']([^"']+)""", code)
    names += re.findall(r"""(?s)task_routes.{0,200}?["']queue["']: ["']([^"']+)""", code)
    for command in commands:
        names += [name.strip() for value in command.option("-Q", "--queues") for name in value.split(",")]
    for name in names:
        if not _QUEUE.fullmatch(name):
            description.remark(f"Add Celery's queue {name} to `queues`, by its real name.")
    return [name for name in dict.fromkeys(names) if _QUEUE.fullmatch(name)]


def _exchanges(layout: Layout, queues: Sequence[str], description: Description) -> None:
    """Warns of exchanges that the brokers refuse (inventories/shared/group_vars/brokers/rabbitmq.yml)."""
    name = description.application["name"].value
    code = "\n".join(text for _, text in _sources(layout))
    for exchange in re.findall(
        r"""(?:\bExchange\((?:name=)?|(?i:default_exchange) ?= ?)["']([\w.-]+)""", code
    ):
        if exchange not in queues and not re.fullmatch(rf"{name}([._-].*)?|celery.*", exchange):
            description.remark(
                f"The workers will NOT start: the brokers refuse the exchange {exchange}. Rename it to "
                f"{name}.{exchange} in the source, or add it to `queues`."
            )


def _beat(settings: Settings, application: str, commands: Sequence[Command]) -> list[str] | None:
    """The command of Celery's scheduler, if there are scheduled tasks."""
    argv = ["celery", "--app", application, "beat"]
    started = [command for command in commands if {"beat", "-B", "--beat"} & {*command.words}]
    for command in started:
        for scheduler in command.option("-S", "--scheduler"):
            if re.fullmatch(r"[\w.:]+", scheduler):
                return [*argv, "--scheduler", scheduler]
    code = "\n".join(text for _, text in _sources(settings.layout))
    if re.search(r"(?i)beat_scheduler\s*=", code):
        return argv
    if "django_celery_beat" in settings.texts("INSTALLED_APPS"):
        return [*argv, "--scheduler", "django"]
    return argv if started or re.search(r"(?i)beat_schedule\b|add_periodic_task", code) else None


def _identifier(name: str) -> str:
    text = re.sub(r"\W+", "_", name.lower()).strip("_")[:31]
    return text if _NAME.fullmatch(text) else "process"
