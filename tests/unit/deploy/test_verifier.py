"""The verifier of a deploy, on a simulated site."""

import itertools
import random
from functools import partial

import pytest
from cluster_fakes import server, statistics
from simulated_site import APPLICATION, NEW, OLD, Site

from bulkhead.cluster.traffic import unix_now
from bulkhead.node.load_balancers.browser import LOOP
from bulkhead.operations.commands.deploy.verification import outside
from bulkhead.operations.commands.deploy.verification.analysis import retries
from bulkhead.operations.skeleton.stop import StoppedError
from bulkhead.operations.tiers.app_servers.pools import ServerPool


@pytest.fixture
def site_with(monkeypatch):
    return partial(Site, monkeypatch)


def every(period, first=0):
    """Returns a function that is true at every `period`th call."""
    numbers = itertools.count(first)
    return lambda *_: next(numbers) % period == 0


def on_new_release(fails):
    return lambda *arguments: arguments[-1] == NEW and fails()


# --- evidence -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("rate", "canary", "total"), [(1, 10, 30), (4, 40, 90), (40, 50, 100)])
def test_watch_ends_with_the_requests_of_a_full_watch_of_each_batch(site_with, rate, canary, total):
    site = site_with(rate)
    verifier = site.verifier()
    assert site.roll_out(verifier) == site.still_failing == []
    assert site.served["app1"] >= canary
    assert total <= site.served.total() <= total + 2 * rate
    assert min(site.served.values()) >= 3 * min(rate, 4)
    count, text = verifier.summary().split(maxsplit=1)
    assert int(count) == pytest.approx(site.served.total(), abs=2)  # some were in progress at a switch
    assert text == "requests reached the new release; none failed."
    assert site.polls <= site.watched + 10
    assert not site.preferred


@pytest.mark.parametrize(
    ("rate", "options"), [(20, {}), (0.1, {}), (1, {"bake": 20})], ids=["busy", "idle", "fixed"]
)
def test_no_steering(site_with, rate, options):
    site = site_with(rate)
    assert site.deploy(**options) == site.steered == []


def test_fixed_bake_watches_each_batch_for_that_time(site_with):
    site = site_with(40)
    assert site.deploy(bake=20) == site.smoke_tested == []
    assert 40 <= site.watched < 42


def test_idle_site_gets_smoke_tests_and_no_wait(site_with):
    site = site_with(0.1)
    assert site.deploy() == []
    assert (site.watched, set(site.smoke_tested)) == (0, set(site.releases))


def test_watch_is_not_shortened_if_steering_has_no_effect(site_with, monkeypatch):
    monkeypatch.setattr(Site, "preferred", property(lambda _: "", lambda *_: None), raising=False)
    site = site_with(1)
    assert site.deploy() == []
    assert site.served.total() >= 30


def test_ctrl_c_stops_the_watch_and_the_steering(site_with):
    site = site_with(4)
    site.stopping.set()
    with pytest.raises(StoppedError):
        site.deploy()
    assert site.steered[0] == "app1"
    assert not site.preferred


# --- requests -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("first", range(5))
def test_canary_that_fails_every_fifth_request_is_the_only_server_to_switch(site_with, first):
    site = site_with(1)
    site.fails = on_new_release(every(5, first))
    assert "worse than the previous release" in site.deploy()[0]
    assert (site.switched, site.failures, site.still_failing) == (["app1"], 3, [])


def test_release_that_fails_a_fifth_of_the_requests_is_rarely_missed(site_with):
    missed = 0
    for dice in map(random.Random, range(30)):
        site = site_with(4)
        site.fails = on_new_release(lambda dice=dice: dice.random() < 0.2)
        missed += not site.deploy()
    assert not missed


def test_fault_of_the_last_server_is_caught(site_with):
    site = site_with(4)
    site.fails = lambda host, release: (host, release) == ("app3", NEW)
    assert site.deploy()


