"""The variable monitor_receivers: where Alertmanager sends notifications (docs/monitoring.md)."""

from typing import Annotated, Literal

from pydantic import Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.schema import Model, Name, Port, Text, form

# Alertmanager reads addresses as templates, so they must not contain braces.
Mailbox = Annotated[str, form(r"[\w.+=-]+@[A-Za-z0-9.-]+", "an email address such as ops@example.com")]
Server = Annotated[
    str, form(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?", "a host name or an IPv4 address, without a port")
]
File = Annotated[str, form(r"/[A-Za-z0-9._/-]+", "a path that starts with '/'")]


class Receiver(Model):
    ca_file: File | None = Field(None, description="File on the monitors with the server's CA.")


class AlertReceiver(Receiver):
    severity: Literal["warning", "critical"] = Field(
        "warning", description="The lowest severity that it receives."
    )


class Email(AlertReceiver):
    kind: Literal["email"]
    to: Annotated[tuple[Mailbox, ...], Field(min_length=1)] = Field(
        description="The recipients.", examples=["[ops@example.com]"]
    )
    sender: Mailbox = Field(description="The From address.", examples=["alerts@example.com"])
    server: Server = Field(description="The SMTP server.", examples=["smtp.example.com"])
    port: Port = Field(587, description="Its port: 465 for implicit TLS, any other for STARTTLS.")
    user: Text | None = Field(None, description="The SMTP user. Its password is the receiver's secret.")
    tls: Annotated[bool, Field(strict=True)] = Field(True, description="`false` for a relay without TLS.")

    @model_validator(mode="after")
    def _protects_password(self) -> Email:
        if self.user and not self.tls:
            hint = "Remove `tls: false`, or the user."
            raise PydanticCustomError("form", "must have TLS to send a password", {"hint": hint})
        return self


class Slack(AlertReceiver):
    kind: Literal["slack"]


class Webhook(AlertReceiver):
    kind: Literal["webhook"]


class PagerDuty(AlertReceiver):
    kind: Literal["pagerduty"]
    url: Annotated[str, form(r"https?://[\w.:/-]+", "a URL")] = Field(
        "https://events.pagerduty.com/v2/enqueue", description="The Events API of your service region."
    )


class Heartbeat(Receiver):
    kind: Literal["heartbeat"]


AnyReceiver = Annotated[Email | Slack | Webhook | PagerDuty | Heartbeat, Field(discriminator="kind")]


# What a receiver's entry in monitor_secrets is, if not a URL.
SECRET_KINDS = {"email": "SMTP password", "pagerduty": "integration key"}


class Receivers(Model):
    monitor_receivers: dict[Name, AnyReceiver]
