"""The text of `bulkhead COMMAND --help`: usage, operands, options and an example."""

import inspect
import textwrap
from typing import Any

from bulkhead.cli import namespace
from bulkhead.cli.options import short_name

WIDTH = 80
# Invoke takes short flags from the letters of an option's name, but `-h` prints help and `--` ends options.
UNUSABLE_FLAGS = ("h", "-")

# The placeholder of an option's value or of an operand, where that is not its own name.
PLACEHOLDERS = {
    "accept": "TOPICS",
    "allow": "ADDRESSES",
    "app": "NAME",
    "app-directory": "DIRECTORY",
    "assignments": "NAME=VALUE...",
    "bake": "SECONDS",
    "batches": "SIZES",
    "backups": "URL",
    "canary": "COUNT",
    "command": "COMMAND...",
    "dns": "PROVIDER",
    "domain": "NAMES",
    "drain-deadline": "SECONDS",
    "duration": "SECONDS",
    "expire": "ID",
    "for": "DURATION",
    "from": "ENVIRONMENT",
    "grafana": "DIRECTORY",
    "grep": "PATTERN",
    "into": "DIRECTORY",
    "limit": "COUNT",
    "lines": "COUNT",
    "live": "ENVIRONMENT",
    "max-failed": "COUNT",
    "network": "CIDR",
    "on-failure": "ACTION",
    "passfile": "FILE",
    "reason": "TEXT",
    "request": "ID",
    "since": "TIME",
    "skip": "HOSTS",
    "slower-than": "DURATION",
    "stop": "ID",
    "to": "TIME",
    "until": "TIME",
    "uploads": "URL",
    "wait": "SECONDS",
    "what": "TARGET",
    "where": "SOURCE",
    "without-lock": "REASON",
}
COMMAND_PLACEHOLDERS = {
    ("deploy", "source"): "DIRECTORY",
    ("preview.up", "source"): "DIRECTORY",
    ("new", "app"): "SOURCE",
    ("converge", "limit"): "PATTERN",
    ("db.restore", "into"): "HOST",
    ("drill", "what"): "DRILL",
    ("lab.up", "hosts"): "COUNT",
    ("repos.move", "name"): "REPOSITORY",
    ("secrets.rekey", "name"): "ENVIRONMENT",
    ("settings.unset", "names"): "NAME...",
}

# The arguments of each command's example.
EXAMPLES = {
    "app.add": "../blog --domain blog.example.org",
    "app.remove": "blog",
    "app.delete": "blog",
    "alerts.test": "",
    "app.check": "",
    "app.inspect": "../shop",
    "app.restart": "",
    "app.run": "python manage.py createsuperuser",
    "app.runs": "--stop 5f3a9c1e",
    "app.warnings": "",
    "brokers.restart": "--dry-run",
    "check": "",
    "cloud.apply": "--dry-run",
    "cloud.destroy": "--dry-run",
    "cloud.plan": "",
    "cloud.policies": "",
    "cloud.replace": "db2",
    "converge": "load_balancers --dry-run",
    "dashboard": "--no-browser --port 8080",
    "db.backup": "--full",
    "db.cleanup": "--dry-run",
    "db.copy": "--from production",
    "db.drill": "db2",
    "db.dump": "shop.dump",
    "db.import": "postgresql://shop@old.example.org/shop --passfile ~/.pgpass",
    "db.patch": "--dry-run",
    "db.promote": "db3 --dry-run",
    "db.reinit": "db2",
    "db.restore": "--to '10 min ago' --table shop_order",
    "db.shell": "",
    "db.switchover": "db2",
    "dead-letters": "--task shop.mail",
    "dead-letters.discard": "--id 5f3a,9c01",
    "dead-letters.retry": "--task shop.mail",
    "deploy": "--batches 1,50%,100% --bake 60",
    "drain": "app1 --pool web",
    "drill": "acceptance --dry-run",
    "filers.failover": "nfs2",
    "host.add": "app3",
    "host.remove": "host1 --tier databases",
    "host.replace": "db2",
    "lab.down": "",
    "lab.up": "--hosts 3",
    "lb.drain": "host2",
    "lb.failback": "--dry-run",
    "lb.failover": "lb1",
    "lb.invariants": "",
    "lb.patch": "lb2",
    "lb.reload": "lb2",
    "lb.restart": "lb2",
    "lb.undrain": "host2",
    "ledger": "--json",
    "logs": "app_servers --errors --since 10m",
    "new": "shop --hosts 192.0.2.11,192.0.2.12,192.0.2.13 --app ../shop",
    "patch": "databases --dry-run",
    "preview.down": "new-checkout",
    "preview.up": "new-checkout",
    "previews": "",
    "queues": "--json",
    "recover": "--to '2026-12-22 14:05 UTC' --dry-run",
    "releases": "--json",
    "repos.move": "ann/project volume2",
    "rollback": "3bf4cdf9b437",
    "secrets": "--rotate",
    "environment.add": "staging --hosts debian@203.0.113.21",
    "maintenance.on": "--allow 203.0.113.7",
    "maintenance.off": "",
    "db.load": "shop.dump",
    "secrets.rekey": "production",
    "secrets.replace-ca": "--dry-run",
    "secrets.recover": "--dry-run",
    "secrets.edit": "",
    "secrets.set": "EMAIL_URL",
    "settings": "",
    "settings.apply": "--dry-run",
    "settings.set": "LOG_LEVEL=info SITE_NAME='My shop'",
    "settings.unset": "LOG_LEVEL",
    "settings.import": "../shop/.env",
    "silence": "db2 --for 2h --reason 'replacing a disk'",
    "ssh": "host1",
    "status": "--json",
    "undrain": "app1",
    "uploads.import": "../media",
    "volumes": "--json",
    "volumes.backup": "volume1",
    "volumes.confirm": "volume1",
    "volumes.drill": "volume1",
    "volumes.evacuate": "volume1",
    "volumes.restore": "volume1 repositories/17 --to 14:05",
    "workers.restart": "--dry-run",
}


