"""Commands for a project, its environments and the lab."""

from typing import Any

from invoke.context import Context

from bulkhead.cli.operations import OVERWRITE
from bulkhead.terminal.tasks import operation

ENVIRONMENT_HELP: dict[str, Any] = {
    "domain": "The site's DNS names, comma-separated. They get certificates from Let's Encrypt.",
    "network": "Network between the hosts, such as 10.0.0.0/16. Default: their shared private one.",
    "uploads": "Bucket for the application's uploads, as https://ENDPOINT/BUCKET, or object-store.",
    "yes": "Trust unknown SSH host keys without asking.",
    "notify": "Who gets alerts: an email address, a webhook's URL, slack, webhook, pagerduty or none.",
    "smtp": "Mail server for --notify, as [USER@]HOST[:PORT].",
    "backups": "Bucket for the backups, as https://ENDPOINT/BUCKET, or none.",
    "dns": "DNS provider that takes a dead host out of --domain: cloudflare, hetzner or none.",
}


@operation(
    directory="The project's directory. It must be new or empty.",
    hosts="1 or 3 empty Debian hosts, as comma-separated [USER@]HOST[:PORT]. Default: an example to edit.",
    app="Directory or Git URL of a Django project. Default: a small example.",
    app_directory="Subdirectory of --app that contains the project, if there are several.",
    **ENVIRONMENT_HELP,
)
def new(
    _context: Context,
    directory: str,
    hosts: str | None = None,
    domain: str | None = None,
    app: str | None = None,
    app_directory: str | None = None,
    network: str | None = None,
    uploads: str | None = None,
    yes: bool = False,
    notify: str | None = None,
    smtp: str | None = None,
    backups: str | None = None,
    dns: str | None = None,
) -> None:
    """Create a project: inventory, application description and secrets."""
    from bulkhead.projects.new.run import Request, operate

    offsite = (notify, smtp, backups, dns)
    operate(Request(directory, hosts, domain, app, app_directory, network, uploads, yes, *offsite))


new.short_flags = {}  # its --app is a source, and has -a


@operation(
    name="The environment's name, such as staging.",
    hosts="1 or 3 empty Debian hosts, as comma-separated [USER@]HOST[:PORT].",
    **ENVIRONMENT_HELP,
)
def add_environment(
    _context: Context,
    name: str,
    hosts: str | None = None,
    domain: str | None = None,
    network: str | None = None,
    uploads: str | None = None,
    yes: bool = False,
    notify: str | None = None,
    smtp: str | None = None,
    backups: str | None = None,
    dns: str | None = None,
) -> None:
    """Add an environment to the project, with its own hosts and secrets."""
    from bulkhead.config.places import project
    from bulkhead.projects.new import run

    offsite = (notify, smtp, backups, dns)
    request = run.Request(str(project()), hosts, domain, None, None, network, uploads, yes, *offsite)
    run.add_environment(name, request)


add_environment.short_flags = new.short_flags = {"hosts": []}  # -h is help


@operation(
    file="Secrets file. Default: group_vars/all/secrets.yml of the environment.",
    rotate="Also rotate all service passwords. The next converge applies them without downtime.",
    revoke="Remove your monitoring's old passwords after a rotation. The next converge revokes them.",
)
def secrets(_context: Context, file: str | None = None, rotate: bool = False, revoke: bool = False) -> int:
    """Generate missing secrets, encrypted with Ansible Vault."""
    from bulkhead.projects.files import generate_secrets

    return generate_secrets(file, rotate=rotate, revoke=revoke)


@operation()
def check(_context: Context) -> None:
    """Validate the inventory, without contacting any host."""
    from bulkhead.operations.skeleton.playbooks import check as operate

    operate()
    print("The inventory is valid. No host was contacted.")


@operation(
    optional_operand="tier",
    tier="One tier's playbook, such as databases or load_balancers. Default: all.",
    limit="Only these hosts or groups, as an Ansible pattern.",
    dry_run="Show what would change, and change nothing.",
    start_empty="Create an empty database even if backups of an earlier one exist. They are kept.",
    full="Run every play, also those whose hosts and settings are unchanged.",
    yes="Do not ask before a step that cannot be undone.",
    accept="Do not ask about these topics, with commas: ports, disks, uploads, settings, rabbitmq.",
    overwrite=OVERWRITE,
)
def converge(
    _context: Context,
    tier: str | None = None,
    limit: str | None = None,
    dry_run: bool = False,
    start_empty: bool = False,
    full: bool = False,
    yes: bool = False,
    accept: str | None = None,
    overwrite: bool = False,
) -> None:
    """Bring hosts to the state that the inventory describes."""
    from bulkhead.operations.commands.converge.run import converge as operate

    operate(
        tier,
        limit=limit,
        dry_run=dry_run,
        start_empty=start_empty,
        full=full,
        yes=yes,
        accept=accept,
        overwrite=overwrite,
    )


@operation(
    volumes="Add filers for repositories (needs 10 GiB of memory).",
    hosts="1 or 3 hosts that each run every tier, or 7 and more with light application servers.",
)
def up(_context: Context, volumes: bool = False, hosts: str | None = None) -> int:
    """Start or repair a cluster on this machine, and deploy to it."""
    from bulkhead.projects.lab import run

    return run("up", volumes=volumes, hosts=hosts)


up.short_flags = new.short_flags


@operation()
def down(_context: Context) -> int:
    """Remove the lab's hosts, network and files."""
    from bulkhead.projects.lab import run

    return run("down")
