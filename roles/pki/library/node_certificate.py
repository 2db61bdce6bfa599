"""Ansible module: manages a host's private key and certificate, using only openssl on the host.

It also creates the group that may read the key. Two states, one task each:

- `requested` generates the key if there is none, and reports what is missing. `csr` is empty if the
  existing certificate is valid; `current` is true if nothing has to be installed. Besides `names`, the
  request has those of `kept_names` that the existing certificate has.
- `installed` checks that key, certificate and CAs belong together, then writes them. With `keep_previous`,
  it keeps what it replaces as `NAME.previous`, and returns `pending`, until certificate_reload has reloaded
  the services.

community.crypto signs on the controller. On hosts, its modules would need python3-cryptography, could report
nothing under --check on a host without it, and would take five round trips instead of one.
"""

from __future__ import annotations

import grp
import ipaddress
import os
import re
import shutil
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

KEY, CERTIFICATE, AUTHORITIES = "node.key", "node.crt", "ca.crt"
NEXT_KEY = "node.key.next"  # until its certificate arrives
PREVIOUS = {name: f"{name}.previous" for name in (CERTIFICATE, AUTHORITIES)}
MODES = {KEY: 0o640, NEXT_KEY: 0o600, **dict.fromkeys((*PREVIOUS, *PREVIOUS.values()), 0o644)}
SECONDS_PER_DAY = 86400
CA_WARNING_DAYS = 365


class InputError(Exception):
    """The input is invalid, and nothing was written. The message is one line."""


def canonical(name: str) -> str:
    """A name as a certificate request spells it: IP:... or DNS:..."""
    try:
        return f"IP:{ipaddress.ip_address(name)}"
    except ValueError:
        return f"DNS:{name.lower()}"


def names_in(extension: str) -> set[str]:
    """The names in the output of `openssl x509 -ext subjectAltName`."""
    names = re.findall(r"(?:DNS|IP Address):([^,\s]+)", extension)
    return {canonical(name) for name in names}


class Openssl:
    """The openssl program; secrets reach it on standard input only."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.program = shutil.which("openssl", path="/usr/local/bin:/usr/bin:/bin")
        self.reason = ""

    def __call__(self, *arguments: str, data: str | None = None) -> str | None:
        """Returns openssl's output. On failure, returns None and sets `reason`."""
        code, out, err = self.module.run_command(
            [self.program, *arguments],
            data=data,
            # The host's own openssl.cnf must not add extensions to a request.
            environ_update={"OPENSSL_CONF": "/dev/null", "LC_ALL": "C"},
        )
        message = re.search(r"lookup: ?(.+)", err) or re.search(r"(.+)", err)
        self.reason = message.group(1).strip() if message else f"exit code {code}"
        return out if code == 0 else None

    def key_of_certificate(self, certificate: str) -> str | None:
        return self("x509", "-noout", "-pubkey", data=certificate)

    def names(self, certificate: str) -> set[str]:
        extension = certificate and self("x509", "-noout", "-ext", "subjectAltName", data=certificate)
        return names_in(extension or "")

    def public_key(self, key: str) -> str | None:
        return self("pkey", "-pubout", data=key)

    def accepted(self, certificate: str, authorities: str) -> bool:
        """Whether a peer that trusts only these CAs accepts the certificate today."""
        with tempfile.TemporaryDirectory(dir=self.module.tmpdir) as name:
            chain, trusted = Path(name, "chain"), Path(name, "trusted")
            chain.write_text(certificate, encoding="utf-8")
            trusted.write_text(authorities, encoding="utf-8")
            only = ["-no-CApath", "-no-CAstore", "-CAfile", str(trusted), "-untrusted", str(chain)]
            return self("verify", *only, str(chain)) is not None


