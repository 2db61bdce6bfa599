"""Deploys to three servers with a trickle of traffic, on a simulated clock."""

import itertools
import random
import time
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace

import pytest
import test_deploy_run
from rollout_fakes import NEW, OLD, Played
from test_deploy_run import ADAPTIVE, Operation, assert_healthy, hosts_of

from bulkhead.cluster.traffic import Request, unix_now
from bulkhead.errors import RolledBackError
from bulkhead.operations.commands.deploy.judge import steering

SETTINGS = replace(ADAPTIVE, bake_seconds=30)


class Site(Played):
    """Routes requests as one load balancer does. `fails` decides about those that reach the new release."""

    def __init__(self, rate, fails):
        super().__init__(hosts_of(3))
        self.rate, self.is_failure = rate, fails
        self.now = self.next_at = 0.0
        self.log, self.unread, self.on_new_release = [], [], Counter()

    def sleep(self, seconds):
        until = self.now + seconds
        while self.next_at < until:
            self.now, self.next_at = self.next_at + 0.001, self.next_at + 1 / self.rate
            servers = sorted(self.serving())
            host = self.preferred if self.preferred in servers else servers[len(self.log) % len(servers)]
            is_new = self.nodes[host].current == NEW
            self.on_new_release[host] += is_new
            if failed := is_new and self.is_failure(host):
                self.preferred = ""
            self.log.append(Request(unix_now(), "lb1", "web", host, 500 if failed else 200, 20.0, False))
            self.unread.append(self.log[-1])
        self.now = until

    def read(self):
        unread, self.unread = self.unread, []
        return unread

    def switch(self, *arguments, **options):
        self.sleep(8)
        return super().switch(*arguments, **options)


@pytest.fixture
def deploy(monkeypatch):
    def run(rate, fails=lambda _host: False, settings=SETTINGS, steers=True):
        site = Site(rate, fails)
        with monkeypatch.context() as patch:
            patch.setattr(time, "monotonic", lambda: site.now)
            patch.setattr(time, "sleep", site.sleep)
            patch.setattr(test_deploy_run, "Log", lambda _: site)
            if not steers:
                patch.setattr(steering, "MAX_REQUESTS_PER_SECOND", 0)
            operation = Operation(site, settings=settings, requests=[None])
            operation.stopping.wait = site.sleep
            try:
                operation.run()
            except RolledBackError:
                assert_healthy(site, OLD)
        return site

    return run


@pytest.mark.parametrize("rate", [1, 4])
def test_each_server_gets_its_requests_sooner(deploy, rate):
    site = deploy(rate)
    assert_healthy(site, NEW)
    assert site.now < deploy(rate, steers=False).now - 15
    assert site.on_new_release["app1"] >= 10 * rate
    assert site.on_new_release["app2"] + site.on_new_release["app3"] >= min(20 * rate, 50)
    assert min(site.on_new_release.values()) >= 5 * rate
    assert "smoke_test app1" in site.asked
    assert not site.preferred


@pytest.mark.parametrize(
    ("rate", "settings"),
    [(20, SETTINGS), (0.1, SETTINGS), (1, replace(SETTINGS, bake_ends_early=False))],
    ids=["busy", "idle", "fixed bake"],
)
def test_no_steering(deploy, rate, settings):
    assert not [call for call in deploy(rate, settings=settings).asked if call.startswith("prefer")]


def test_watch_is_not_shortened_by_load_balancers_that_cannot_steer(deploy, monkeypatch):
    monkeypatch.setattr(Site, "prefer", lambda *_: None)
    assert deploy(1).now == pytest.approx(deploy(1, steers=False).now, abs=6)


def test_errors_of_all_batches_add_up(deploy):
    left = Counter(app1=2, app3=2)

    def fails_twice(host):
        left[host] -= 1
        return left[host] >= 0

    assert deploy(
        1, fails_twice, replace(SETTINGS, bounds=replace(SETTINGS.bounds, error_share=0.005))
    ).releases() == {OLD}


def test_retries_before_the_watch_count(deploy, monkeypatch):
    switch = Site.switch

    def crash_meanwhile(site, host, *arguments, **options):
        site.asked_again["app2"] += 10 * (host == "app3")
        return switch(site, host, *arguments, **options)

    monkeypatch.setattr(Site, "switch", crash_meanwhile)
    assert deploy(1).releases() == {OLD}


@pytest.mark.parametrize("first", range(5))
def test_canary_that_fails_every_fifth_request_is_the_only_server_to_switch(deploy, first):
    numbers = itertools.count(first)
    site = deploy(1, lambda _: next(numbers) % 5 == 0)
    assert f"switch app2 {NEW}" not in site.asked
    assert sum(request.failed for request in site.log) == 3


def test_steering_stops_when_the_site_becomes_busy():
    cluster, rates = Played(hosts_of(3)), {"web": 9}
    control = steering.Steering(cluster, SimpleNamespace(poll=list, rates=lambda: rates), 30)
    control.start("app2")
    assert cluster.preferred == "app2"
    rates["web"] = 11
    control.start("app3")
    assert not cluster.preferred


def test_fault_of_the_last_server_is_caught(deploy):
    assert deploy(4, lambda host: host == "app3").releases() == {OLD}


@pytest.mark.parametrize("rate", [1, 4])
def test_steering_costs_no_more_failures_than_a_plain_watch(deploy, rate):
    """A fifth of users' requests fail, and the smoke test's GETs do not."""

    def outcome(steers):
        sites = [
            deploy(rate, lambda _, dice=dice: dice.random() < 0.2, steers=steers)
            for dice in map(random.Random, range(100))
        ]
        return sum(NEW in site.releases() for site in sites), sum(
            request.failed for site in sites for request in site.log
        )

    (missed, failed), (missed_plainly, failed_plainly) = outcome(True), outcome(False)
    assert missed <= missed_plainly
    assert failed <= failed_plainly
