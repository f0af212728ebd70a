"""The loop that workers of messages and of jobs share: slots, time limits, stopping, outages and forks.

A subclass fetches the work, and each `Attempt` knows the requests that extend and end it.
"""

import asyncio
import contextlib
import functools
import itertools
import math
import os
import threading
from collections import deque
from collections.abc import Callable

from . import _limits as limits
from ._attempt import GONE, Attempt, Ending, Handler
from ._caller import Call
from ._children import running_workers
from ._client import Client
from ._clock import monotonic
from ._errors import MufakatError, bad_request, log
from ._leases import NEVER
from ._values import Duration, integer, jitter, random_id, seconds
from ._waiting import BACKGROUND, Signal, Waiter

WAIT = 10.0
"""With the default visibility, work that arrives within this wait can start without an extension."""
ATTEMPT = 2.0
"""A worker can repeat all its requests, so it gives up an attempt early. A slot would otherwise stay blocked."""
MAY_PASS = ("limit", "bad_reply", "wrong_cluster")
MAX_OVERDUE = 2 * limits.MAX_WORKER_MESSAGES
"""The handlers that may keep running after their time limit. Each keeps a thread, so one more stops the worker."""


class _Slot:
    """A thread or task that runs one handler after another. A thread lasts, and so keeps its database connection."""

    def __init__(self) -> None:
        self.cancel: Callable[[], object] = lambda: None


class _Overdue(BaseException):
    """Ends a slot whose handler has exceeded its time limit. Its work and the slot's place have gone to others."""