class Node:
    """The files in the host's directory, and whether writing them changed anything."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.directory = Path(module.params["directory"])
        self.group: str = module.params["group"]
        self.changed = False
        self.pending = any((self.directory / name).exists() for name in PREVIOUS.values())

    def read(self, name: str) -> str:
        path = self.directory / name
        return path.read_text(encoding="utf-8") if path.exists() else ""

    def gid(self, group: str) -> int:
        try:
            return grp.getgrnam(group).gr_gid
        except KeyError:
            if not self.module.check_mode:
                raise
            return -1  # a real run would have created it by now

    def own(self, path: Path, mode: int, group: str) -> None:
        state, gid = path.stat(), self.gid(group)
        if (state.st_uid, state.st_gid, state.st_mode & 0o7777) == (0, gid, mode):
            return
        self.changed = True
        if not self.module.check_mode:
            os.chown(path, 0, gid)
            path.chmod(mode)

    def create_group(self) -> None:
        try:
            grp.getgrnam(self.group)
        except KeyError:
            self.changed = True
            if not self.module.check_mode:
                self.module.run_command(["groupadd", "--system", self.group], check_rc=True)

    def own_all(self) -> None:
        """Creates the group and the directory, and sets the owner and mode of existing files."""
        self.create_group()
        if not self.directory.is_dir():
            self.changed = True
            if self.module.check_mode:
                return
            self.directory.mkdir(parents=True, mode=0o755)
        self.own(self.directory, 0o755, "root")
        for name, mode in MODES.items():
            if (self.directory / name).exists():
                self.own(self.directory / name, mode, self.group if name == KEY else "root")

    def write(self, name: str, text: str) -> None:
        if not text or self.read(name) == text:
            return
        self.changed = True
        if name in PREVIOUS and self.read(name) and self.module.params["keep_previous"]:
            self.pending = True
            if not self.read(PREVIOUS[name]):
                self.write(PREVIOUS[name], self.read(name))
        if self.module.check_mode:
            return
        handle, path = tempfile.mkstemp(dir=self.directory, prefix=f".{name}.")
        try:
            with os.fdopen(handle, "w", encoding="utf-8") as file:
                file.write(text)
                file.flush()
                os.fsync(file.fileno())
            os.chown(path, 0, self.gid(self.group if name == KEY else "root"))
            Path(path).chmod(MODES[name])
            Path(path).rename(self.directory / name)
        except BaseException:
            Path(path).unlink()
            raise


def renewal_reason(openssl: Openssl, node: Node, names: list[str], authority: str, days: int) -> str:
    """Why the host's certificate must be reissued; empty if it is valid."""
    key, certificate = node.read(KEY), node.read(CERTIFICATE)
    if not key or not certificate:
        return "there is none yet"
    if openssl.key_of_certificate(certificate) != openssl.public_key(key):
        return "it does not belong to the host's key"
    if not openssl.accepted(certificate, authority):
        return f"it fails verification against the CA: {openssl.reason}"
    if openssl("x509", "-noout", "-checkend", str(days * SECONDS_PER_DAY), data=certificate) is None:
        return f"it expires in less than {days} days"
    # HAProxy may serve names of the public certificate from this one, so they are no reason to replace it.
    has, wanted = openssl.names(certificate), {canonical(name) for name in names}
    if not wanted <= has <= wanted | openssl.names(node.read(f"public/{CERTIFICATE}")):
        return "its names differ from pki_names"
    return ""


def request(openssl: Openssl, key: str, names: list[str]) -> str:
    """The certificate signing request. The controller checks that it asks for nothing more."""
    extensions = {
        "subjectAltName": ",".join(canonical(name) for name in names),
        "basicConstraints": "critical,CA:FALSE",
        "keyUsage": "critical,digitalSignature",
        "extendedKeyUsage": "serverAuth,clientAuth",
    }
    added = [argument for name, value in extensions.items() for argument in ("-addext", f"{name}={value}")]
    text = openssl("req", "-new", "-key", "/dev/stdin", "-subj", f"/CN={names[0]}", *added, data=key)
    if text is None:
        raise InputError(f"openssl cannot create a signing request for {', '.join(names)}: {openssl.reason}")
    return text[text.index("-----BEGIN") :]


