"""Sends a test notification from a host that has no Alertmanager yet. Prints why it failed, or nothing.

It reads `receiver`, an entry of monitor_receivers with all fields, its `secret`, and the `text` to send.
"""

import base64
import json
import smtplib
import ssl
import uuid
from email.message import EmailMessage
from email.utils import formatdate, make_msgid
from http.client import HTTPException
from typing import Any
from urllib.parse import unquote, urlsplit
from urllib.request import HTTPRedirectHandler, Request, build_opener

SECONDS = 15
IMPLICIT_TLS_PORT = 465
NAME = "TestNotification"


class _NoRedirects(HTTPRedirectHandler):
    """urllib would repeat the request as a GET, without the notification."""

    def redirect_request(self, *_: Any) -> None:
        return None


def _post(url: str, body: object) -> None:
    parts, headers = urlsplit(url), {"Content-Type": "application/json", "User-Agent": "Bulkhead"}
    login, _, server = parts.netloc.rpartition("@")
    if login:
        credentials = f"{unquote(parts.username or '')}:{unquote(parts.password or '')}"
        headers["Authorization"] = f"Basic {base64.b64encode(credentials.encode()).decode()}"
    request = Request(parts._replace(netloc=server).geturl(), json.dumps(body).encode(), headers)  # noqa: S310 - HTTP
    build_opener(_NoRedirects).open(request, timeout=SECONDS).close()


def _mail(receiver: dict[str, Any], password: str, text: str) -> None:
    message = EmailMessage()
    message["From"], message["To"], message["Subject"] = receiver["sender"], ", ".join(receiver["to"]), NAME
    message["Date"], message["Message-ID"] = formatdate(), make_msgid()
    message.set_content(text)
    server, port, context = receiver["server"], receiver["port"], ssl.create_default_context()
    with (
        smtplib.SMTP_SSL(server, port, timeout=SECONDS, context=context)
        if port == IMPLICIT_TLS_PORT
        else smtplib.SMTP(server, port, timeout=SECONDS)
    ) as smtp:
        if port != IMPLICIT_TLS_PORT:
            smtp.starttls(context=context)
        if receiver["user"]:  # smtplib's login() cannot send a password outside of ASCII
            smtp.ehlo_or_helo_if_needed()
            if password.isascii():
                smtp.login(receiver["user"], password)
            else:
                login = base64.b64encode(f"\0{receiver['user']}\0{password}".encode()).decode()
                code, reply = smtp.docmd("AUTH", f"PLAIN {login}")
                if code != 235:
                    raise smtplib.SMTPAuthenticationError(code, reply)
        if refused := smtp.send_message(message):
            raise smtplib.SMTPRecipientsRefused(refused)


def send(receiver: dict[str, Any], secret: str, text: str) -> None:
    if receiver["kind"] == "email":
        _mail(receiver, secret, text)
    elif receiver["kind"] == "slack":
        _post(secret, {"text": text})
    elif receiver["kind"] == "pagerduty":
        payload = {"summary": text, "source": "Bulkhead", "severity": "info"}
        event = {"routing_key": secret, "dedup_key": uuid.uuid4().hex, "payload": payload}
        for action in ("trigger", "resolve"):
            _post(receiver["url"], {**event, "event_action": action})
    else:
        labels, annotations = {"alertname": NAME, "severity": "test"}, {"summary": text}
        alert = {"status": "firing", "labels": labels, "annotations": annotations}
        common = {"groupLabels": labels, "commonLabels": labels, "commonAnnotations": annotations}
        _post(secret, {"version": "4", "status": "firing", "alerts": [alert], **common})


def main(request: dict[str, Any]) -> None:
    try:
        send(request["receiver"], request["secret"], request["text"])
    except OSError as error:
        print(str(error) or type(error).__name__)
    except (HTTPException, ValueError) as error:  # its text may quote the URL
        print(type(error).__name__)
