"""The command line: names and options only. docs/everyday.md#how-commands-work has the exit codes.

Commands import their modules lazily, so that `status` does not pay for the imports of `deploy`.
"""

import atexit
import gc

from invoke.collection import Collection

from bulkhead.cli import (
    alerts,
    app,
    cloud,
    db,
    dead_letters,
    filers,
    host,
    lb,
    logs,
    maintenance,
    previews,
    project,
    restores,
    settings,
    uploads,
    volume_backups,
)
from bulkhead.cli import operations as on
from bulkhead.cli.options import make_fab_strict

# Most objects are modules, which live until exit. Scanning them takes a tenth of a short command's time.
gc.freeze()
atexit.register(gc.freeze)

make_fab_strict()  # here, so that it also covers an operator's own fabfile

volumes = Collection(
    "volumes", on.evacuate, on.confirm, volume_backups.backup, volume_backups.restore, volume_backups.drill
)
volumes.add_task(on.volumes, "show", default=True)  # `bulkhead volumes`

namespace = Collection(
    on.status,
    logs.logs,
    on.dashboard,
    on.queues,
    on.ledger,
    on.releases,
    on.deploy,
    on.rollback,
    previews.previews,
    on.patch,
    on.drain,
    on.undrain,
    on.drill,
    project.new,
    host.ssh,
    project.check,
    project.converge,
    restores.recover,
    alerts.silence,
    alerts=alerts.collection,
    app=app.collection,
    cloud=cloud.collection,
    host=host.collection,
    lab=Collection("lab", project.up, project.down),
    lb=lb.collection,
    maintenance=maintenance.collection,
    environment=Collection("environment", add=project.add_environment),
    preview=previews.collection,
    db=db.collection,
    dead_letters=dead_letters.collection,
    brokers=Collection("brokers", restart=on.restart_brokers),
    workers=Collection("workers", restart=on.restart_workers),
    secrets=settings.secrets,
    settings=settings.variables,
    filers=filers.collection,
    volumes=volumes,
    uploads=uploads.collection,
    repos=Collection("repos", on.move),
)

# The sections of `bulkhead --help`.
COMMANDS = {
    "Every day": (
        *("status", "logs", "dashboard", "deploy", "rollback", "app.run", "app.restart"),
        *("settings", "settings.set", "secrets.set", "ssh", "db.shell", "converge"),
    ),
    "Start": ("new", "environment.add", "app.inspect", "app.check", "check", "lab.up", "lab.down"),
    "Previews": ("preview.up", "preview.down", "previews"),
    "Several applications": ("app.add", "app.remove", "app.delete"),
    "Settings": ("settings.unset", "settings.apply", "settings.import"),
    "Secrets": ("secrets", "secrets.edit", "secrets.rekey", "secrets.replace-ca", "secrets.recover"),
    "Cloud": ("cloud.plan", "cloud.apply", "cloud.replace", "cloud.destroy", "cloud.policies"),
    "Inspect": ("queues", "volumes", "releases", "ledger", "app.runs", "app.warnings", "lb.invariants"),
    "Alerts": ("alerts.test", "silence"),
    "Hosts": (
        "patch",
        "drill",
        "host.add",
        "host.replace",
        "host.remove",
        "drain",
        "undrain",
        "workers.restart",
        "brokers.restart",
    ),
    "Failed tasks": ("dead-letters", "dead-letters.retry", "dead-letters.discard"),
    "Load balancers": (
        *("maintenance.on", "maintenance.off"),
        *("lb.failover", "lb.failback", "lb.drain", "lb.undrain"),
        *("lb.reload", "lb.restart", "lb.patch"),
    ),
    "Databases": (
        "db.restore",
        "db.drill",
        "db.switchover",
        "db.patch",
        "db.reinit",
        "db.backup",
        "db.dump",
        "db.load",
        "db.import",
        "db.copy",
        "db.cleanup",
    ),
    "Disaster recovery": ("recover", "db.promote"),
    "Uploads and repositories": (
        "uploads.import",
        "filers.failover",
        "repos.move",
        "volumes.evacuate",
        "volumes.confirm",
        "volumes.restore",
        "volumes.backup",
        "volumes.drill",
    ),
}
