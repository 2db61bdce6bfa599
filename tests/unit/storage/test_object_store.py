"""Decisions about the object store. The scenario `uploads` runs the real one."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from bulkhead.cluster.garage import GarageMember
from bulkhead.config.uploads import stored_volume
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.errors import Refusal
from bulkhead.node.object_stores.garage import is_full
from bulkhead.node.object_stores.setup import plan_layout
from bulkhead.operations.commands.uploads import BATCH_BYTES, batches, files_in
from bulkhead.operations.tiers.object_stores import ObjectStoreMembership, ObjectStoreService

LAYOUT = {"a": "1", "b": "2", "c": "3"}


def member(*, down="", is_syncing=False):
    return GarageMember({name: name not in down for name in LAYOUT}, True, False, is_syncing, 0, 10**10)


@pytest.mark.parametrize(
    ("media", "volumes", "bucket", "expected"),
    [
        ({"volume": "uploads"}, [], None, "uploads"),
        ({"volume": "uploads"}, [{"id": "uploads", "state": "retired"}], None, "uploads"),
        ({"volume": "uploads"}, [{"id": "uploads", "state": "active"}], None, ""),
        ({"volume": "uploads"}, [], {"bucket": "shop"}, ""),
        ({"path": "/mnt/uploads"}, [], None, ""),
        (None, [], None, ""),
    ],
)
def test_existing_volumes_and_buckets_keep_the_uploads(media, volumes, bucket, expected):
    assert stored_volume(media, volumes, bucket, list(LAYOUT)) == expected


@pytest.mark.parametrize(
    ("free", "expected"),
    [
        ((9, 9, 1), False),
        ((9, 9, None), False),
        ((9, 1, 1), True),
        ((9, 1, None), True),
        ((9, None, None), False),
    ],
)
def test_store_is_full_unless_two_members_have_space(free, expected):
    assert is_full(free, 5) is expected


def test_dead_member_keeps_its_place_and_a_rebuilt_one_is_replaced():
    assert plan_layout(LAYOUT, {"a": "1", "b": "9"}, "abc", accept_loss=False) == {**LAYOUT, "b": "9"}


def test_new_cluster_needs_all_members():
    with pytest.raises(Refusal, match="needs c"):
        plan_layout({}, {"a": "1", "b": "2"}, "abc", accept_loss=True)


def test_two_members_leave_only_on_request():
    reported = {"a": "1", "d": "4", "e": "5"}
    with pytest.raises(Refusal, match="b, c"):
        plan_layout(LAYOUT, reported, "ade", accept_loss=False)
    assert plan_layout(LAYOUT, reported, "ade", accept_loss=True) == reported


@pytest.mark.parametrize("members", [{"b": member()}, {"b": member(down="c"), "c": member()}])
def test_member_stays_in_service_unless_the_others_are_connected(members):
    with pytest.raises(RefusedError, match="down: c"):
        ObjectStoreService("abc", SimpleNamespace(members=lambda _: members)).require_spare("a")


def test_member_is_not_removed_while_another_syncs():
    nodes = [SimpleNamespace(host=name, object_store=member(is_syncing=name == "c")) for name in LAYOUT]
    membership = ObjectStoreMembership(
        SimpleNamespace(names=lambda _: list(LAYOUT), nodes_of=lambda _: nodes)
    )
    membership.check_data(["c"])
    with pytest.raises(RefusedError, match="a and c"):
        membership.check_data(["a"])


def test_import_refuses_links(tmp_path):
    (tmp_path / "key").symlink_to("/etc/hostname")
    with pytest.raises(SettingsError, match="link"):
        files_in(tmp_path)


def test_large_file_is_a_batch_of_its_own():
    sizes = {Path("a"): 1, Path("b"): 1, Path("c"): 2 * BATCH_BYTES, Path("d"): 1}
    assert list(map(len, batches(sizes))) == [2, 1, 1]