class Worker:
    def __init__(
        self,
        client: Client,
        queue: str,
        handler: Handler,
        concurrency: int,
        visibility: Duration | None,
        handler_timeout: Duration | None,
    ) -> None:
        client.waiter.check_function("The handler", handler)
        self._client = client
        self._waiter = client.waiter
        self._queue = queue
        self._handler = handler
        self._concurrency = integer("concurrency", concurrency, 1, limits.MAX_WORKER_MESSAGES)
        bounds = limits.MIN_VISIBILITY_MS, limits.MAX_VISIBILITY_MS
        self._visibility = None if visibility is None else seconds("visibility", visibility, *bounds)
        self._limit = None if handler_timeout is None else seconds("handler_timeout", handler_timeout, 1, bounds[1])
        self._stopping = Signal()
        self._has_run = False
        self._exit: BaseException | None = None
        self._held: set[Attempt] = set()
        self._changed = Signal()
        """Set when an attempt is finished."""
        self._waiting: deque[Attempt] = deque()
        self._idle_slots: deque[Signal] = deque()
        self._slots: set[_Slot] = set()
        self._overdue: set[Signal] = set()
        """The ends of the handlers that have exceeded their time limit."""

    def stop(self) -> None:
        """Makes `run` return once the running handlers have ended. Any thread or signal handler may call it."""
        self._stopping.set()

    async def run(self) -> None:
        """Works until `stop`, Ctrl-C, a cancellation or a permanent error. It outlasts outages.

        It then waits for the running handlers. A cancellation cancels them too, and their work returns to the queue.
        """
        if self._has_run:
            raise bad_request("A worker runs only once. Ask the queue for another.")
        self._has_run = True
        # The worker may have been made before a `fork`.
        self._keeper = self._client.keeper
        self._id = random_id()
        finish = self._keeper.caller.begin()
        try:
            running_workers.add(self)
            try:
                with self._keeper.caller.closing.calling(self.stop), self._stopping.calling(self._wake):
                    await self._fetch()
            except (Exception, KeyboardInterrupt, SystemExit) as error:
                await self._finish(is_refused=isinstance(error, MufakatError))
                raise
            await self._finish()
        except asyncio.CancelledError:
            self.stop()
            for slot in self._slots.copy():
                slot.cancel()
            await self._finish()
            raise
        finally:
            running_workers.discard(self)
            finish()
        # A handler's `sys.exit` would otherwise end only its thread.
        if self._exit is not None:
            raise self._exit

    async def _poll(self) -> None:
        """Asks once for work, and dispatches it."""
        raise NotImplementedError

    async def _give_back(self, unstarted: list[Attempt], is_refused: bool) -> None:
        """Returns these attempts to the queue, and those of a missed reply unless the cluster refuses this worker."""
        raise NotImplementedError

    def _is_full(self) -> bool:
        return len(self._held) >= self._concurrency

    def _outlast_stop(self, call: Call) -> None:
        """Lets a request run after the stop, but only briefly."""
        call.stop, call.attempt_timeout, call.timeout = NEVER, 1, min(self._keeper.caller.timeout, 3)

    def _wake(self) -> None:
        self._changed.set()

    async def _fetch(self) -> None:
        failures = 0
        while not self._stopping.is_set:
            self._changed = Signal()
            if self._stopping.is_set or (self._is_full() and await self._waiter.wait(self._changed, WAIT)):
                continue
            try:
                await self._poll()
                failures = 0
            except MufakatError as error:
                if self._stopping.is_set:
                    return
                if not error.retryable and error.code not in MAY_PASS:
                    raise
                # A node's restart interrupts one request, and the next one repairs that without a loss.
                if failures > 0 or error.code != "outcome_unknown":
                    log.warning("The worker of queue %r tries again after this failure: %s", self._queue, error)
                await self._waiter.wait(self._stopping, back_off(failures))
                failures += 1

    def _dispatch(self, attempt: Attempt) -> None:
        self._held.add(attempt)
        self._waiting.append(attempt)
        if len(self._held) > len(self._slots):
            self._slots.add(slot := _Slot())
            slot.cancel = self._waiter.start(self._serve(slot))
        elif self._idle_slots:
            self._idle_slots.pop().set()

    async def _finish(self, is_refused: bool = False) -> None:
        self.stop()
        while self._idle_slots:
            self._idle_slots.pop().set()
        await self._give_back(list(iter(self._next, None)), is_refused)
        while True:
            self._changed = Signal()
            if not self._held:
                return
            await self._waiter.wait(self._changed, math.inf)

    def _next(self) -> Attempt | None:
        try:
            return self._waiting.popleft()
        except IndexError:
            return None

    async def _serve(self, slot: _Slot) -> None:
        while not self._stopping.is_set:
            if attempt := self._next():
                try:
                    await self._handle(attempt, slot)
                except _Overdue:
                    return
                continue
            self._idle_slots.append(woken := Signal())
            # Another thread may have dispatched or stopped before it could see this slot.
            if self._waiting or self._stopping.is_set:
                with contextlib.suppress(ValueError):
                    self._idle_slots.remove(woken)
            else:
                await self._waiter.wait(woken, math.inf)

    async def _handle(self, attempt: Attempt, slot: _Slot) -> None:
        ending, has_returned = attempt.release(), False
        try:
            try:
                if await self._start(attempt):
                    ending, has_returned = await self._run_handler(attempt, slot), True
            except (Exception, asyncio.CancelledError) as error:
                # A cancellation is the handler's own failure, unless the worker is cancelled too. `asyncio.run` cancels
                # its tasks in any order, so the worker gets a moment to notice that.
                if isinstance(error, asyncio.CancelledError) and await self._waiter.wait(self._stopping, 0.01):
                    raise
                if not (self._stopping.is_set and isinstance(error, MufakatError) and error.code == "closed"):
                    what = "stays acked, but its handler has then raised an error" if attempt.is_acked else "has failed"
                    log.exception("%s %s.", attempt.title, what)
                    ending = attempt.failure(error)
        except BaseException as error:
            if self._keeper.caller.pid != os.getpid() or isinstance(error, _Overdue):
                raise
            self.stop()
            ending = attempt.returned or ending
            if not isinstance(error, asyncio.CancelledError | KeyboardInterrupt | GeneratorExit):
                log.error("%s has stopped its worker with %r.", attempt.title, error)
                ending = attempt.failure(error)
                self._exit = error
            self._keeper.caller.clean_up(functools.partial(self._settle, attempt, ending))
            if self._exit is error:
                return
            raise
        if self._keeper.caller.pid != os.getpid():
            # The handler has forked, and this is the child. It must neither end the attempt nor wait for more.
            raise SystemExit(not has_returned)
        await self._keeper.caller.complete(self._waiter, functools.partial(self._settle, attempt, ending))

    async def _run_handler(self, attempt: Attempt, slot: _Slot) -> Ending:
        ended = Signal()
        # The handler and its timer race for this lock. The winner ends the attempt.
        answering = threading.Lock()

        def time_out() -> None:
            if answering.acquire(blocking=False):
                self._time_out(attempt, slot, ended)

        async def watch() -> None:
            # Only the handler's event loop can cancel it, and the keeper forgets an attempt that the queue took back.
            if not await self._waiter.wait(ended, attempt.deadline - monotonic()):
                time_out()
                slot.cancel()

        async def run() -> Ending:
            attempt.returned = await attempt.run(self._waiter, self._handler)
            return attempt.returned

        try:
            if self._limit is not None:
                attempt.on_deadline, attempt.deadline = time_out, monotonic() + self._limit
                self._waiter.start(watch())
            return await self._waiter.isolate(run())
        finally:
            ended.set()
            if not answering.acquire(blocking=False):
                raise _Overdue

    def _time_out(self, attempt: Attempt, slot: _Slot, ended: Signal) -> None:
        """Any thread may call it."""
        error = MufakatError("job_timeout", f"{attempt.title} took longer than {self._limit:g} s.")
        log.error("%s %s", error.message, "It stays acked." if attempt.is_acked else "Its delivery has failed.")
        attempt.loss = error
        attempt.ended.set()
        self._slots.discard(slot)
        self._overdue.add(ended)
        self._overdue.difference_update([each for each in self._overdue.copy() if each.is_set])
        if len(self._overdue) > MAX_OVERDUE:
            message = f"More than {MAX_OVERDUE} handlers still run after their time limit. Restart this process."
            self._exit = MufakatError("job_timeout", message)
            self.stop()
        self._keeper.submit(attempt, functools.partial(self._settle, attempt, attempt.failure(error), BACKGROUND))

    async def _start(self, attempt: Attempt) -> bool:
        """The work could have been handed out at any time of its poll, so it is extended first if that was long."""
        if attempt.renew_in() <= 0:
            with contextlib.suppress(MufakatError):
                await attempt.renew(self._waiter)
        self._keeper.add(attempt)
        return attempt.check()

    async def _settle(self, attempt: Attempt, ending: Ending, waiter: Waiter) -> None:
        """Repeats the ending until the cluster answers it, or until one try has failed after the stop."""
        attempt.ended.set()
        for failures in itertools.count():
            call = attempt.request(ending.route, dict(ending.fields))
            call.attempt_timeout, call.retry_for, call.serializer = ATTEMPT, math.inf, ending.serializer
            try:
                await attempt.caller.call(waiter, call)
                break
            except MufakatError as error:
                if (replacement := attempt.replacement(ending, error)) is not None:
                    ending = replacement
                    continue
                if self._stopping.is_set or not (error.retryable or error.code in MAY_PASS):
                    warn_of_redelivery(attempt, error)
                    break
                await waiter.wait(self._stopping, back_off(failures))
        self._forget(attempt)

    def _forget(self, attempt: Attempt) -> None:
        self._keeper.remove(attempt)
        self._held.discard(attempt)
        self._changed.set()


def warn_of_redelivery(attempt: Attempt, error: MufakatError) -> None:
    # Before the deadline, only an earlier copy of the request can have ended the attempt.
    if not attempt.is_acked and (error.code not in GONE or attempt.remaining() <= 0):
        log.warning("%s may be delivered again: %s", attempt.title, error)


def back_off(failures: int) -> float:
    return min(5, 0.05 * 2.0 ** min(failures, 10)) * jitter()