def requested(openssl: Openssl, node: Node) -> dict[str, object]:
    parameters = node.module.params
    node.own_all()
    days = min(parameters["renew_before_days"], CA_WARNING_DAYS)
    if (
        openssl("x509", "-noout", "-checkend", str(days * SECONDS_PER_DAY), data=parameters["authority"])
        is None
    ):
        node.module.warn(
            f"pki_ca_certificate expires in less than {days} days, and all host certificates stop "
            "working with it. Renew it: docs/certificates.md"
        )
    if parameters["keep_valid"] and openssl.accepted(node.read(CERTIFICATE), parameters["trusted"]):
        is_current = node.read(AUTHORITIES) == parameters["trusted"] and not node.pending
        return {"csr": "", "reason": "", "current": is_current}
    key = node.read(KEY)
    reason = renewal_reason(
        openssl, node, parameters["names"], parameters["authority"], parameters["renew_before_days"]
    )
    if not reason and node.read(AUTHORITIES) != parameters["trusted"]:
        reason = "the trusted CAs have changed"  # Patroni reads them again only with a new certificate
    # Anyone who had the old CA's key may also have a copy of the host's.
    is_new_ca = parameters["replacing_ca"] and not openssl.accepted(
        node.read(CERTIFICATE), parameters["authority"]
    )
    if not key or is_new_ca:
        file = NEXT_KEY if key else KEY
        key = openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256") or ""
        if not key:
            raise InputError(f"openssl cannot generate a private key: {openssl.reason}")
        node.write(file, key)  # under --check it is discarded, but its request is still signed
    has = openssl.names(node.read(CERTIFICATE)) if reason else set()
    kept = [name for name in parameters["kept_names"] if canonical(name) in has]
    return {
        "csr": request(openssl, key, [*parameters["names"], *kept]) if reason else "",
        "kept_names": kept,
        "reason": reason,
        "current": not reason and not node.pending,
    }


def installed(openssl: Openssl, node: Node) -> dict[str, object]:
    parameters = node.module.params
    certificate = parameters["certificate"] or node.read(CERTIFICATE)
    key = parameters["private_key"] or node.read(KEY)
    certified = openssl.key_of_certificate(certificate)
    if certified is None:
        raise InputError("the certificate cannot be read: it must be in PEM format")
    if node.read(NEXT_KEY) and openssl.public_key(node.read(NEXT_KEY)) == certified:
        key = node.read(NEXT_KEY)
    # After a throw-away key under --check there is nothing to compare.
    if parameters["private_key"] or not node.module.check_mode:
        public = openssl.public_key(key)
        if public is None:
            raise InputError("the private key cannot be read: it must be in PEM format, without a password")
        if public != certified:
            raise InputError("the certificate does not belong to the private key")
    if not openssl.accepted(certificate, parameters["trusted"]):
        raise InputError(f"the authorities that the cluster trusts refuse the certificate: {openssl.reason}")
    node.own_all()
    node.write(KEY, key)
    node.write(CERTIFICATE, certificate)
    node.write(AUTHORITIES, parameters["trusted"])
    if not node.module.check_mode:
        (node.directory / NEXT_KEY).unlink(missing_ok=True)
    return {"pending": node.pending}


STATES = {"requested": requested, "installed": installed}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "state": {"type": "str", "choices": list(STATES), "required": True},
            "directory": {"type": "path", "required": True},
            "group": {"type": "str", "required": True},
            "trusted": {"type": "str", "required": True},
            "names": {"type": "list", "elements": "str"},
            "kept_names": {"type": "list", "elements": "str", "default": []},
            "authority": {"type": "str"},
            "replacing_ca": {"type": "bool", "default": False},
            "keep_valid": {"type": "bool", "default": False},
            "keep_previous": {"type": "bool", "default": True},
            "renew_before_days": {"type": "int"},
            "certificate": {"type": "str"},
            "private_key": {"type": "str", "no_log": True},
        },
        required_if=[("state", "requested", ("names", "authority", "renew_before_days"))],
        supports_check_mode=True,
    )
    openssl, node = Openssl(module), Node(module)
    if openssl.program is None:
        # A bare host under --check: otherwise the role has just installed it.
        module.exit_json(changed=True, csr="", reason="there is none yet", current=False)
    try:
        result = STATES[module.params["state"]](openssl, node)
    except InputError as error:
        module.fail_json(msg=f"{error}. Nothing was written to {node.directory}.")
    module.exit_json(changed=node.changed, **result)


if __name__ == "__main__":
    main()
