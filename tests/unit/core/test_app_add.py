"""`bulkhead app.add` and `check` in a project with three hosts. Neither contacts a host."""

import os
import subprocess

import pytest
import yaml

from bulkhead.config.places import FILES
from bulkhead.projects import files, layout

pytestmark = pytest.mark.real_programs


def test_added_application_passes_the_check_until_it_does_not_fit(tmp_path):
    shop = {"name": "shop", "source": ".", "wsgi": "shop.wsgi:application"}
    hosts = {f"host{n}": {"ansible_host": f"192.0.2.{n}", "node_memory_megabytes": 4096} for n in (1, 2, 3)}
    variables = {"environment_name": "production", "public_names": ["shop.example"], "application": shop}
    production = tmp_path / "inventories/production"
    files.write(
        production,
        {"hosts.yml": layout.hosts_file(hosts, shop), "group_vars/all/all.yml": yaml.safe_dump(variables)},
    )
    (tmp_path / ".vault-password").write_text("password")

    def bulkhead(*arguments):
        environment = {"PATH": os.environ["PATH"], "LANG": "C.UTF-8", "BULKHEAD_PROJECT": str(tmp_path)}
        environment["PYTHONPATH"] = str(FILES)  # this checkout, even if another one is installed
        command = ["bulkhead", "--env", "production", *arguments]
        process = subprocess.run(
            command, env=environment, input="", capture_output=True, text=True, check=False
        )
        return process.returncode, process.stdout + process.stderr

    code, output = bulkhead("app.add", str(FILES / "examples/hello"), "--domain", "hello.example")
    assert code == 0, output
    assert "shop, pool web: 1056 MB" in output  # a ceiling of 1824, less three minimums
    assert "brokers" in yaml.safe_load((production / "hosts.yml").read_text())["all"]["children"]

    file = production / "group_vars/all/applications.yml"
    before = file.read_text()
    output = bulkhead("app.add", "shop", "--domain", "staging.example")[1]
    assert yaml.safe_load(file.read_text())["applications"]["shop_staging"]["site_login"] == {"user": "team"}
    assert "it has no password" not in output
    file.write_text(before)

    entries = yaml.safe_load(file.read_text())
    hello = entries["applications"]["hello"]
    hello["application"]["pools"] = {"web": {"memory_megabytes": 2048, "threads": 200, "port": 8001}}
    hello["public_names"] = ["shop.example"]
    file.write_text(yaml.safe_dump(entries))
    code, output = bulkhead("check")
    assert code == 2
    for problem in (
        "for the application hello",
        "postgres_max_connections",
        "port 8001",
        "domain shop.example",
    ):
        assert problem in output
