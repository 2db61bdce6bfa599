"""Node crashes: acknowledged pushes survive, and the locks of dead holders are removed."""

import json
import os
import subprocess
import time
from pathlib import Path

from tests.live import Live


class CrashTest(Live):
    def push_refused(self, tree, *more):
        done = self.git("push", *more, "origin", "main", cwd=tree, check=False)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def test_a_push_that_cannot_be_recorded_is_not_acknowledged_and_is_settled_later(self):
        self.forge.make("unrecorded")
        tree = self.work("unrecorded")
        # The recorder's last step fails, as in a database outage that outlasts the timeout.
        url = self.forge.serve(key="bad", FORGE_TESTS_FAIL="record")
        refused = self.git("push", self.address("unrecorded", url=url), "main", cwd=tree, check=False)
        self.assertNotEqual(refused.returncode, 0, refused.stderr)
        self.forge.kill("bad")
        self.commit(tree, "two")
        self.git("push", "origin", "main", cwd=tree)
        told = self.forge.python(
            "print(*[p.succeeded for p in Push.objects.filter(repository__name='unrecorded').order_by('pk')])"
        )
        self.assertEqual(told.split(), ["True", "True"])

    def test_a_server_that_dies_in_mid_push_leaves_no_lock_in_the_way(self):
        for kind in ("git", "hg"):
            with self.subTest(kind=kind):
                self.forge.make(f"killed-{kind}", kind)
                tree = self.work(f"killed-{kind}", kind)
                url = self.forge.serve(key="victim", FORGE_TESTS_FAIL="hang")
                words = ["git", "push"] if kind == "git" else ["hg", "push"]
                words += [self.address(f"killed-{kind}", kind, url=url)] + (["main"] if kind == "git" else [])
                client = subprocess.Popen(
                    words, cwd=tree, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                    env={"PATH": os.environ["PATH"], "HOME": str(self.home), "GIT_TERMINAL_PROMPT": "0"},
                )  # fmt: skip
                self.wait_for(
                    f"Push.objects.filter(repository__name='killed-{kind}').exclude(prepared=None).exists()"
                )
                inside = self.forge.directory(f"killed-{kind}")
                self.forge.kill("victim")
                self.assertNotEqual(client.wait(60), 0)
                # Locks as the two programs leave them when they are cut off.
                if kind == "git":
                    os.makedirs(f"{inside}/refs/heads", exist_ok=True)
                    Path(inside, "refs/heads/main.lock").write_text("")
                    Path(inside, "packed-refs.lock").write_text("")
                elif not os.path.lexists(f"{inside}/.hg/store/lock"):
                    os.symlink("elsewhere:1", f"{inside}/.hg/store/lock")
                push = [*words[:2], "origin", "main"] if kind == "git" else words[:2]
                # The interrupted push may have arrived, so a new commit is needed to push again.
                self.commit(tree, "after")
                self.run_client(*push, cwd=tree)
                self.assertFalse(Path(inside, "packed-refs.lock").exists())
                check = (
                    ["git", "--git-dir", inside, "fsck"] if kind == "git" else ["hg", "-R", inside, "verify"]
                )
                self.run_client(*check)

    def wait_for(self, condition):
        limit = time.monotonic() + 40
        while self.forge.python(f"print({condition})") != "True":
            self.assertLess(time.monotonic(), limit, condition)
            time.sleep(0.1)  # poll interval

    def test_a_lock_whose_holder_may_live_stays(self):
        self.forge.make("held")
        tree = self.work("held")
        self.git("push", "origin", "main", cwd=tree)
        inside = self.forge.directory("held")
        Path(inside, "packed-refs.lock").write_text("")
        # Another host, whose boot is not known to be over.
        self.forge.python(
            "r = Repository.objects.get(name='held')\n"
            "Push.objects.create(repository=r, account=r.owner, volume=r.volume, holder='app9 beef 1:2')\n"
        )
        self.commit(tree, "two")
        self.git("push", "origin", "main", cwd=tree, check=False)
        self.assertTrue(Path(inside, "packed-refs.lock").exists())
        # The host reboots, which proves that the holder from its earlier boot is dead.
        self.forge.python("NodeBoot.objects.create(node='app9', boot='cafe')")
        self.commit(tree, "three")
        self.git("push", "origin", "main", cwd=tree)
        self.assertFalse(Path(inside, "packed-refs.lock").exists())

    def test_an_operator_says_that_a_host_will_never_come_back(self):
        self.forge.make("gone")
        self.forge.python(
            "r = Repository.objects.get(name='gone')\n"
            "Push.objects.create(repository=r, account=r.owner, volume=r.volume, holder='app8 beef 1:2')\n"
        )
        settle = ["forge_repositories", "settle", "alice/gone", "--gone"]
        self.assertIn('"ok": false', self.forge.manage(*settle, "app7"))
        self.assertIn('"ok": true', self.forge.manage(*settle, "app8"))

    def test_a_crash_between_directory_and_row_leaves_nothing_half(self):
        made = (
            "import os, signal; from forge.repositories import forms, storage\n"
            "from forge.accounts.models import Account\n"
            "whole = storage.create\n"
            "def create(r):\n    STEP\n"
            "forms.storage.create = create\n"
            "alice = Account.objects.get(username='alice')\n"
            "form = forms.RepositoryForm({'name': 'half', 'kind': 'git'}, owner=alice)\n"
            "assert form.is_valid(); form.save_unless_taken()"
        )
        for step in (
            "os.kill(os.getpid(), signal.SIGKILL)",
            "whole(r); os.kill(os.getpid(), signal.SIGKILL)",
        ):
            done = self.forge.manage("shell", "--verbosity=0", "-c", made.replace("STEP", step), check=False)
            self.assertEqual(done.returncode, -9, done.stderr)
            self.assertEqual(self.forge.python("print(Repository.objects.filter(name='half').count())"), "0")
        self.forge.make("half")
        self.git("push", "origin", "main", cwd=self.work("half"))

    def test_two_servers_see_each_others_pushes_at_once(self):
        self.forge.make("both")
        tree = self.work("both")
        other = self.forge.serve("app8")
        for number in range(5):
            new = self.commit(tree, f"n{number}")
            self.git("push", "origin", "main", cwd=tree)
            seen = self.git("ls-remote", self.address("both", url=other), "refs/heads/main").stdout
            self.assertTrue(seen.startswith(new), seen)