def test_errors_of_all_batches_add_up(site_with):
    site, left = site_with(1), {"app1": 2, "app2": 0, "app3": 2}

    def fails_twice(host, release):
        left[host] -= release == NEW
        return release == NEW and left[host] >= 0

    site.fails = fails_twice
    site.inventory.variables["deploy_error_share"] = 0.005
    assert site.deploy()
    assert site.switched == ["app1", "app2", "app3"]


def test_new_errors_of_the_old_release_excuse_nothing(site_with):
    site = site_with(4)
    verifier = site.verifier()
    site.fails = every(4)  # as after a migration
    assert "baseline: 0 of" in site.roll_out(verifier)[0]
    assert "pool web" in site.still_failing[0]
    assert f" {site.failures} requests failed since the command started" in verifier.summary()


def test_errors_of_the_old_release_are_counted_but_do_not_fail_the_new_one(site_with):
    site = site_with(4)
    verifier = site.verifier()
    site.fails = lambda _host, release: release == OLD
    assert site.roll_out(verifier) == site.still_failing == []
    assert (
        f" {site.failures} requests failed since the command started, none of them on" in verifier.summary()
    )


def test_errors_from_before_the_deploy_cause_no_rollback_but_are_reported(site_with):
    site = site_with(4)
    site.fails = every(4)
    assert site.deploy() == []
    assert site.still_failing


def test_errors_of_a_server_that_never_passed_its_checks_are_those_of_the_new_release(site_with):
    site = site_with(3)
    verifier, since = site.verifier(), unix_now()
    site.fails = lambda host, _release: host == "app1"
    site.sleep(4)
    verifier.switched([], since, failed=["app1"])
    assert "4 requests failed since the command started, 4 of them on the new release" in verifier.summary()


def test_single_error_fails_nothing(site_with):
    site = site_with(4)
    site.fails = on_new_release(every(1000))
    assert site.deploy() == site.still_failing == []


def test_slow_release_is_caught(site_with):
    site = site_with(4)
    site.milliseconds = lambda release: 25 if release == OLD else 400
    assert "median 400 ms" in site.deploy()[0]


@pytest.mark.parametrize(("slow_requests", "passes"), [(55, True), (1000, False)])
def test_slowness_after_a_good_canary_must_last(site_with, slow_requests, passes):
    site, numbers = site_with(4), itertools.count()
    site.switched = []
    site.milliseconds = lambda _: 400 if len(site.switched) > 1 and next(numbers) < slow_requests else 25
    assert (site.deploy() == []) == passes


def test_retried_requests_count(site_with):
    site = site_with(4)
    site.fails = lambda host, release: site.retried.update([host] * (release == NEW))
    assert "retried on another server" in site.deploy()[0]
    assert site.switched == ["app1"]


def test_retries_survive_counter_resets_and_missed_readings():
    def counted(**counts):
        return {lb: statistics([server("pool_web", "app1", "up", retries=n)]) for lb, n in counts.items()}

    # lb1 kept counting, lb2 was reloaded, lb3 missed the first reading and lb4 the last.
    first, last = counted(lb1=100, lb2=100, lb4=7), counted(lb1=103, lb2=2, lb3=50)
    assert retries(first, last, ServerPool("web", 8001, 1, 60), "app1") == 3 + 2


def test_server_that_leaves_its_pool_fails(site_with):
    site = site_with(4)
    site.fails = lambda host, release: site.down.update([host] * (release == NEW))
    assert site.deploy() == ["it is no longer in service in pool web"]


def test_change_of_settings_is_judged_although_the_release_is_the_same(site_with):
    site = site_with(4)
    verifier = site.verifier(target=OLD)
    site.fails = lambda host, _release: host in site.switched
    site.switched = []
    assert site.roll_out(verifier)
    assert site.switched == ["app1"]


# --- pages --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("page", [(404, ""), (302, LOOP), (500, "")])
def test_page_that_worked_is_checked_on_the_canary(site_with, page):
    site = site_with(40)
    site.page = lambda release: page if release == NEW else (200, "")
    assert "worked before" in site.deploy()[0]
    assert site.switched == ["app1"]


def test_missing_page_is_found_without_a_watch(site_with):
    site = site_with(4)
    site.page = lambda release: (404 if release == NEW else 200, "")
    assert "worked before" in site.deploy(bake=0)[0]


