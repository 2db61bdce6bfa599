"""What else the project's own deployment provides: cron jobs, entrypoint steps, Debian packages and mail."""

import re
from collections.abc import Iterator

from bulkhead.projects.inspection import database
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.environment import constant
from bulkhead.projects.inspection.layout import ASIDE, DEVELOPMENT, HERE, Layout
from bulkhead.projects.inspection.settings import Settings

_SCHEDULE = r"(?:[\d*/,-]+[ \t]+){4}[\d*/,-]+"
CRON = re.compile(rf"""(?:^|["'])[ \t]*({_SCHEDULE}|@(?:hour|dai|week|month)ly)[ \t]+(\S.*)""", re.MULTILINE)
_NICKNAMES = {"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@weekly": "0 0 * * 0", "@monthly": "0 0 1 * *"}
# Only plain arguments, up to the end of the line or a redirection.
_MANAGE = re.compile(r"""manage\.py((?: +[\w=.:/-]+)+?)(?: *$| *\d?>| *\||["'] *(?:$|[>|]))""")
_TASK = re.compile(r"(?m)(?:manage\.py|django-admin) +([a-z][\w-]+)(?:[^\n;&]*(&) *$)?")
_ROUTINE = re.compile(
    r"(make)?migrat|collectstatic|compilemessages|compress|runserver|check$|show|shell|test|wait"
)
_APT = re.compile(r"\bapt(?:-get)? +(?:-\S+ +)*install ([^&;|\n]*)")
# Programs that applications run, with the same name in Debian 13. Libraries have versions in theirs.
_PROGRAMS = re.compile(
    "ffmpeg|imagemagick|ghostscript|poppler-utils|pandoc|graphviz|gdal-bin|libreoffice|qpdf|tesseract-ocr(-[a-z]{3})?"
)
_NOT_NEEDED = re.compile(
    r".*-dev|build-essential|g(cc|\+\+)|make|pkg-config|curl|wget|gnupg2?|ca-certificates|gettext|python.*|libpq.*"
    r"|postgresql.*|nginx.*|supervisor|cron|nodejs|npm|sudo|vim|nano|tini|locales|tzdata|netcat.*|procps|apt-.*"
)


def decide(settings: Settings, description: Description) -> None:
    _timers(settings, description)
    _entrypoints(settings.layout, description)
    _packages(settings, description)
    if any(re.search(r"\.(console|filebased|locmem)\.", text) for text in settings.texts("EMAIL_BACKEND")):
        description.remark(
            "A deploy stops if EMAIL_BACKEND sends no mail. Set a mail server, or add to `application`: "
            "checks: {waive: [mail]}"
        )


def _texts(layout: Layout, *patterns: str) -> Iterator[tuple[str, str]]:
    """Files for production, without their comments."""
    for path in dict.fromkeys(path for pattern in patterns for path in layout.tree.below(HERE, pattern)):
        words = set(re.split("[/._-]", str(path)))
        if words.isdisjoint({*ASIDE, *DEVELOPMENT, "devcontainer", "github", "py", "js", "md", "html"}):
            yield str(path), re.sub(r"(?m)^\s*#.*\n?", "", layout.tree.text(path)).replace("\\\n", " ")


def _jobs(settings: Settings) -> Iterator[tuple[str, str]]:
    """Each job's schedule and command."""
    for _, text in _texts(settings.layout, "*cron*", "cron*/*", "Dockerfile*"):
        yield from CRON.findall(text)
    for _, text in _texts(settings.layout, "app.json"):
        for entry in re.findall(r"\{[^{}]*\}", text):
            fields = dict(re.findall(r'"(schedule|command)"\s*:\s*"(.*?)(?<!\\)"', entry))
            yield from [(fields["schedule"], fields["command"])] if len(fields) == 2 else []
    for statement in settings.current("CRONJOBS"):  # django-crontab
        jobs = constant(statement.value)
        for job in jobs if isinstance(jobs, list | tuple) else [None]:
            match job:
                case (str(schedule), "django.core.management.call_command", [*arguments]):
                    yield schedule, " ".join(["manage.py", *map(str, arguments)])
                case _:
                    yield "CRONJOBS", str(job or "in the settings")


def _timers(settings: Settings, description: Description) -> None:
    timers: dict[str, object] = {}
    for written, command in dict.fromkeys(_jobs(settings)):
        schedule, match = " ".join(_NICKNAMES.get(written, written).split()), _MANAGE.search(command)
        arguments = match[1].split() if match and command.count("manage.py") == 1 else [""]
        name = arguments[0][:31]
        if re.fullmatch(_SCHEDULE, schedule) and re.fullmatch("[a-z][a-z0-9_]*", name) and name not in timers:
            timers[name] = {"command": [*settings.layout.manage, *arguments], "cron": schedule}
        else:
            description.remark(f"Add this scheduled job to `timers`: {written} {command[:200]}")
    if units := [path for path, _ in _texts(settings.layout, "*.timer", "*.timer.*")]:
        description.remark(f"Add the jobs of these systemd timers to `timers`: {', '.join(units)}")
    if timers:
        description.application["timers"] = Line(timers, "the project's cron jobs, now in UTC")


def _entrypoints(layout: Layout, description: Description) -> None:
    """Only a remark: a step may load sample data, or depend on a condition of the script."""
    described = str([line.value for line in description.application.values()])
    procfiles = "\n".join(text for _, text in _texts(layout, "Procfile"))
    scripts = re.findall(r"(?m)^web: *(?:(?:ba)?sh +)?(?:\S*/)?([\w.-]+)\s*$", procfiles)
    for path, text in _texts(
        layout, "*entrypoint*", "start*", "boot*.sh", "release*.sh", "run*.sh", *scripts
    ):
        fields = {
            task: "processes" if in_background else "migrate"
            for task, in_background in _TASK.findall(text)
            if not _ROUTINE.match(task) and task not in described
        }
        for field in dict.fromkeys(fields.values()):
            tasks = ", ".join(task for task in fields if fields[task] == field)
            description.remark(f"{path} also runs {tasks}. Add those that you need to `{field}`.")


def _packages(settings: Settings, description: Description) -> None:
    layout, application = settings.layout, description.application
    lists = [text for _, text in _texts(layout, "Aptfile")]
    lists += [
        names for _, text in _texts(layout, "Dockerfile*", "*.Dockerfile") for names in _APT.findall(text)
    ]
    names = re.findall(r"(?<!\S)([a-z0-9][a-z0-9+.-]+)(?:=\S+)?(?!\S)", " ".join(lists))
    if database.is_spatial(settings):
        names.append("gdal-bin")
    packages = [*application.get("packages", Line([])).value, *filter(_PROGRAMS.fullmatch, names)]
    if packages:
        application["packages"] = Line(list(dict.fromkeys(packages)))
    if others := sorted({name for name in names if name not in packages and not _NOT_NEEDED.fullmatch(name)}):
        description.remark(
            f"The project also installs {', '.join(others)}. Add those that it uses to `packages`."
        )