class VolumeTest(Live):
    def test_readiness_names_the_volume_and_refuses_no_node(self):
        volume = self.forge.volumes[1]["path"]
        os.rename(f"{volume}/repositories", f"{volume}/away")
        try:
            limit = time.monotonic() + 30
            while b"degraded" not in self.get("/readyz?strict=1")[1]:
                self.assertLess(time.monotonic(), limit)
                time.sleep(0.1)  # poll interval
            self.assertEqual(self.get("/readyz?strict=1")[0], 200)
            self.forge.make("elsewhere")  # on the volume that answers
            self.assertTrue(self.forge.directory("elsewhere").startswith(self.forge.volumes[0]["path"]))
        finally:
            os.rename(f"{volume}/away", f"{volume}/repositories")

    def test_measure_names_each_volume(self):
        told = json.loads(self.forge.manage("forge_repositories", "measure"))
        self.assertEqual(set(told["volumes"]), {"a", "b"})
        for volume in told["volumes"].values():
            self.assertGreater(volume["used_bytes"], 0)
            self.assertLessEqual(volume["used_inodes"], volume["inodes"])
            self.assertGreaterEqual(volume["write_milliseconds"], 0)

    def test_a_volume_that_is_only_read_is_not_written_to(self):
        volumes = json.dumps([{**volume, "state": "read_only"} for volume in self.forge.volumes])
        told = json.loads(self.forge.manage("forge_repositories", "measure", VOLUMES=volumes))
        for volume in told["volumes"].values():
            self.assertIsNone(volume["write_milliseconds"])
            self.assertGreater(volume["used_bytes"], 0)

    def test_the_pages_of_a_repository(self):
        for kind in ("git", "hg"):
            with self.subTest(kind=kind):
                self.forge.make(f"read-{kind}", kind)
                base = f"/repositories/alice/read-{kind}/"
                self.assertIn(b"Nothing in it yet", self.get(base)[1])
                tree = self.work(f"read-{kind}", kind)
                (tree / "deep").mkdir()
                (tree / "deep/<b>.txt").write_text("<script>alert(1)</script>\n")
                (tree / "raw.bin").write_bytes(b"\0" * 10)
                new = self.commit(tree, "second & last")
                self.run_client(kind, "push", *(["origin", "main"] if kind == "git" else []), cwd=tree)
                page = self.get(base)[1]
                for words in (b"one.txt", b"deep/", b"second &amp; last", b"clone"):
                    self.assertIn(words, page)
                self.assertIn(b"&lt;b&gt;.txt", self.get(f"{base}tree/{new}/deep")[1])
                self.assertIn(b"&lt;script&gt;", self.get(f"{base}file/{new}/deep/%3Cb%3E.txt")[1])
                self.assertIn(b"This is not text", self.get(f"{base}file/{new}/raw.bin")[1])
                log = self.get(f"{base}log/{new}/")[1]
                self.assertIn(b"second &amp; last", log)
                for path in (
                    f"tree/{new}/nothing",
                    f"file/{new}/nothing",
                    f"tree/{'0' * 40}/",
                    f"log/{new}/?page=999",
                ):
                    self.assertEqual(self.get(base + path)[0] in (404, 200), True, path)
                self.assertEqual(self.get(f"{base}file/{new}/nothing")[0], 404)


class MemoryTest(Live):
    def test_a_clone_passes_through_a_worker_and_is_not_kept_there(self):
        self.forge.make("huge")
        tree = self.work("huge")
        self.commit(tree, "big", size=64 * 1024 * 1024)
        self.git("push", "--quiet", "origin", "main", cwd=tree)
        master = self.forge.servers["app7"].pid
        (worker,) = [
            int(path.parent.name) for path in Path("/proc").glob("[0-9]*/stat")
            if f" {master} " in self.parent(path) and "gunicorn" in (path.parent / "cmdline").read_text()
        ]  # fmt: skip
        before = self.peak(worker)
        self.git("clone", "--quiet", self.address("huge"), self.home / "other")
        grown = self.peak(worker) - before
        self.assertLess(grown, 24 * 1024, f"a worker's peak grew by {grown} kB")

    def parent(self, path):
        try:
            return " " + path.read_text().rpartition(")")[2].split()[1] + " "
        except OSError:
            return ""

    def peak(self, pid):
        rows = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        return int(rows["VmHWM"].split()[0])