def usage(command: str) -> str:
    """The command with its operands, such as `bulkhead drain HOST [OPTIONS]`."""
    command = short_name(command)
    operands, options = operands_and_options(command)
    parts = [
        f"[{placeholder(command, operand)}]"
        if operand.name == namespace[command].optional_operand
        else placeholder(command, operand)
        for operand in operands
    ]
    if options:
        # After app.run's operand, options belong to the application's command.
        parts.insert(0 if command == "app.run" else len(parts), "[OPTIONS]")
    return " ".join(["bulkhead", command, *parts])


def command_help(command: str) -> str:
    command = short_name(command)
    operands, options = operands_and_options(command)
    tables = {
        "Operands": [(placeholder(command, operand), operand.help) for operand in operands],
        "Options": [(_flags(command, option), option.help) for option in options],
    }
    width = max((len(label) for rows in tables.values() for label, _ in rows), default=0)
    paragraphs = (inspect.getdoc(namespace[command]) or "").split("\n\n")
    sections = [f"Usage: {usage(command)}", *(_wrap(paragraph) for paragraph in paragraphs)]
    sections += [
        "\n".join([f"{title}:", *(_wrap(text, f"  {label:{width}}  ") for label, text in rows)])
        for title, rows in tables.items()
        if rows
    ]
    sections.append(f"Example:\n  bulkhead {command} {EXAMPLES[command]}".rstrip())
    return "\n\n".join(sections)


def operands_and_options(command: str) -> tuple[list[Any], list[Any]]:
    """The command's operands, in order, and its options."""
    task = namespace[command]
    arguments = {argument.name: argument for argument in task.get_arguments()}
    operands = [arguments.pop(name) for name in (*task.positional, task.optional_operand) if name]
    return operands, list(arguments.values())


def placeholder(command: str, argument: Any) -> str:
    name: str = argument.names[0]
    return COMMAND_PLACEHOLDERS.get((command, name)) or PLACEHOLDERS.get(name, name.upper())


def _flags(command: str, option: Any) -> str:
    short = "".join(f"-{letter}, " for letter in option.nicknames if letter not in UNUSABLE_FLAGS)
    value = f" {placeholder(command, option)}" if option.takes_value else ""
    return f"{short:4}--{option.names[0]}{value}"


def _wrap(text: str, label: str = "") -> str:
    return textwrap.fill(
        text,
        WIDTH,
        initial_indent=label,
        subsequent_indent=" " * len(label),
        break_long_words=False,
        break_on_hyphens=False,
    )
