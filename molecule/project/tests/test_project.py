"""A new edition of a Git repository is deployed and rolled back while people use the pages."""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.load import visitors
from tests.scenario import wait_until

REPOSITORY = Path(os.environ["BULKHEAD_STATE"], "journal")
CLOCK_SECONDS = 30
FIRST, SECOND = 0, 1


def commit_edition(edition: int) -> None:
    (REPOSITORY / "edition").write_text(f"{edition}\n")
    author = ["-c", "user.name=Alice", "-c", "user.email=alice@journal.example"]
    subprocess.run(
        ["git", *author, "commit", "--all", "--quiet", "--message", "Edit"], cwd=REPOSITORY, check=True
    )


def test_servers_count_visits_in_the_cache(outside) -> None:
    responses = [json.loads(outside.get("/visits").body) for _ in range(6)]
    assert len({response["server"] for response in responses}) == 2
    first = responses[0]["visits"]
    assert [response["visits"] for response in responses] == list(range(first, first + 6))


def test_a_new_edition_is_deployed_and_rolled_back_under_load(outside, fab) -> None:
    def edition() -> int | str:
        response = outside.get("/", headers={"Accept": "application/json"})
        return json.loads(response.body)["edition"] if response.status == 200 else f"HTTP {response.status}"

    seen = set()

    def read() -> str:
        try:
            seen.add(edition())
        except OSError as error:
            return repr(error)
        return ""

    def clock() -> int | None:
        return json.loads(outside.get("/clock").body)["clock"]

    place = outside.ask("POST", "/upload", body=b"from the first edition").body.decode()
    commit_edition(SECOND)
    with (
        visitors("deploy and rollback", {"reads": read}, pause_seconds=0.1) as visits,
        ThreadPoolExecutor() as beside,
    ):
        stream = beside.submit(outside.get, "/stream")
        result = fab("deploy", "--yes", "--bake", "0")
        assert result.returncode == 0, result.stdout + result.stderr
        assert edition() == SECOND
        wait_until(lambda: clock() == SECOND, CLOCK_SECONDS, "the command runs from the new release")
        assert outside.get(place).body == b"from the first edition"
        result = fab("rollback", "--yes")
        assert result.returncode == 0, result.stdout + result.stderr
        assert edition() == FIRST
        wait_until(lambda: clock() == FIRST, CLOCK_SECONDS, "the command runs from the old release")
        assert stream.result().body.endswith(b"end\n"), "a stream was cut"
    assert visits.failed() == []
    assert seen == {FIRST, SECOND}
