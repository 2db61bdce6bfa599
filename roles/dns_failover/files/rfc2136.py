#!/usr/bin/python3 -I
"""DNS driver for dynamic updates (RFC 2136), signed with TSIG. docs/network.md describes its arguments."""

import os
import socket
import sys
from urllib.parse import urlsplit

import dns.exception
import dns.message
import dns.name
import dns.query
import dns.rcode
import dns.rdatatype
import dns.tsig
import dns.update

TIMEOUT_SECONDS = 5


def send(message: dns.message.Message) -> dns.message.Message:
    algorithm = os.environ.get("RFC2136_TSIG_ALGORITHM", "hmac-sha256")
    message.use_tsig(
        dns.tsig.Key(os.environ["RFC2136_TSIG_KEY"], os.environ["RFC2136_TSIG_SECRET"], algorithm)
    )
    server = urlsplit(f"//{os.environ['RFC2136_NAMESERVER']}")
    address = str(socket.getaddrinfo(server.hostname, None)[0][4][0])
    response = dns.query.tcp(message, address, TIMEOUT_SECONDS, server.port or 53)
    if response.rcode() not in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN):
        sys.exit(f"the name server responded with {dns.rcode.to_text(response.rcode())}")
    return response


def main(action: str, domain: str, record_type: str, address: str = "", ttl: str = "") -> None:
    name = dns.name.from_text(domain)
    if action == "list":
        for records in send(dns.message.make_query(name, record_type)).answer:
            if (records.name, records.rdtype) == (name, dns.rdatatype.from_text(record_type)):  # no CNAME
                for record in records:
                    print(record, records.ttl)
        return
    response = send(dns.message.make_query(name, "SOA"))
    update = dns.update.UpdateMessage((response.answer or response.authority)[0].name)
    if action == "add":
        update.add(name, int(ttl), record_type, address)
    else:
        update.delete(name, record_type, address)
    send(update)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except (OSError, dns.exception.DNSException) as error:
        sys.exit(str(error))
