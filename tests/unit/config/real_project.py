"""A project in which commands run in this process. The rollout is a fake."""

from bulkhead.cli import namespace
from bulkhead.cli.program import Bulkhead
from bulkhead.config import inventory
from bulkhead.operations.commands.deploy import environment

SHARED = "inventories/shared/group_vars/all/application.yml"
DESCRIPTION = """\
---
application:
  name: shop
  source: ../shop
  wsgi: shop.wsgi:application
  environment:
    TZ: UTC  # of the office
  secrets: [MAILER]
application_environment: {HOSTS: "{{ public_hosts | first }}"}  # per environment
"""


class Project:
    def __init__(self, root):
        self.root, self.requests, self.error = root, [], None

    def roll_out(self, _inventory, _connections, request):
        self.requests.append(request)
        self.during = self.files()
        if self.error:
            raise self.error

    def run(self, *arguments, code=0):
        try:
            Bulkhead(namespace=namespace).run(["bulkhead", "--env", "production", *arguments])
        except SystemExit as stopped:
            result = stopped.code
        else:
            result = 0
        assert result == code

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def files(self):
        return {path: path.read_bytes() for path in (self.root / "inventories").rglob("*.yml")}

    def deployed(self, app="shop"):
        """The settings that the next deploy gives a host."""
        own = inventory.load().for_application(app)
        host = own.hosts("app_servers")[0]
        return environment.of_hosts(own, [host], only_secrets=False)[host.name]
