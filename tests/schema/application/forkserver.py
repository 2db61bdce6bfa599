"""A `python` that starts in milliseconds, because it forks from a process that has imported Django.

forkserver.py SOCKET                  the server
forkserver.py SOCKET ARGUMENT...      as `python ARGUMENT...`, with this process's files and environment
"""

# The client's start is paid at each call, so what only the server needs is imported where it is used.
import marshal
import os
import socket
import sys

# Not the migration executor, whose import installs Bulkhead's hook.
PRELOADED = (
    *("django.core.wsgi", "django.core.management.sql", "django.db.backends.postgresql.base", "runpy"),
    *(f"django.db.migrations.{name}" for name in ("autodetector", "loader", "recorder")),
    *("django.contrib.postgres.operations", "django.core.cache.backends.locmem"),
)


def call(address, arguments):
    files = [int(name) for name in os.listdir("/proc/self/fd")]
    files = [number for number in files if os.path.exists(f"/proc/self/fd/{number}")]
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as server:
        server.connect(address)
        socket.send_fds(server, [marshal.dumps((arguments, dict(os.environ), os.getcwd(), files))], files)
        code = int(server.recv(16))
    if code < 0:
        os.kill(os.getpid(), -code)
    os._exit(code)


def serve(address):
    """Returns only in a child, with the arguments of its call."""
    import contextlib
    import gc

    for module in PRELOADED:
        __import__(module)
    gc.freeze()
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(address)
    listener.listen()
    print(flush=True)
    while True:
        with listener.accept()[0] as client:
            if not os.fork():
                listener.close()
                if child := os.fork():
                    supervise(client, child)
                return adopt(client)
        with contextlib.suppress(ChildProcessError):
            while os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG):
                pass


def supervise(client, child):
    """Reports the child's exit code, or kills it when the client is killed."""
    import ctypes
    import select

    hangup = select.poll()
    hangup.register(client, select.POLLRDHUP)
    hangup.register(ctypes.CDLL(None).pidfd_open(child, 0), select.POLLIN)  # not in every build of Python
    try:
        if client.fileno() in dict(hangup.poll()):
            os.kill(child, 9)
        client.send(b"%d" % os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    finally:
        os._exit(0)


def adopt(client):
    import fcntl

    message, received, _, _ = socket.recv_fds(client, 1 << 20, 16)
    client.close()
    arguments, environment, directory, files = marshal.loads(message)  # noqa: S302 - from `call`
    copies = [fcntl.fcntl(file, fcntl.F_DUPFD, 100) for file in received]
    for file in received:
        os.close(file)
    for copy, number in zip(copies, files, strict=True):
        os.dup2(copy, number)
        os.close(copy)
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    return arguments


def interpret(arguments):
    import importlib.util
    import runpy

    sys.path[:1] = filter(None, os.environ.get("PYTHONPATH", "").split(":"))
    sys.modules.pop("sitecustomize", None)
    sys.argv = ["-c", *arguments[2:]] if arguments[0] == "-c" else arguments
    if importlib.util.find_spec("sitecustomize"):
        __import__("sitecustomize")
    if arguments[0] in ("-c", "-"):
        sys.path.insert(0, "")
        source = arguments[1] if arguments[0] == "-c" else sys.stdin.read()
        exec(source, {"__name__": "__main__"})  # noqa: S102
    else:
        sys.path.insert(0, os.path.dirname(os.path.abspath(arguments[0])))
        runpy.run_path(arguments[0], run_name="__main__")


if __name__ == "__main__":
    if sys.argv[2:]:
        call(sys.argv[1], sys.argv[2:])
    interpret(serve(sys.argv[1]))
