"""Logs in to RabbitMQ as the application."""

from __future__ import annotations

import ssl
from typing import Any

from bulkhead.node.probes.logins import TIMEOUT_SECONDS, refusal


def broker_login(settings: dict[str, Any]) -> str | None:
    return refusal(_log_in, settings)


def _log_in(environment: dict[str, str]) -> str | None:
    import amqp

    address = environment["BROKER_ADDRESSES"].split(",")[0]
    connection = amqp.Connection(
        address,
        userid=environment["BROKER_USER"],
        password=environment["BROKER_PASSWORD"],
        login_method="PLAIN",
        virtual_host=environment["BROKER_VHOST"],
        ssl={
            "ca_certs": environment["BROKER_CA_FILE"],
            "cert_reqs": ssl.CERT_REQUIRED,
            "server_hostname": address.rpartition(":")[0].strip("[]"),
        },
        connect_timeout=TIMEOUT_SECONDS,
    )
    try:
        connection.connect()
        connection.close()
    except amqp.AMQPError as error:
        return str(error.reply_text).partition(". ")[0] if error.reply_code else None
    finally:
        connection.collect()
    return None
