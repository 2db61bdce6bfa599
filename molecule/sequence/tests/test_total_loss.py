"""Every host but the backup host is lost, and so is the controller's release store."""

import shutil
import subprocess

from bulkhead.config.inventory import load, store_of
from tests.sequence.cluster import Cluster
from tests.sequence.operations import BACKUP_HOST, first_backup

FAILING_MIGRATION = """\
from django.db import migrations

class Migration(migrations.Migration):
    dependencies = [("entries", "0001_initial")]
    operations = [migrations.RunSQL("SELECT 1 / 0")]
"""


def test_recover_restores_the_rows_and_the_last_live_revision() -> None:
    cluster = Cluster(load())
    source = cluster.state_directory / "journal"

    def commit() -> None:
        identity = ("-c", "user.name=Test", "-c", "user.email=test@example.org")
        for arguments in (
            ("init", "-q"),
            ("add", "."),
            (*identity, "commit", "-qm", "Change", "--allow-empty"),
        ):
            subprocess.run(["git", "-C", source, *arguments], check=True)

    (source / "NOTES").write_text("A change, so that this commit is a new release.\n")
    commit()
    cluster.bulkhead("deploy", "--app=journal", "--bake", "0", "--yes")
    release, edition = cluster.deployed_release_id(), cluster.read("/")["edition"]
    first_backup(cluster)
    with cluster.write_load():
        cluster.wait_for_write()
    rows = [sorted(own.read("/rows")) for own in cluster.applications]
    (source / "edition").write_text(f"{edition + 1}\n")
    (source / "entries/migrations/0002_fails.py").write_text(FAILING_MIGRATION)
    commit()
    archive = "cd / && sudo -u postgres pgbackrest --stanza=sequence check"  # waits for PostgreSQL's archiver
    cluster.run("ssh", "-F", str(cluster.state_directory / "ssh_config"), cluster.primary(), archive)
    lost = [cluster.containers.container(host) for host in cluster.inventory.everyone if host != BACKUP_HOST]
    cluster.run("podman", "rm", "--force", "--time=0", *lost)
    shutil.rmtree(store_of(cluster.inventory))

    cluster.run("ansible-playbook", "lab/create.yml")
    cluster.bulkhead("recover", "--yes")

    assert cluster.deployed_release_id() == release
    assert cluster.read("/")["edition"] == edition
    assert [sorted(own.read("/rows")) for own in cluster.applications] == rows
