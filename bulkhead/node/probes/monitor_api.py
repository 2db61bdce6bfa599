"""Sends requests to Prometheus or Alertmanager on this host, with the host's certificate.

Prints a JSON list with the status and the body of each response.
"""

import http.client
import json
import ssl
import sys
from typing import Any

PKI = "/etc/bulkhead/pki/"


def main(call: dict[str, Any]) -> None:
    responses = []
    try:
        context = ssl.create_default_context(cafile=PKI + "ca.crt")
        context.load_cert_chain(PKI + "node.crt", PKI + "node.key")
        connection = http.client.HTTPSConnection(
            call["address"], call["port"], timeout=call["seconds"], context=context
        )
        for method, path, body in call["requests"]:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            responses.append([response.status, response.read().decode(errors="replace")])
    except (OSError, http.client.HTTPException) as error:
        sys.exit(getattr(error, "strerror", None) or str(error) or type(error).__name__)
    print(json.dumps(responses))
