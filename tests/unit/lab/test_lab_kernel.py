"""How the first process of a host with its own kernel parses its arguments."""

import argparse
from pathlib import Path

import pytest
from node_programs import program

start = program("lab/kernel/start")


def test_disk_is_parsed_as_name_and_megabytes() -> None:
    assert start.disk("ubdc=512") == ("ubdc", 512)


@pytest.mark.parametrize("word", ["ubdb", "ubda=512", "sdb=512", "ubdb=1G", "ubdbb=1", "="])
def test_invalid_disk_is_refused_with_an_example(word: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match="ubdb=1024"):
        start.disk(word)


def test_disks_keep_their_inventory_names() -> None:
    line = start.boot_line(320, ["ubdb", "ubdd"], "02:42:c6:12:13:0b")
    assert {"mem=320M", "ubd1=/var/lib/node/ubdb", "ubd3=/var/lib/node/ubdd"} <= set(line)
    assert any(word.startswith("ubd0=/var/lib/node/root.cow,") for word in line)
    assert "vec0:transport=raw,ifname=eth0,depth=128,gro=1,mac=02:42:c6:12:13:0b" in line


def test_consecutive_addresses_alternate_between_cores(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    taken: list[set[int]] = []
    monkeypatch.setattr(start, "HANDED", tmp_path)
    monkeypatch.setattr(start.os, "sched_getaffinity", lambda _process: {2, 3, 5})
    monkeypatch.setattr(start.os, "sched_setaffinity", lambda _process, cores: taken.append(cores))
    for number in range(21, 25):
        (tmp_path / "address").write_text(f"198.18.0.{number}/24")
        start.take_one_core()
    assert taken[:3] in ([{2}, {3}, {5}], [{3}, {5}, {2}], [{5}, {2}, {3}])
    assert taken[3] == taken[0]
