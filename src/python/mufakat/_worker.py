"""Takes a queue's messages through a subscription (rule U4), and runs their handlers."""

from __future__ import annotations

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
from ._caller import Call
from ._children import running_workers
from ._client import Client
from ._clock import monotonic
from ._delivery import GONE, Delivery, Job, describe_failure
from ._errors import MufakatError, bad_request, log
from ._leases import NEVER, now
from ._routes import ACK, NACK, RESUME, SUBSCRIBE, Fields
from ._values import Duration, integer, jitter, random_id, seconds
from ._waiting import BACKGROUND, Signal, Waiter

WAIT = 10.0
"""With the default visibility, a message that arrives within this wait can start without an extension."""
ATTEMPT = 2.0
"""A worker can repeat all its requests, so it gives up an attempt early. A slot would otherwise stay blocked."""
DESCRIBE_INTERVAL = 2.0
"""The worker's description makes a log entry larger, so a busy worker sends it only this often."""
MAY_PASS = ("limit", "bad_reply", "wrong_cluster")
MAX_OVERDUE = 2 * limits.MAX_WORKER_MESSAGES
"""The handlers that may keep running after their time limit. Each keeps a thread, so one more stops the worker."""
RETURN: Fields = {"unstarted": True}


class _Slot:
    """A thread or task that runs one handler after another. A thread lasts, and so keeps its database connection."""

    def __init__(self) -> None:
        self.cancel: Callable[[], object] = lambda: None


class _Overdue(BaseException):
    """Ends a slot whose handler has exceeded its time limit. The message and the slot's place have gone to others."""


