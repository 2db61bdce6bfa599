"""Runs on a load balancer: sends each argument to HAProxy's runtime API, and prints a JSON list."""

import json
import sys

from bulkhead.node.load_balancers.haproxy_socket import ADMIN_SOCKET, send_command

TIMEOUT_SECONDS = 5


def main(_request: object) -> None:
    try:
        print(json.dumps([send_command(ADMIN_SOCKET, command, TIMEOUT_SECONDS) for command in sys.argv[1:]]))
    except OSError as error:
        sys.exit(str(error))
