"""An application that breaks without a deploy is reported, and the checks leave nothing behind."""

import pytest

from bulkhead.config import inventory
from tests.lab_operator import STATE, bulkhead, findings, healthy_status, on
from tests.scenario import wait_until
from tests.sequence.site import Site
from tests.webhook import Webhook

SOURCE = STATE / "journal/entries"
BROKEN = 404_404  # the application breaks while this row exists
FLAWS = {
    "views.py": f"""
working_index = index

def index(request):
    request.session.setdefault("visited", True)
    broken = Row.objects.filter(number={BROKEN}).exists()
    return JsonResponse({{}}, status=404) if broken else working_index(request)
""",
    "tasks.py": f"""
@shared_task(name="entries.tasks.fragile")
def record(number):
    assert not Row.objects.filter(number={BROKEN}).exists()
    Row.objects.create(number=-number)
""",
}


@pytest.fixture(scope="module", autouse=True)
def fragile_release():
    sources = {name: (SOURCE / name).read_text() for name in FLAWS}
    try:
        for name, flaw in FLAWS.items():
            (SOURCE / name).write_text(sources[name] + flaw)
        bulkhead("deploy", "--yes", "--bake", "0")
    finally:
        for name, text in sources.items():
            (SOURCE / name).write_text(text)
    yield
    bulkhead("rollback", "--yes")


def test_failing_tasks_and_a_lost_front_page_are_reported():
    site, webhook, codes = Site(inventory.load()), Webhook(), {"task_failing", "front_page_missing"}
    address, primary = site.addresses[0], healthy_status()["database"]["leader"]

    def after_a_task(condition):
        return site.request("POST", "/jobs/1", address) and condition()

    def notified():
        return {alert.labels["code"] for alert in webhook.alerts() if alert.status == "firing"}

    assert site.request("POST", f"/rows/{BROKEN}", address)
    try:
        wait_until(lambda: after_a_task(lambda: codes <= notified()), 300, "notifications", poll_seconds=3)
        assert codes == {code for code, _ in findings()}
    finally:
        on(
            primary,
            f"cd / && sudo -u postgres psql journal -c 'DELETE FROM entries_row WHERE number = {BROKEN}'",
        )
    wait_until(lambda: after_a_task(lambda: not findings()), 120, "both have cleared", poll_seconds=3)


def test_health_checks_create_no_sessions():
    """In 20 s, the load balancers and the monitors check the front page dozens of times."""
    primary = healthy_status()["database"]["leader"]
    count = "cd / && sudo -u postgres psql -qtA journal -c 'SELECT count(*) FROM django_session'"
    assert on(primary, f"{count}; sleep 20; {count}").split() == [on(primary, count)] * 2