class Worker:
    def __init__(
        self,
        client: Client,
        queue: str,
        handler: Callable[[Job], object],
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
        self._held: set[Delivery] = set()
        self._changed = Signal()
        """Set when a delivery is finished."""
        self._waiting: deque[Delivery] = deque()
        self._idle_slots: deque[Signal] = deque()
        self._slots: set[_Slot] = set()
        self._overdue: set[Signal] = set()
        """The ends of the handlers that have exceeded their time limit."""
        self._epoch = 1
        self._credit = self._singles = 0
        self._must_resume = False
        self._described_at = -math.inf

    def stop(self) -> None:
        """Makes `run` return once the running handlers have ended. Any thread or signal handler may call it."""
        self._stopping.set()

    async def run(self) -> None:
        """Works until `stop`, Ctrl-C, a cancellation or a permanent error. It outlasts outages.

        It then waits for the running handlers. A cancellation cancels them too, and their messages return to the queue.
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
                await self._finish(must_resume=not isinstance(error, MufakatError))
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

    def _wake(self) -> None:
        self._changed.set()

    async def _fetch(self) -> None:
        failures = 0
        while not self._stopping.is_set:
            self._changed = Signal()
            # A worker whose slots are all busy still reports, so that the queue lists it.
            is_full = len(self._held) >= self._concurrency and not self._must_resume
            if self._stopping.is_set or (is_full and await self._waiter.wait(self._changed, WAIT)):
                continue
            try:
                await self._subscribe(self._waiter)
                failures = 0
            except MufakatError as error:
                if self._stopping.is_set:
                    return
                if not error.retryable and error.code not in MAY_PASS:
                    raise
                if "ack_token" in error.details:
                    await self._single_out(error)
                # A node's restart interrupts one request, and the resume repairs that without a loss.
                if failures > 0 or error.code != "outcome_unknown":
                    log.warning("The worker of queue %r tries again after this failure: %s", self._queue, error)
                await self._waiter.wait(self._stopping, _back_off(failures))
                failures += 1

    async def _subscribe(self, waiter: Waiter) -> None:
        """After a missed reply, it raises the epoch and lists what it holds. The queue takes the rest back."""
        caller = self._keeper.caller
        since, generation = now(), 0
        fields = {"queue": self._queue, "subscription": self._id, "visibility": self._visibility, "with_failures": True}

        def on_send() -> None:
            nonlocal since, generation
            since, generation = now(), caller.nodes.generation
            self._must_resume = True

        if self._must_resume:
            self._epoch += 1
            held = [delivery.token for delivery in self._held.copy() if not delivery.is_orphan()]
            call = Call(RESUME, {**fields, "credit": 0, "held": held}, stop=self._stopping)
            if self._stopping.is_set:
                call.stop, call.attempt_timeout, call.timeout = NEVER, 1, min(caller.timeout, 3)
        else:
            credit = self._concurrency - len(self._held)
            if self._singles > 0 and credit > 0:
                credit, self._singles = 1, self._singles - 1
            self._credit = credit
            call = Call(SUBSCRIBE, {**fields, "credit": credit}, WAIT if credit else 0, stop=self._stopping)
        call.on_send = on_send
        # A worker has one such request at a time, and must not depend on the waits of others.
        call.lane = None
        call.serializer = self._client.serializer
        call.attempt_timeout = min(call.attempt_timeout, ATTEMPT)
        call.fields["epoch"] = self._epoch
        if self._must_resume or monotonic() > self._described_at + DESCRIBE_INTERVAL:
            self._described_at = monotonic()
            call.fields["worker"] = {
                "name": caller.name,
                "capacity": self._concurrency,
                "stopping": self._stopping.is_set,
            }
        for message in (await caller.call(waiter, call))["messages"]:
            delivery = Delivery(self._keeper, self._queue, message, since)
            delivery.generation = generation
            self._dispatch(delivery)
        self._must_resume = False

    async def _single_out(self, error: MufakatError) -> None:
        """Python cannot parse one of the reply's messages. The worker takes them singly, and fails only that one."""
        if self._credit > 1:
            self._singles = self._credit
            return
        with contextlib.suppress(MufakatError):
            await self._client.call(Call(NACK, {"ack_token": error.details["ack_token"], **describe_failure(error)}))

    def _dispatch(self, delivery: Delivery) -> None:
        self._held.add(delivery)
        self._waiting.append(delivery)
        if len(self._held) > len(self._slots):
            self._slots.add(slot := _Slot())
            slot.cancel = self._waiter.start(self._serve(slot))
        elif self._idle_slots:
            self._idle_slots.pop().set()

    async def _finish(self, must_resume: bool = True) -> None:
        """The resume returns the deliveries that have not started, and tells the queue of the stop."""
        self.stop()
        while self._idle_slots:
            self._idle_slots.pop().set()
        while delivery := self._next():
            self._held.discard(delivery)
        if must_resume:
            self._must_resume = True
            try:
                await self._keeper.caller.complete(self._waiter, self._subscribe)
            except MufakatError as error:
                log.warning("A message of queue %r may stay in flight until it times out: %s", self._queue, error)
        while True:
            self._changed = Signal()
            if not self._held:
                return
            await self._waiter.wait(self._changed, math.inf)

    def _next(self) -> Delivery | None:
        try:
            return self._waiting.popleft()
        except IndexError:
            return None

    async def _serve(self, slot: _Slot) -> None:
        while not self._stopping.is_set:
            if delivery := self._next():
                try:
                    await self._handle(delivery, slot)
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

    async def _handle(self, delivery: Delivery, slot: _Slot) -> None:
        nack: Fields | None = RETURN
        try:
            try:
                if await self._start(delivery):
                    await self._run_handler(delivery, slot)
                    nack = None
            except (Exception, asyncio.CancelledError) as error:
                # A cancellation is the handler's own failure, unless the worker is cancelled too. `asyncio.run` cancels
                # its tasks in any order, so the worker gets a moment to notice that.
                if isinstance(error, asyncio.CancelledError) and await self._waiter.wait(self._stopping, 0.01):
                    raise
                if not (self._stopping.is_set and isinstance(error, MufakatError) and error.code == "closed"):
                    log.exception("%s has failed.", delivery.title)
                    nack = describe_failure(error)
        except BaseException as error:
            if self._keeper.caller.pid != os.getpid() or isinstance(error, _Overdue):
                raise
            self.stop()
            if not isinstance(error, asyncio.CancelledError | KeyboardInterrupt | GeneratorExit):
                log.error("%s has stopped its worker with %r.", delivery.title, error)
                nack = describe_failure(error)
                self._exit = error
            self._keeper.caller.clean_up(functools.partial(self._settle, delivery, nack))
            if self._exit is error:
                return
            raise
        if self._keeper.caller.pid != os.getpid():
            # The handler has forked, and this is the child. It must neither answer for the message nor wait for more.
            raise SystemExit(nack is not None)
        await self._keeper.caller.complete(self._waiter, functools.partial(self._settle, delivery, nack))

    async def _run_handler(self, delivery: Delivery, slot: _Slot) -> None:
        job = Job(delivery, self._client.serializer.to_value(delivery.message["data"]))
        ended = Signal()
        # The handler and its timer race for this lock. The winner answers for the message.
        answering = threading.Lock()

        def time_out() -> None:
            if answering.acquire(blocking=False):
                self._time_out(delivery, slot, ended)

        async def watch() -> None:
            # Only the handler's event loop can cancel it, and the keeper forgets a delivery that the queue took back.
            if not await self._waiter.wait(ended, delivery.deadline - monotonic()):
                time_out()
                slot.cancel()

        try:
            if self._limit is not None:
                delivery.on_deadline, delivery.deadline = time_out, monotonic() + self._limit
                self._waiter.start(watch())
            await self._waiter.isolate(self._waiter.invoke(self._handler, job))
        finally:
            ended.set()
            if not answering.acquire(blocking=False):
                raise _Overdue

    def _time_out(self, delivery: Delivery, slot: _Slot, ended: Signal) -> None:
        """Any thread may call it."""
        error = MufakatError("job_timeout", f"{delivery.title} took longer than {self._limit:g} s.")
        log.error("%s Its delivery has failed.", error.message)
        delivery.loss = error
        delivery.ended.set()
        self._slots.discard(slot)
        self._overdue.add(ended)
        self._overdue.difference_update([each for each in self._overdue.copy() if each.is_set])
        if len(self._overdue) > MAX_OVERDUE:
            message = f"More than {MAX_OVERDUE} handlers still run after their time limit. Restart this process."
            self._exit = MufakatError("job_timeout", message)
            self.stop()
        self._keeper.submit(delivery, functools.partial(self._settle, delivery, describe_failure(error), BACKGROUND))

    async def _start(self, delivery: Delivery) -> bool:
        """The delivery could have been made at any time of its poll, so it is extended first if that was long."""
        if delivery.renew_in() <= 0:
            with contextlib.suppress(MufakatError):
                await delivery.renew(self._waiter)
        self._keeper.add(delivery)
        return delivery.check()

    async def _settle(self, delivery: Delivery, nack: Fields | None, waiter: Waiter) -> None:
        """Repeats an ack or nack until the cluster answers it, or until one try has failed after the stop."""
        delivery.ended.set()
        for failures in itertools.count():
            call = delivery.request(ACK if nack is None else NACK, {"ack_token": delivery.token, **(nack or {})})
            call.attempt_timeout, call.retry_for = ATTEMPT, math.inf
            try:
                await delivery.caller.call(waiter, call)
                break
            except MufakatError as error:
                if self._stopping.is_set or not (error.retryable or error.code in MAY_PASS):
                    # Before the deadline, only an earlier copy of this request can have ended the delivery.
                    if error.code not in GONE or delivery.remaining() <= 0:
                        log.warning("%s may be delivered again: %s", delivery.title, error)
                    break
                await waiter.wait(self._stopping, _back_off(failures))
        self._keeper.remove(delivery)
        self._held.discard(delivery)
        self._changed.set()


def _back_off(failures: int) -> float:
    return min(5, 0.05 * 2.0 ** min(failures, 10)) * jitter()
