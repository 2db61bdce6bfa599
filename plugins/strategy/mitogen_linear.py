"""Mitogen's linear strategy with the changes listed in PATCHES.

`bench/converge 3 patches` measures what each one gains; test_strategy.py fails when a new version
of Ansible or Mitogen is incompatible. BULKHEAD_WITHOUT_PATCHES=name,name leaves some out.
"""

import copy
import functools
import gc
import importlib.machinery
import os
import sys

import ansible.collections.list
import ansible.plugins.strategy
import ansible_mitogen._modifiers
import ansible_mitogen.affinity
import ansible_mitogen.connection
import ansible_mitogen.loaders
import ansible_mitogen.module_finder
import ansible_mitogen.strategy
import mitogen.master
from ansible import constants
from ansible._internal._task import TaskContext
from ansible.executor.process.worker import WorkerProcess
from ansible.plugins.loader import filter_loader, test_loader
from ansible.utils.display import Display
from ansible.vars import manager
from ansible_mitogen.mixins import ActionModuleMixin

from bulkhead.cluster.ssh_retry import reports_drop, retry_dropped
from bulkhead.config.sources.ansible_runtime import replaced
from bulkhead.config.sources.compiled_templates import templates_once

DOCUMENTATION = """
    name: mitogen_linear
    short_description: Mitogen's linear strategy, free to use every processor
    description:
      - As ansible_mitogen's own, with the default policy of no placement.
"""

MODIFIERS = ansible_mitogen._modifiers._PYTHON_MODULE_MODIFIERS
Connection = ansible_mitogen.connection.Connection


def every_processor():
    """Mitogen pins its multiplexer to the first processor and everything that it starts to the others. On two
    cores, that leaves one for all work; and whatever a task starts on the controller inherits it
    (adr/0001)."""
    ansible_mitogen.affinity.policy = ansible_mitogen.affinity.Policy()


FACTS = "ansible.module_utils.facts"
FACTS_SOURCE = b"""\
def __getattr__(name):
    if name not in ("ansible_facts", "get_all_facts"):
        raise AttributeError(name)
    from ansible.module_utils.facts import compat
    return getattr(compat, name)
"""


def late_facts():
    """systemd_service asks whether it runs in a chroot, and for that loads every collector of facts: some
    sixty modules, sent to each host and compiled there. Here they are loaded when facts are asked for."""
    MODIFIERS[FACTS] = [lambda _name, path, _source, is_package: (path, FACTS_SOURCE, is_package)]


BASIC = "ansible.module_utils.basic"
READ_LAST_OUTPUT = {
    b"                events = selector.select(1)\n": (
        b"                ended = cmd.poll() is not None\n                events = selector.select(1)\n"
    ),
    b"if (not events or not selector.get_map()) and cmd.poll() is not None:": (
        b"if (ended and not events) or (not selector.get_map() and cmd.poll() is not None):"
    ),
}


def last_output():
    """Ansible loses the output of a command that exits just after a second of silence: it sees that the
    command has exited, and reads no more. On a busy host, `systemctl show` then has no output, and a service
    "could not be found". This checks for the exit first, then waits for output once more. It is a bug fix,
    not an optimization."""

    def read_to_the_end(_name, path, source, is_package):
        for old, new in READ_LAST_OUTPUT.items():
            source = ansible_mitogen._modifiers._replace_exactly_n(source, old, new, 1)
        return path, source, is_package

    MODIFIERS[BASIC] = [read_to_the_end]


def compile_once():
    """To see what a module imports, Mitogen compiles it and all that it imports, again for each module, in
    the one process that serves all hosts. Most modules import the same."""

    @functools.cache
    def compiled(source, name, mode):
        # As hosts get it: from its original source, Mitogen would send everything that it loads late.
        return compile(FACTS_SOURCE if name == FACTS else source, name, mode)

    ansible_mitogen.module_finder.compile = compiled


def bytecode():
    """Mitogen compiles sources for which Python keeps bytecode."""

    def compiled(source, path, mode):
        loader = importlib.machinery.SourceFileLoader(path, path)
        if os.path.exists(path) and loader.get_data(path) == source:
            return loader.get_code(path)
        return compile(source, path, mode)

    mitogen.master.compile = compiled


def one_python():
    """Mitogen starts a Python for the user that logs in, which starts another one through sudo. The first
    only passes data on, and costs as much. Here SSH starts the second one directly, unless sudo may ask for a
    password: for that Mitogen needs a terminal."""
    Connection.resets = False
    Connection.reset = Connection._reset = _reset
    Connection._build_stack = functools.partialmethod(_build_stack, Connection._build_stack)
    Connection._connect_stack = functools.partialmethod(_connect_stack, Connection._connect_stack)


def _through_sudo(stack):
    if [hop["method"] for hop in stack] != ["ssh", "sudo"]:
        return stack
    ssh, sudo = (hop["kwargs"] for hop in stack)
    if sudo["password"] is not None or "-n" not in sudo["sudo_args"]:
        return stack
    start = [sudo["sudo_path"] or "sudo", *sudo["sudo_args"], "-u", sudo["username"], "--"]
    return ({"method": "ssh", "kwargs": {**ssh, "python_path": [*start, *sudo["python_path"]]}},)


def _build_stack(self, build):
    name, original = build(self)
    stack = _through_sudo(original)
    # To reset a connection, Mitogen removes the last hop and closes what is left.
    return name, stack * 2 if self.resets and stack != original else stack


def _connect_stack(self, connect, stack):
    connect(self, stack)
    # Mitogen asks the first Python for what it does without sudo, such as expanding ~.
    self.login_context = self.login_context or self.context


