"""Sends requests to Prometheus or Alertmanager on this host, with the host's certificate.

Prints a JSON list with the status and the body of each response.
"""

import json
import sys
from typing import Any

from bulkhead.node.http_client import Connection
from bulkhead.node.tls import client_context


def main(call: dict[str, Any]) -> None:
    responses, headers = [], {"Content-Type": "application/json"}
    try:
        connection = Connection(call["address"], call["port"], seconds=call["seconds"], tls=client_context())
        for method, path, body in call["requests"]:
            response = connection.fetch(path, headers, body, method=method, keep_alive=True)
            responses.append([response.status, response.text])
    except OSError as error:
        sys.exit(getattr(error, "strerror", None) or str(error) or type(error).__name__)
    print(json.dumps(responses))
