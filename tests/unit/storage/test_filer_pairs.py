"""A pair of filers in the inventory, in `status`, and in operations."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock, call

import pytest
from cluster_fakes import HOSTS, facts, gone, inventory
from finding_checks import codes, finding

from bulkhead.cluster import volume_backups
from bulkhead.config.filers import Pair, mounts_of, obstacle_to_moving, pairs_of, volumes_on
from bulkhead.config.tiers import TIERS
from bulkhead.config.volume_backups import backed_up_on
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.filers.state import FilerState
from bulkhead.node.volume_backup import standby, state
from bulkhead.node.volume_backup.settings import Settings, Volume
from bulkhead.operations.commands.hosts.plan import build_plan
from bulkhead.operations.commands.storage.failover import _selected, _successor
from bulkhead.operations.skeleton.membership import REMOVE, REPLACE
from bulkhead.operations.skeleton.service import LiveTier
from bulkhead.operations.tiers.filer_pairs import Pairs
from bulkhead.operations.tiers.filers import _FilerService
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.view import view
from tests.unit.cluster_fakes import ON_EVERY_HOST, parts_of
from tests.unit.config.test_preflight import World
from tests.unit.core.test_hosts import survey

VOLUME = {
    "id": "volume1",
    "filer": "nfs1",
    "peer": "nfs2",
    "address": "192.0.2.60",
    "device": "/dev/vdb",
    "export": "/srv/exports/volume1",
    "quota_gigabytes": 1,
    "state": "active",
}
PAIR = Pair("volume1", ("nfs1", "nfs2"), "192.0.2.60")
GROUPS = {**HOSTS, "filers": ["nfs1", "nfs2"]}
PRIMARY = FilerState(
    "Connected", "Primary", "Secondary", "UpToDate", "UpToDate", has_address=True, runs_nfs=True
)
STANDBY = FilerState("Connected", "Secondary", "Primary", "UpToDate", "UpToDate")
ALONE = replace(PRIMARY, peer_role="Unknown", peer_disk="Outdated")
DESERTED = replace(STANDBY, peer_role="Unknown", peer_disk="DUnknown")


def test_both_filers_have_the_volume_and_clients_mount_its_address() -> None:
    assert volumes_on([VOLUME], "nfs1", "lab") == volumes_on([VOLUME], "nfs2", "lab") != []
    assert mounts_of([VOLUME], {"nfs1": "192.0.2.61"})[0]["source"] == "192.0.2.60:/srv/exports/volume1"


def test_each_filer_can_name_its_own_disk() -> None:
    volume = {**VOLUME, "peer_device": "/dev/disk/by-id/b"}
    assert [volumes_on([volume], host, "lab")[0]["device"] for host in ("nfs1", "nfs2")] == [
        "/dev/vdb",
        "/dev/disk/by-id/b",
    ]
    assert problems(volume) == []


def problems(
    volume: dict[str, Any], *others: dict[str, Any], peer: str = "192.0.2.62", **common: Any
) -> list[str]:
    world = World()
    world.plays = [play for play in world.plays if "nfs" not in play.roles[0]]
    world.groups["filers"].append("nfs2")
    world.groups["builders"] += common.pop("builders", [])
    world.hosts["nfs2"] = {"ansible_host": peer, "node_address": peer, "node_memory_megabytes": 512}
    world.application["storage"] = ["python", "manage.py", "storage"]
    world.common |= {"volumes": [{**VOLUME, **volume}, *others], **common}
    return world.lines()


def test_valid_pair_has_no_problems() -> None:
    assert problems({}) == []


@pytest.mark.parametrize(
    ("volume", "common", "message"),
    [
        ({"address": None}, {}, "all of filer, peer and address"),
        ({"peer": "nfs1"}, {}, "not a second host"),
        ({"peer": "db1"}, {}, "not a second host"),
        ({}, {"builders": ["nfs2"]}, "also in builders"),
        ({"address": "198.51.100.60"}, {}, "not a host address in internal_network"),
        ({"address": "192.0.2.255"}, {}, "not a host address in internal_network"),
        ({"address": "2001:db8::60"}, {}, "not a host address in internal_network"),
        ({"address": "192.0.2.62"}, {}, "also belongs to nfs2"),
        ({"address": "192.0.2.102"}, {}, "also belongs to the virtual IP internal"),
        ({}, {"peer": "10.0.0.62"}, "lacks nfs2 (10.0.0.62)"),
        ({}, {"peer": "93.184.216.34"}, "NFS and DRBD are not encrypted"),
        ({}, {"internal_network": None}, "share no network"),
        ({}, {"cloud": {}}, "ignores ARP"),
    ],
)
def test_bad_pair_is_refused(volume: dict[str, Any], common: dict[str, Any], message: str) -> None:
    assert any(message in line for line in problems(volume, **common))


def test_pair_has_no_second_volume() -> None:
    single = {**VOLUME, "id": "volume2", "filer": "nfs2", "peer": None, "address": None, "export": "/srv/two"}
    (line,) = problems({}, single)
    assert "also has volume2" in line


@pytest.mark.parametrize(
    ("flags", "prefix", "obstacle"),
    [
        (["BROADCAST"], 24, ""),
        (["BROADCAST"], 32, "is outside"),
        (["POINTOPOINT", "NOARP"], 24, "does not use ARP"),
    ],
)
def test_address_moves_only_on_a_link_with_arp(flags: list[str], prefix: int, obstacle: str) -> None:
    links = [
        {},
        {"ifname": "eth1", "flags": flags, "addr_info": [{"local": "10.0.0.1", "prefixlen": prefix}]},
    ]
    reason = obstacle_to_moving(links, "10.0.0.1", ["10.0.0.2", "10.0.0.3"])
    assert obstacle in reason
    assert bool(reason) == bool(obstacle)


def nodes(*states: FilerState | None) -> dict[str, HostFacts]:
    return {
        name: HostFacts(name, failed_units=(), filer_pair=own) if own else gone(name)
        for name, own in zip(PAIR.hosts, states, strict=True)
    }


@pytest.mark.parametrize(
    ("states", "code", "hint"),
    [
        ((PRIMARY, STANDBY), "", ""),
        ((STANDBY, PRIMARY), "", ""),
        ((None, STANDBY), "", ""),
        ((None, DESERTED), "filer_no_primary", "filers.failover nfs2"),
        ((DESERTED, replace(ALONE, is_suspended=True)), "filer_no_primary", "filers.failover nfs1"),
        ((None, replace(DESERTED, disk="Inconsistent")), "filer_no_primary", "filer-watch"),
        ((None, None), "filer_no_primary", "ssh"),
        ((ALONE, None), "filer_not_replicated", "ssh"),
        ((replace(PRIMARY, disk="Diskless"), STANDBY), "filer_not_replicated", "filers.failover nfs2"),
    ],
)
def test_status_names_the_next_command(states: tuple[FilerState | None, ...], code: str, hint: str) -> None:
    report = view(inventory(GROUPS, volumes=[VOLUME]), facts(GROUPS, **nodes(*states)))
    assert [name for name, _ in codes(report) if name.startswith("filer_")] == ([code] if code else [])
    assert not code or hint in finding(report, code, "volume1").hint


def test_standby_needs_no_nfs_server() -> None:
    cluster = inventory(GROUPS, volumes=[VOLUME])
    assert parts_of(cluster, cluster.host("nfs2"))[1] == [
        "filer-watch.service",
        "filer-drbd.service",
        *ON_EVERY_HOST,
    ]


@pytest.mark.parametrize(
    ("states", "host", "successor"),
    [
        ({"nfs1": PRIMARY, "nfs2": STANDBY}, None, "nfs2"),
        ({"nfs1": DESERTED}, None, "nfs1"),
        ({"nfs1": DESERTED, "nfs2": DESERTED}, "nfs2", "nfs2"),
        ({"nfs1": DESERTED, "nfs2": DESERTED}, None, None),
        ({"nfs1": PRIMARY, "nfs2": PRIMARY}, None, None),
        ({"nfs1": ALONE}, None, None),
        ({"nfs1": ALONE}, "nfs2", None),
        ({}, None, None),
    ],
)
def test_failover_chooses_the_standby(
    states: dict[str, FilerState], host: str | None, successor: str | None
) -> None:
    if successor:
        assert _successor(PAIR, states, host) == successor
    else:
        with pytest.raises(RefusedError):
            _successor(PAIR, states, host)


def test_failover_needs_a_host_of_a_pair() -> None:
    two = pairs_of([VOLUME, {**VOLUME, "id": "volume2", "filer": "nfs3", "peer": "nfs4"}])
    assert _selected(two, "nfs2") == _selected(pairs_of([VOLUME]), None) == PAIR
    for pairs, host in ((two, None), (two, "app1"), ({}, None)):
        with pytest.raises(SettingsError):
            _selected(pairs, host)


@pytest.mark.parametrize(
    ("command", "names", "states", "is_allowed"),
    [
        (REPLACE, ["nfs1"], (PRIMARY, STANDBY), True),
        (REPLACE, ["nfs2"], (ALONE, DESERTED), True),
        (REPLACE, ["nfs1"], (ALONE, DESERTED), False),
        (REPLACE, ["nfs1", "nfs2"], (PRIMARY, STANDBY), False),
        (REMOVE, ["nfs2"], (PRIMARY, STANDBY), False),
    ],
)
def test_filer_leaves_only_if_its_peer_has_the_data(
    command: str, names: list[str], states: tuple[FilerState, ...], is_allowed: bool
) -> None:
    cluster = survey(filers=list(PAIR.hosts), variables={"volumes": [VOLUME]})
    cluster = replace(cluster, nodes={**cluster.nodes, **nodes(*states)})
    if is_allowed:
        assert build_plan(command, names, cluster).retire == tuple(names)
    else:
        with pytest.raises(RefusedError):
            build_plan(command, names, cluster)


def test_backups_are_set_up_on_both_filers_and_follow_the_primary() -> None:
    for host in PAIR.hosts:
        assert backed_up_on([VOLUME], host, ["app1"], "key", [])[0]["paired"]
        assert not backed_up_on([{**VOLUME, "state": "retired"}], host, ["app1"], "key", [])
    cluster = inventory(GROUPS, volumes=[VOLUME])
    assert [volume_backups.hosts(cluster, down)["volume1"] for down in ((), ["nfs1"])] == ["nfs1", "nfs2"]


def test_standby_takes_no_backup_and_deletes_no_upload(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(state, "DIRECTORY", tmp_path)
    (tmp_path / "media").mkdir()
    volume = Volume("volume1", tmp_path, "", (), paired=True)
    assert not standby.take_turn(Settings((volume,), 0, 0, 0), volume)
    assert (tmp_path / "media").exists()


def test_failover_outlasts_a_missed_poll() -> None:
    pairs = Pairs(inventory(GROUPS), Mock(), Mock())
    polls = [{"nfs2": replace(PRIMARY, in_grace=True)}, {}, {"nfs2": PRIMARY}]
    pairs.states = Mock(side_effect=polls)
    pairs.wait_until_served(replace(PAIR, is_retired=True), "nfs2", print)
    assert pairs.states.call_count == len(polls)


@pytest.mark.parametrize(
    ("states", "switches"), [({"nfs2": STANDBY}, True), ({"nfs1": STANDBY, "nfs2": PRIMARY}, False)]
)
def test_filer_leaves_only_when_its_peer_serves(states: dict[str, FilerState], switches: bool) -> None:
    tier = LiveTier(
        TIERS["filers"], list(PAIR.hosts), (inventory(GROUPS, volumes=[VOLUME]), Mock(), Mock()), None
    )
    remote = Mock(**{"states.return_value": states})
    _FilerService(tier, remote).leave("nfs1", Mock())
    assert remote.claim.call_args_list == ([call(PAIR, "nfs2")] if switches else [])