def _reset(self, reset=Connection.reset):
    self.resets = True
    try:
        reset(self)
    finally:
        self.resets = False


def connect_again():
    """Mitogen gives a host up if sshd drops one connection, and ignores Ansible's `retries` for SSH. This is
    a bug fix, not an optimization."""
    connect = Connection._connect_stack

    def retrying(self, stack):
        retry_dropped(lambda: connect(self, stack), lambda error: reports_drop(str(error)))

    Connection._connect_stack = retrying


class NeedsProcessError(BaseException):
    """The task needs its host after all. Not an `Exception`, which Ansible would report as a failure."""


def _needs_process(*_args, **_named):
    raise NeedsProcessError


class Output:
    """A standard stream of this process. Ansible checks a worker's streams for stray output."""

    def __init__(self, stream):
        self.stream = stream

    def __getattr__(self, name):
        return getattr(self.stream, name)

    def getvalue(self):
        return ""


@functools.cache
def _import_collections():
    """For each module of a collection, Mitogen lists all collections, which imports them. Forks inherit this
    list. Ansible would warn that one of its own has no version."""
    with replaced(Display(), "warning", lambda *_, **__: None):
        directories = list(ansible.collections.list.list_collection_dirs())
    ansible.collections.list.list_collection_dirs = lambda: directories


class Worker(WorkerProcess):
    """Runs a task in the controller's own process, if it needs no host."""

    actions = frozenset(
        f"{collection}{name}"
        for collection in ("", "ansible.builtin.")
        for name in (
            "assert", "debug", "fail", "include_role", "include_tasks", "set_fact", "validate_argument_spec",
        )
    )  # fmt: skip
    # These often need no host. If they do, their first step is a command on it.
    caching = frozenset(("bulkhead_check", "bulkhead_checkpoint", "bulkhead_packages"))

    def start(self):
        if self._ran_here():
            return
        if "." in self._task.action.removeprefix("ansible.builtin."):
            _import_collections()
        super().start()

    def _ran_here(self):
        task = self._task
        is_local = task.action in self.actions | self.caching
        if task.async_val or not (is_local or task.when or task.loop is not None):
            return False
        if any(word in f"{task.when}{task.loop}{task.args}" for word in ("lookup(", "query(", "q(")):
            return False  # may take long, and all hosts would wait
        original = {name: getattr(self, name) for name in ("_task", "_host", "_task_vars")}
        self._task = _copy_of(task)
        self._host = copy.copy(self._host)
        self._task_vars = dict(self._task_vars)
        if not is_local:
            # What Ansible calls next if the task is not skipped.
            self._task.post_validate = _needs_process
            self._task.loop_control = copy.copy(task.loop_control)
            if self._task.loop_control:
                self._task.loop_control.post_validate = _needs_process
        output = sys.stdout, sys.stderr
        sys.stdout, sys.stderr = map(Output, output)
        command = ActionModuleMixin._low_level_execute_command
        ActionModuleMixin._low_level_execute_command = _needs_process
        try:
            with TaskContext.create(task=self._task, task_vars=self._task_vars, host_name=self._host.name):
                self._run()
            return True
        except NeedsProcessError:
            vars(self).update(original)
            return False
        finally:
            sys.stdout, sys.stderr = output
            ActionModuleMixin._low_level_execute_command = command


def _copy_of(task):
    new = task.copy(exclude_parent=True, exclude_tasks=True)
    new._parent = task._parent
    return new


def group_vars_once():
    """For each host and task, and for each access to `hostvars`, Ansible looks up the files of all groups and
    combines them again. They are read only once anyway."""

    def once(function):
        cache = {}

        def cached(loader, place, entities, stage):
            name = (str(place), tuple((type(entity), entity.name) for entity in entities), stage)
            if name not in cache:
                cache[name] = function(loader, place, entities, stage)
            return cache[name]

        return cached

    # Another plugin may have other values at each call.
    if constants.VARIABLE_PLUGINS_ENABLED == ["host_group_vars"]:
        for name in ("get_vars_from_inventory_sources", "get_vars_from_path"):
            setattr(manager, name, once(getattr(manager, name)))


def fewer_processes():
    """Ansible forks a process for each task and host, also to find that the task is skipped, or to check
    variables. That takes some 30 ms of processor time, most of it for copying memory."""
    ansible.plugins.strategy.WorkerProcess = Worker


PATCHES = (
    every_processor,
    late_facts,
    last_output,
    compile_once,
    bytecode,
    one_python,
    connect_again,
    group_vars_once,
    templates_once,
    fewer_processes,
)
for patch in PATCHES:
    if patch.__name__ not in os.environ.get("BULKHEAD_WITHOUT_PATCHES", "").split(","):
        patch()

Linear = ansible_mitogen.loaders.strategy_loader.get("linear", class_only=True)


class StrategyModule(ansible_mitogen.strategy.StrategyMixin, Linear):
    def run(self, iterator, play_context, result=0):
        # `bulkhead converge` names the hosts on which a play has nothing to do (ADR 41).
        skipped = self._variable_manager.extra_vars.get("converge_skipped", {}).get(iterator._play.name, ())
        hosts = set(iterator.host_states)
        for host in hosts.intersection(skipped):
            iterator.end_host(host)
        if hosts <= set(skipped):
            # The last play's result is the exit code, so it must include the failures of earlier plays.
            return ansible.plugins.strategy.StrategyBase.run(self, iterator, play_context, result)
        # A process is forked for each task and host. What each would load is loaded before, and the garbage
        # collector leaves it alone: touching it would copy the memory that they share.
        filter_loader.get("default")
        test_loader.get("defined")
        gc.collect()
        gc.freeze()
        return super().run(iterator, play_context, result)
