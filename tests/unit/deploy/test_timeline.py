"""The timeline of an operation: valid XML that shows every host, every state and every error."""

import xml.etree.ElementTree as ElementTree

from bulkhead.cluster.traffic import Second
from bulkhead.operations.commands.deploy.timeline import MANY, Event, svg

SVG = "{http://www.w3.org/2000/svg}"
START = 1_700_000_000.0
ONE_HOST = [
    Event(START + 10, "app1", "drained"),
    Event(START + 14, "app1", "switching"),
    Event(START + 20, "app1", "back"),
]


def drawn(
    events: list[Event], traffic: list[Second] | None = None, seconds: float = 40
) -> ElementTree.Element:
    return ElementTree.fromstring(svg("deploy", events, traffic or [], START, START + seconds))  # noqa: S314 - our own


def bars(picture: ElementTree.Element) -> list[str]:
    """The descriptions of the lanes' bars, by host and time."""
    return [str(title.text) for bar in picture.iter(f"{SVG}rect") for title in bar.findall(f"{SVG}title")]


def labels(picture: ElementTree.Element) -> list[str]:
    return [str(text.text) for text in picture.iter(f"{SVG}text")]


def second(at: float, requests: int, errors: int = 0, server: str = "app1", p99: float = 20.0) -> Second:
    return Second(int(START + at), "web", server, requests, errors, p99)


def test_each_state_is_a_bar_that_lasts_until_the_next() -> None:
    assert bars(drawn(ONE_HOST)) == [
        "app1: previous release, 0:00 to 0:10",
        "app1: drained, 0:10 to 0:14",
        "app1: switching, 0:14 to 0:20",
        "app1: ready, 0:20 to 0:40",
    ]


def test_events_are_sorted_into_one_lane_per_host() -> None:
    picture = drawn([Event(START + 30, "app2", "failed"), *reversed(ONE_HOST)])
    assert "app2: failed, 0:30 to 0:40" in bars(picture)
    assert "app1: drained, 0:10 to 0:14" in bars(picture)
    assert {"app1", "app2", "failed", "drained"} <= set(labels(picture))


def test_names_and_titles_are_escaped() -> None:
    text = svg('<b>&"\x00\x1b[31m', [Event(START, "a<&>", 'x"y')], [], START, START + 5)
    picture = ElementTree.fromstring(text)  # noqa: S314 - our own
    assert "a<&>" in labels(picture)
    assert any(bar.startswith('a<&>: x"y') for bar in bars(picture))
    assert picture.findtext(f"{SVG}title") == '<b>&"  [31m'


def test_requests_and_errors_of_all_servers_are_added_and_the_slowest_is_shown() -> None:
    picture = drawn(ONE_HOST, [second(3, 60), second(3, 40, 7, "app2", 250), second(9, 5)])
    texts = labels(picture)
    assert {"105 total", "7 total", "max 250 ms"} <= set(texts)
    assert len([bar for bar in picture.iter(f"{SVG}rect") if bar.get("class") == "errors"]) == 1


def test_latency_line_has_gaps_without_requests() -> None:
    picture = drawn(ONE_HOST, [second(at, 10) for at in (3, 4, 5, 20, 21)])
    lines = [line.attrib["d"] for line in picture.iter(f"{SVG}path") if line.get("class") == "late"]
    assert [line.count("L") for line in lines] == [3, 2]


def test_seconds_outside_of_the_operation_are_not_drawn() -> None:
    picture = drawn(ONE_HOST, [second(-50, 10, 3), second(100, 10, 3)])
    assert not [bar for bar in picture.iter(f"{SVG}rect") if bar.get("class") == "errors"]
    assert labels(picture).count("0 total") == 2


def test_long_operation_on_many_hosts_stays_small() -> None:
    events = [Event(START + 60 * number, f"app{number:03}", "back") for number in range(200)]
    traffic = [second(at, 100, 1) for at in range(0, 14_400)]
    text = svg("deploy", events, traffic, START, START + 14_400)
    picture = ElementTree.fromstring(text)  # noqa: S314 - our own
    assert len(events) > MANY
    assert float(picture.attrib["height"]) < 3200
    assert len(text) < 300_000
    assert "200 hosts" in labels(picture)


def test_empty_operation_is_drawn() -> None:
    assert "no host was changed" in labels(drawn([], seconds=0))


def test_everything_stays_within_the_page() -> None:
    picture = drawn([*ONE_HOST, Event(START + 90, "app2", "back"), Event(START - 9, "app3", "failed")])
    width = float(picture.attrib["width"])
    for bar in picture.iter(f"{SVG}rect"):
        assert 0 <= float(bar.get("x", 0)) <= width - float(bar.attrib["width"]) + 2


def test_each_chart_labels_its_axis() -> None:
    traffic = [second(at, 3, errors=at == 12, p99=180.0) for at in range(40)]
    texts = labels(drawn(ONE_HOST, traffic))
    for name, top in (("requests/s", "3"), ("errors per second", "1"), ("p99, slowest server", "200 ms")):
        assert texts[texts.index(name) - 2 : texts.index(name)] == [top, "0"]
