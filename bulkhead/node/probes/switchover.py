"""Runs on the primary, as the user postgres: lets running transactions finish, then switches over.

The arguments are the candidate's name and a timeout in seconds. Prints nothing once the candidate is the
primary, and otherwise the reason. Patroni's own response can be a second late, while clients wait.
If the candidate is the primary itself, it restarts in place.
"""

import contextlib
import io
import os
import sys

import psycopg2
import yaml

from bulkhead.node.databases.postgres_watch import SETTINGS, Patroni
from bulkhead.node.waiting import attempts

FINISH_SECONDS = 1.0  # for running transactions, such as those of tasks; all other clients wait meanwhile
POLL_SECONDS = 0.05
# Active client sessions. A request pauses briefly between its statements.
WORKING = """
    SELECT count(*) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND usename <> 'postgres'
    AND (state IS DISTINCT FROM 'idle' OR state_change > clock_timestamp() - interval '150 ms')"""


def let_work_finish() -> None:
    with contextlib.closing(psycopg2.connect(host="/run/postgresql", dbname="postgres")) as session:
        session.autocommit = True
        cursor = session.cursor()
        for _ in attempts(seconds=FINISH_SECONDS, poll_seconds=POLL_SECONDS):
            cursor.execute(WORKING)
            if cursor.fetchone() == (0,):
                return


def request(patroni: Patroni, candidate: str) -> io.FileIO:
    """Requests the switchover, and returns a non-blocking pipe with Patroni's refusal, if there is one.

    The child process outlives this one, because Patroni logs a traceback if nobody reads its response."""
    reading, writing = os.pipe2(os.O_NONBLOCK)
    if os.fork() == 0:
        os.closerange(0, 3)  # SSH would wait for these streams
        try:
            patroni.request("/switchover", {"leader": patroni.name, "candidate": candidate})
        except TimeoutError:
            pass  # the switchover continues, for example during a long checkpoint
        except OSError as error:
            os.write(writing, str(error).removeprefix("/switchover: ").encode())
        finally:
            os._exit(0)
    return io.FileIO(reading)


def restart(patroni: Patroni) -> io.BytesIO:
    """Like request(), but waits for the response, because this member is also the primary before."""
    try:
        patroni.request("/restart", {"role": "primary"})
    except TimeoutError:
        pass  # the restart continues
    except OSError as error:
        return io.BytesIO(str(error).encode())
    return io.BytesIO()


def switch(candidate: str, seconds: float) -> str:
    patroni = Patroni(yaml.safe_load(SETTINGS.read_text()))
    members = {member["name"]: member for member in patroni.request("/cluster")["members"]}
    if candidate not in members:
        return "it is no longer in the cluster"
    let_work_finish()
    pipe = restart(patroni) if candidate == patroni.name else request(patroni, candidate)
    for _ in attempts(seconds=seconds, poll_seconds=POLL_SECONDS):
        if patroni.is_primary(members[candidate]):
            return ""
        if refusal := pipe.read():
            return refusal.decode()
    return f"it is not the primary after {seconds:g} s"


def main(_request: object) -> None:
    print(switch(sys.argv[1], float(sys.argv[2])), flush=True)
    os._exit(0)  # clients would wait for the interpreter's cleanup
