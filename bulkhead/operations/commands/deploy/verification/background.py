"""Runs calls in daemon threads, because neither a rollback nor the command's exit may wait for a probe."""

from collections.abc import Callable
from concurrent.futures import Future
from threading import Thread


def in_background[T](call: Callable[..., T], *arguments: object) -> Future[T]:
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(call(*arguments))
        except BaseException as error:  # result() raises it
            future.set_exception(error)

    Thread(target=run, daemon=True).start()
    return future
