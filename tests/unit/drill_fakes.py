"""A sample drill: lb1 froze at 6 s, and lb2 had its addresses 0.4 s later."""

from __future__ import annotations

import random

from bulkhead.config.inventory import VirtualAddress
from bulkhead.operations.commands.drills.load import DATABASE, KEPT, NEW, STREAM, Sample
from bulkhead.operations.commands.drills.recording import Claim, PacketPath, Recording

BEGAN = 1_700_000_000.0
FAULT, TAKEN, THAWED, ENDED = 6.0, 6.41, 16.0, 21.0
ADDRESSES = (
    VirtualAddress("public1", "198.18.0.101", "public", "lb1"),
    VirtualAddress("public2", "198.18.0.102", "public", "lb2"),
    VirtualAddress("internal", "198.18.0.103", "internal", "lb1"),
)
PUBLIC1, PUBLIC2, INTERNAL = (one.address for one in ADDRESSES)
HOME = {"public1": "lb1", "public2": "lb2", "internal": "lb1"}


def empty(**changes: float) -> Recording:
    moments = {"started": 0.0, "fault_at": FAULT, "healed_at": THAWED, "finished": ENDED, **changes}
    return Recording(
        addresses=ADDRESSES,
        balancers=("lb1", "lb2"),
        struck="lb1",
        before=HOME,
        **{name: BEGAN + at for name, at in moments.items()},
    )


def word(at: float, host: str, *owns: str) -> Claim:
    return Claim(BEGAN + at, host, frozenset(owns))


def asked(at: float, milliseconds: float, address: str = PUBLIC1, kind: str = NEW, error: str = "") -> Sample:
    return Sample(
        BEGAN + at, BEGAN + at + milliseconds / 1000, kind, address, error, broken=bool(error) and kind != NEW
    )


def frozen() -> Recording:
    dice = random.Random(7)  # noqa: S311 - the same picture each time
    recording = empty()
    for tick in range(int(ENDED * 4)):
        at = tick / 4 + 0.02
        if not FAULT < at < THAWED:
            recording.claims.append(word(at, "lb1", *((PUBLIC1, INTERNAL) if at < FAULT else ())))
        recording.claims.append(
            word(at, "lb2", *((PUBLIC2,) if at < TAKEN else (PUBLIC1, PUBLIC2, INTERNAL)))
        )
    recording.claims.append(word(TAKEN, "lb2", PUBLIC1, PUBLIC2, INTERNAL))
    for address in (PUBLIC1, INTERNAL):
        recording.reached.append(PacketPath(BEGAN, address, "lb1"))
        recording.reached.append(PacketPath(BEGAN + TAKEN + 0.01, address, "lb2"))
    recording.reached.append(PacketPath(BEGAN, PUBLIC2, "lb2"))
    for address, kind, every in (
        (PUBLIC1, NEW, 0.055),
        (PUBLIC2, NEW, 0.055),
        (PUBLIC1, KEPT, 0.11),
        (PUBLIC2, KEPT, 0.11),
        (INTERNAL, DATABASE, 0.055),
    ):
        at = dice.random() * every
        while at < ENDED - 0.1:
            took = dice.lognormvariate(2.3 if kind == KEPT else 3.0, 0.45)
            error = ""
            if address != PUBLIC2 and FAULT - 0.01 < at < TAKEN:
                # A lost SYN is sent again a second later.
                took = 1000 + dice.random() * 40
                if kind == KEPT:
                    took, error = (TAKEN - at) * 1000 + 210, "ConnectionResetError"
                elif dice.random() < 0.3:
                    took, error = 3000, "TimeoutError: timed out"
            recording.samples.append(asked(at, took, address, kind, error))
            at += every if not (kind == KEPT and error) else took / 1000
    for number in range(2):
        recording.samples.append(asked(FAULT - 3 + number, 3600, PUBLIC1, STREAM, "ConnectionResetError"))
    recording.claims.sort(key=lambda each: each.at)
    return recording
