"""Clones that users push from, and their acknowledged pushes."""

import re
import secrets
import subprocess
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

from bulkhead.cluster.connections import Result
from tests.forge import Forge, Person
from tests.scenario import wait_until

# Five kernels on two cores, and a filer that may just have been booted.
PATIENCE_SECONDS = 900
RETRY_SECONDS = 1
# Errors that no client may get while a filer is down. A request to retry later is allowed.
WRONG = re.compile(r"no repository|not found|permission denied|corrupt|bad object|missing|abandoned", re.I)


@dataclass(frozen=True)
class Words:
    """Commands. `c` is the client in the clone; the last three are for a server and a repository path."""

    commit: str  # also prints the commit's id
    push: str
    tip: str
    check: str
    history: str
    unfinished: str  # the path that an interrupted push leaves behind


WORDS = {
    "git": Words(
        commit="c add --all && c commit --quiet --message=next && c rev-parse HEAD",
        push="c push {to} HEAD:refs/heads/main",
        tip="c ls-remote {to} refs/heads/main",
        check="git -c 'safe.directory=*' --git-dir={directory} fsck --full --no-dangling",
        history="git -c 'safe.directory=*' --git-dir={directory} rev-list --all",
        unfinished="objects/tmp_objdir-*",
    ),
    "hg": Words(
        commit="c commit --quiet --addremove --message=next && c log --rev=. --template='{node}'",
        push="c push {to}",
        tip="c identify --id --rev=tip {to}",
        check="hg -R {directory} verify",
        history="hg -R {directory} log --template='{{node}}\\n'",
        unfinished=".hg/store/lock",
    ),
}
DEFAULT = {"git": "origin", "hg": "default"}


class Tree:
    """A user's repository and their clone of it."""

    def __init__(self, forge: Forge, person: Person, kind: str, over: str = "ssh") -> None:
        self.forge = forge
        self.person = person
        self.kind = kind
        self.over = over
        self.name = f"{kind}-{over}-{secrets.token_hex(4)}"
        self.path = f"/root/work/{self.name}"
        self.words = WORDS[kind]
        self.acknowledged: list[str] = []
        self.refused = 0  # attempts that the server asked the client to retry
        self.wrong: list[str] = []
        self._newest = ""
        created = forge.api(person, "repositories", "POST", name=self.name, kind=kind)
        assert created.get("name") == self.name, created
        self.number = int(self.sql("r.id"))
        client = forge.words(person, kind)
        forge.on(forge.client, f"mkdir -p /root/work && {client} clone {self.address()} {self.path}")

    def address(self, at: str = "") -> str:
        return self.forge.address(self.person, self.kind, self.name, self.over, at)

    def sql(self, what: str) -> str:
        (value,) = self.forge.sql(
            f"SELECT {what} FROM repositories_repository r WHERE r.name = '{self.name}'"
        )
        return value

    @property
    def directory(self) -> str:
        """Below /srv/volumes on a client, and below /srv/exports on the volume's filer."""
        return f"{self.sql('r.volume')}/repositories/{self.number % 100:02}/{self.number}"

    # --- the client ---

    def script(self, commands: str, ssh: str = "") -> str:
        client = self.forge.words(self.person, self.kind, ssh)
        return f'c() {{ {client} "$@"; }}; cd {self.path} && {commands}'

    def run(self, commands: str, check: bool = True) -> Result:
        return self.forge.on(self.forge.client, self.script(commands), check=check)

    def commit(self, files: int = 1, size: int = 100) -> None:
        command = f"for n in $(seq {files}); do head -c {size} /dev/urandom > file$n; done"
        self._newest = self.run(f"{command} && {self.words.commit}").stdout.split()[-1]

    def clone(self, person: Person) -> str:
        """Replaces the last clone with a fresh one, and returns its path."""
        path = f"{self.path}-of-{person.name}"
        client = self.forge.words(person, self.kind)
        self.forge.on(self.forge.client, f"rm -rf {path} && {client} clone {self.address()} {path}")
        return path

    def push(self, at: str = "") -> bool:
        """Whether it was acknowledged. A client that was cut off may find that all of it had arrived."""
        to = self.address(at) if at else DEFAULT[self.kind]
        result = self.run(self.words.push.format(to=to), check=False)
        if result.code == 0 or (self.kind == "hg" and "no changes found" in result.stdout):
            self.acknowledged.append(self._newest)
            return True
        self._note(result)
        return False

    def slow_push(self) -> "subprocess.Popen[str]":
        """Over SSH, a second for each megabyte."""
        line = self.forge.slow_line(self.person)
        to = DEFAULT[self.kind]
        return self.forge.started(self.forge.client, self.script(self.words.push.format(to=to), line))

    def sees_newest(self, at: str = "") -> bool:
        """Whether the server reports the last acknowledged commit. False also if the server is down."""
        result = self.run(
            self.words.tip.format(to=self.address(at) if at else DEFAULT[self.kind]), check=False
        )
        if result.code:
            self._note(result)
            return False
        tip = (result.stdout.split() or ["nothing"])[0]
        if self.acknowledged and not self.acknowledged[-1].startswith(tip):
            self.wrong.append(f"{tip} is the newest, and {self.acknowledged[-1]} was acknowledged")
        return not self.wrong

    def _note(self, done: Result) -> None:
        output = f"{done.stdout}{done.stderr}"
        if WRONG.search(output):
            self.wrong.append(output[-500:])
        self.refused += 1

    # --- a stream of pushes ---

    def keep_pushing(self, stop: threading.Event) -> None:
        while not stop.is_set():
            self.commit()
            while not self.push():
                if stop.wait(RETRY_SECONDS):
                    return
            self.sees_newest()

    def goes_on(self) -> float:
        """Waits for a push that starts after this call, and returns the seconds it took."""
        before = len(self.acknowledged)
        return wait_until(
            lambda: len(self.acknowledged) > before + 1, PATIENCE_SECONDS, f"{self.name} is pushed to"
        )

    # --- verification ---

    def ask_server(self, words: str) -> str:
        words = words.format(directory=f"/srv/volumes/{self.directory}")
        return self.forge.program(f"run {words}").stdout

    def prove(self) -> None:
        """The repository passes its own check, and has all that was acknowledged."""
        self.ask_server(self.words.check)
        lost = set(self.acknowledged) - set(self.ask_server(self.words.history).split())
        print(f"{self.name}: {len(self.acknowledged)} pushes acknowledged, {self.refused} tries refused")
        assert not lost
        assert not self.wrong


@contextmanager
def pushing(trees: Sequence[Tree]) -> Iterator[None]:
    """Pushes commits to all trees during the block."""
    stop = threading.Event()
    with ThreadPoolExecutor(len(trees)) as threads:
        streams = [threads.submit(tree.keep_pushing, stop) for tree in trees]
        try:
            yield
        finally:
            stop.set()
    for stream in streams:
        stream.result()
