"""An SMTP server that requires STARTTLS and a password, and stores mail in a maildir."""

import signal
import ssl
import sys

from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import AuthResult

address, port, maildir = sys.argv[1:]
context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
context.load_cert_chain("/etc/bulkhead/pki/node.crt", "/etc/bulkhead/pki/node.key")


def authenticate(_server, _session, _envelope, _mechanism, login):
    return AuthResult(success=login == (b"alerts", b'PRIVATE "mail" $password'), handled=False)


Controller(
    Mailbox(maildir),
    hostname=address,
    port=int(port),
    tls_context=context,
    require_starttls=True,
    auth_required=True,
    authenticator=authenticate,
    auth_exclude_mechanism=["LOGIN"],  # its prompts are not the usual ones, and Alertmanager refuses them
).start()
signal.pause()