def test_missing_page_can_be_waived(site_with, monkeypatch):
    monkeypatch.setitem(APPLICATION, "checks", {"waive": ["page"]})
    site = site_with(4)
    site.page = lambda release: (404 if release == NEW else 200, "")
    assert site.deploy() == []


def test_smoke_test_catches_a_page_that_fails_sometimes(site_with):
    site, fails = site_with(0), on_new_release(every(4, 1))
    site.page = lambda release: (500 if fails(release) else 200, "")
    assert "smoke test" in site.deploy()[0]


def test_address_without_a_healthy_response_is_a_problem(site_with, monkeypatch):
    site = site_with(0)
    monkeypatch.setattr(
        outside, "get", lambda _, address, *__: outside.Page(503, "503" * address.endswith("2"))
    )
    assert [problem.split()[0] for problem in site.deploy()] == ["192.0.2.102"]


# --- tasks --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("rate", "task_rate"), [(4, 2), (0, 0.4), (40, 0.1)])
def test_release_whose_tasks_all_fail_is_rolled_back(site_with, rate, task_rate):
    site = site_with(rate, task_rate=task_rate)
    site.task_fails = lambda release: release == NEW
    assert "runs of mail failed" in site.deploy()[0]
    assert site.still_failing == []


@pytest.mark.parametrize(
    "fails", [on_new_release(every(8, 1)), every(2), every(1)], ids=["few", "half", "all"]
)
def test_usual_failures_of_tasks_cause_no_rollback(site_with, fails):
    site = site_with(4, task_rate=1)
    site.task_fails = fails
    assert site.deploy() == site.still_failing == []
    assert site.watched < 25


def test_tasks_are_judged_without_load_balancers(site_with):
    site = site_with(0, task_rate=1, balancers=())
    site.task_fails = lambda release: release == NEW
    assert site.deploy()


# --- other clusters and operations --------------------------------------------------------------------------


def test_deploy_without_load_balancers_or_workers(site_with):
    site = site_with(0, balancers=())
    verifier = site.verifier()
    assert site.roll_out(verifier) == site.still_failing == verifier.seconds() == []
    assert verifier.summary() == ""


def test_dead_load_balancer_is_named(site_with):
    site = site_with(4)
    site.dead = {"lb1"}
    verifier = site.verifier()
    assert site.roll_out(verifier) == []
    assert "lb1" in verifier.summary()


def test_errors_of_another_application_are_ignored(site_with):
    site = site_with(4)
    site.requests += [[1e12, "blog.web", "app1", 500, 5, "--"]] * 50
    verifier = site.verifier()
    assert site.roll_out(verifier) == site.still_failing == []
    assert "none failed" in verifier.summary()


def test_additional_application_is_judged_by_its_own_pools(site_with, monkeypatch):
    monkeypatch.setitem(APPLICATION, "slot", 1)
    site = site_with(4)
    site.pool, site.fails = "shop.web", on_new_release(every(2))
    assert "pool shop.web" in site.deploy()[0]


def test_errors_before_the_first_release_are_not_counted(site_with):
    site = site_with(1, release=None)
    verifier = site.verifier()
    assert site.roll_out(verifier) == site.still_failing == []
    assert site.failures
    assert "failed since" not in verifier.summary()


@pytest.mark.parametrize(("failing", "is_reported"), [(OLD, True), (NEW, False)])
def test_rollback_reports_whether_the_restored_release_fails(site_with, failing, is_reported):
    site, sometimes = site_with(4, release=NEW), every(4)
    site.fails = lambda _host, release: release == failing and sometimes()
    assert site.deploy(operation="rollback", target=OLD) == []
    assert bool(site.still_failing) == is_reported


def test_summary_does_not_hide_that_the_new_release_gives_404(site_with):
    site = site_with(4)
    verifier = site.verifier()
    site.roll_out(verifier)
    site.requests += [[site.requests[-1][0], site.pool, "app1", 404, 5, "--"]] * 50
    verifier.still_failing()
    assert verifier.summary().endswith(", and 50 of them got 404.")
