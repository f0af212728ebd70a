"""Work in the background. It runs in threads under asyncio too, so a blocked or closed event loop does not stop it."""

import threading
from collections import deque
from collections.abc import Awaitable, Callable

from ._errors import MufakatError, log
from ._waiting import run, spawn


class Threads:
    """A pool whose threads end as soon as they are idle.

    `ThreadPoolExecutor` keeps its threads, which a `fork` should not meet, and refuses work after the main thread ends.
    """

    def __init__(self, most: int) -> None:
        self._unused = most
        self._tasks: deque[Callable[[], Awaitable[object]]] = deque()
        self._mutex = threading.RLock()

    def submit(self, task: Callable[[], Awaitable[object]]) -> None:
        with self._mutex:
            self._tasks.append(task)
            if self._unused == 0:
                return
            self._unused -= 1
        if not spawn(self._work):
            self._work()

    def _work(self) -> None:
        while True:
            with self._mutex:
                if not self._tasks:
                    self._unused += 1
                    return
                task = self._tasks.popleft()
            try:
                run(task())
            except MufakatError as error:
                log.debug("A request in the background has failed: %s", error)
            except Exception:
                log.exception("Work in the background has failed.")
