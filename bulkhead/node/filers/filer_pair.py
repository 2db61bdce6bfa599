"""This host's part in a pair of filers (role nfs_server).

watch       the service: serves while the claim in etcd names this host, and keeps the claim up to date
fence       DRBD's handler for a lost peer: returns when this host may continue alone
down        stops serving, and stops DRBD
status      the state, as JSON
take-over   claims the volume for this host. `watch` on both hosts does the rest
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import syslog
import time
from dataclasses import asdict
from typing import Any

from bulkhead.node.errors import REFUSED, Refusal
from bulkhead.node.etcd_gateway import EtcdError
from bulkhead.node.filers import serving, state
from bulkhead.node.filers.claim import Claim, Member, StaleError
from bulkhead.node.filers.state import INCONSISTENT, PRIMARY, FilerState
from bulkhead.node.lease import Members, put, unchanged
from bulkhead.node.processes import capture
from bulkhead.node.waiting import attempts

_ROUND_SECONDS = 1.0
_RETRY_SECONDS = 0.2
_ETCD_SECONDS = 15.0  # several times an election
_ANNOUNCE_SECONDS = 5.0
_RECONNECT_SECONDS = 10.0
# After a boot. If both hosts have lost power, continuing alone would needlessly make the peer stale.
_PEER_SECONDS = 15.0
# A primary that is frozen for this long has probably lost etcd too, and its peer may take the address.
_FROZEN_SECONDS = 10.0
_PEER_IS_OUTDATED = 4  # exit code on which DRBD resumes writes: drbd.conf(5)
_UNAVAILABLE = (OSError, EtcdError)


class _Store:
    """The claim in etcd."""

    def __init__(self, settings: dict[str, Any]) -> None:
        self._etcd = Members(settings["etcd"])
        self._revision = 0

    def read(self) -> Claim | None:
        fields, self._revision = self._etcd.read(self._etcd.prefix).get("claim", (None, 0))
        return Claim(**fields) if fields else None

    def swap(self, claim: Claim) -> bool:
        """Writes the claim, unless it has been written since the last read."""
        key = self._etcd.prefix + "claim"
        success = [{"requestPut": put(key, asdict(claim))}]
        response = self._etcd.call("kv/txn", compare=[unchanged(key, self._revision)], success=success)
        return bool(response.get("succeeded"))


class _Watch:
    def __init__(self, settings: dict[str, Any], member: Member) -> None:
        self._member, self._resource = member, settings["volume"]
        self._store, self._server = _Store(settings), serving.Server(settings)
        self._started = self._thawed = time.monotonic()
        self._announced = self._reconnected = 0.0
        self._logged: dict[str, str] = {}

    def run(self) -> None:
        while True:
            try:
                self._round()
                self._logged.pop("error", None)
            except (Refusal, subprocess.SubprocessError, *_UNAVAILABLE) as error:
                self._log("error", f"<3>{error}")
            time.sleep(_ROUND_SECONDS)  # polls, because mounts, the address and etcd have no common event

    def _log(self, subject: str, line: str, detail: str = "") -> None:
        """Only if the line differs from the last one on its subject."""
        if self._logged.get(subject) != line:
            self._logged[subject] = line
            print(line + detail, file=sys.stderr, flush=True)

    def _round(self) -> None:
        try:
            claim = self._revise()
            self._log("claim", f"etcd has {claim or 'no claim'}")
        except _UNAVAILABLE as error:
            claim = None
            self._log("claim", "<4>cannot use etcd", f": {error}")
        own, now = state.read(), time.monotonic()
        if not own.is_suspended:
            self._thawed = now
        if claim and claim.primary != self._member.name and own.is_primary:
            self._stand_down(own)
        elif own.connection == "StandAlone" and now - self._reconnected > _RECONNECT_SECONDS:
            # DRBD gives up after it has met a former primary, which then reboots.
            self._reconnected = now
            serving.run("drbdadm", "connect", self._resource)
        elif own.is_suspended:
            if own.has_address and now - self._thawed > _FROZEN_SECONDS:
                self._log("step", "<3>writes are frozen: releasing the address")
                self._server.drop_address()
        elif (own.is_primary and not own.is_serving) or (not own.is_primary and self._promote(claim, own)):
            self._server.start()
            self._log("step", "serving")
        elif claim and own.is_serving and now - self._announced > _ANNOUNCE_SECONDS:
            self._announced = now
            self._server.announce()

    def _revise(self) -> Claim | None:
        claim, own = self._store.read(), state.read()
        # DRBD connects two incomplete disks only if both are new, and mkfs needs no initial sync.
        is_new = own.is_connected and own.disk == own.peer_disk == INCONSISTENT
        if is_new and self._member.is_first and self._store.swap(Claim(self._member.name)):
            serving.run("drbdsetup", "new-current-uuid", "--clear-bitmap", "0")
        elif (revised := self._member.revised(claim, own)) and revised != claim:
            self._store.swap(revised)
        else:
            return claim
        return self._store.read()

    def _promote(self, claim: Claim | None, own: FilerState) -> bool:
        if not (self._member.may_run_alone(claim) and own.has_usable_disk) or own.peer_role == PRIMARY:
            return False
        if not own.is_connected:
            is_waiting = claim != self._member.alone and time.monotonic() - self._started < _PEER_SECONDS
            if is_waiting or not self._store.swap(self._member.alone):
                return False
        self._log("step", "becoming the primary")
        serving.run("drbdsetup", "primary", "0")
        return True

    def _stand_down(self, own: FilerState) -> None:
        self._log("step", f"{self._member.peer} has claimed the volume: becoming the standby")
        try:
            if own.is_suspended:
                raise Refusal("writes are frozen")
            self._server.stop()
        except Refusal as error:
            self._server.drop_address()
            self._log("step", f"<2>{error}: rebooting, to discard writes that were never acknowledged")
            serving.reboot()


def _fence(store: _Store, member: Member) -> int:
    """DRBD keeps writes frozen on any other exit code, until the peer is back."""
    while not state.read().is_connected:
        try:
            claim = store.read()
            if claim and not member.may_run_alone(claim):
                syslog.syslog(syslog.LOG_ERR, f"may not continue without {member.peer}: etcd has {claim}")
                break
            # Even if it is the same, so that `watch` cannot clear it from an earlier observation.
            if claim and store.swap(member.alone):
                return _PEER_IS_OUTDATED
        except OSError:
            pass  # the next call tries another member
        except EtcdError:  # a converge may bring a new password
            store = _Store(json.loads(state.SETTINGS.read_text()))
        time.sleep(_RETRY_SECONDS)  # until etcd has a leader again
    return 1


def _take_over(store: _Store, member: Member, *, dry_run: bool, accept_data_loss: bool) -> None:
    if capture(["systemctl", "is-active", "filer-watch.service"]).returncode:
        raise Refusal("its filer-watch.service is not running")
    problem = "the claim keeps changing"
    for _ in attempts(seconds=_ETCD_SECONDS, poll_seconds=_RETRY_SECONDS):  # until etcd has a leader again
        try:
            claim = member.taken_over(store.read(), state.read(), accept_data_loss=accept_data_loss)
            if dry_run or store.swap(claim):
                break
        except _UNAVAILABLE as error:
            problem = str(error)
    else:
        raise Refusal(f"it cannot claim the volume in etcd: {problem}")
    if accept_data_loss and not dry_run and state.read().disk == state.OUTDATED:
        serving.run("drbdsetup", "primary", "--force", "0")


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="filer-pair", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("action", choices=("watch", "fence", "down", "status", "take-over"))
    parser.add_argument("--dry-run", action="store_true")
    parser.add_argument("--accept-data-loss", action="store_true")
    options = parser.parse_args(arguments)
    settings = json.loads(state.SETTINGS.read_text())
    member = Member(settings["name"], settings["peer"], settings["is_first"])
    try:
        if options.action == "watch":
            _Watch(settings, member).run()
        elif options.action == "fence":
            return _fence(_Store(settings), member)
        elif options.action == "down":
            if state.read().is_primary:
                serving.Server(settings).stop()
            serving.run("drbdsetup", "down", settings["volume"])
        elif options.action == "status":
            own = state.read()
            print(json.dumps({**asdict(own), "is_serving": own.is_serving}))
        else:
            _take_over(
                _Store(settings), member, dry_run=options.dry_run, accept_data_loss=options.accept_data_loss
            )
    except Refusal as error:
        print(error, file=sys.stderr)
        return error.code if isinstance(error, StaleError) else REFUSED
    return 0
