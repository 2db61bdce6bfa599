"""Runs on a member of etcd: calls its JSON gateway as the operations' user, one call at a time.

main() takes the password and, as JSON, {"node_address": ..., "calls": [[path, body], ...]}; it prints the
responses as a JSON list. "$LEASE" in a body stands for the ID of the lease that an earlier call granted. Exit
code 3: etcd refused a call, and its reason is on standard error. Exit code 4: etcd does not respond.
"""

import json
import sys
from typing import Any

from bulkhead.node.errors import REFUSED
from bulkhead.node.etcd_gateway import EtcdError, Gateway

PORT = 2379
AUTHORITY = "/etc/bulkhead/pki/ca.crt"
RESPONSE_SECONDS = 5
USER = "operator"
SILENT = 4


def main(settings: dict[str, Any]) -> None:
    request = json.loads(settings["request"])
    responses = []
    lease = ""
    try:
        gateway = Gateway(f"{request['node_address']}:{PORT}", AUTHORITY, RESPONSE_SECONDS)
        gateway.sign_in(settings.get("user", USER), *settings["passwords"])
        for path, body in request["calls"]:
            text = json.dumps(body).replace("$LEASE", lease)
            responses.append(gateway.call(path, **json.loads(text)))
            lease = str(responses[-1].get("ID", lease))
    except EtcdError as error:
        print(error, file=sys.stderr)
        sys.exit(REFUSED)
    except OSError as error:
        print(f"etcd does not respond: {error}", file=sys.stderr)
        sys.exit(SILENT)
    print(json.dumps(responses))
