"""Takes a queue's messages through a subscription (rule U4).

A busy worker's acks travel with its next poll, which asks for as many new messages. An ack takes its own route if the
poll may wait for messages, is slow, or has failed.
"""

import contextlib
import math
import threading
from collections.abc import Sequence

from ._attempt import Attempt, Ending
from ._caller import Call
from ._clock import monotonic
from ._delivery import Delivery, describe_failure
from ._errors import MufakatError, log
from ._leases import now
from ._routes import ACK, NACK, RESUME, SUBSCRIBE
from ._waiting import Signal, Waiter
from ._worker import ATTEMPT, WAIT, Worker, warn_of_redelivery

DESCRIBE_INTERVAL = 2.0
"""The worker's description makes a log entry larger, so a busy worker sends it only this often."""


class _Acks:
    """The acks for one poll."""

    def __init__(self) -> None:
        self.attempts: list[Attempt] = []
        self.answered = Signal()
        """Set when the poll has ended, or will not be sent."""
        self._is_open = True
        self._mutex = threading.RLock()

    def add(self, attempt: Attempt) -> bool:
        with self._mutex:
            if self._is_open:
                self.attempts.append(attempt)
            return self._is_open

    def close(self) -> list[Attempt]:
        with self._mutex:
            self._is_open = False
            return self.attempts


class MessageWorker(Worker):
    _acks: _Acks | None = None
    """None while the next poll may be far off."""
    _epoch = 1
    _credit = 0
    _singles = 0
    _must_resume = False
    _described_at = -math.inf

    def _is_full(self) -> bool:
        return super()._is_full() and not self._must_resume and not (self._acks and self._acks.attempts)

    async def _poll(self) -> None:
        """A worker whose slots are all busy still reports, so that the queue lists it."""
        acks = self._acks or _Acks()
        # A poll with acks does not wait, so further acks can wait for the one after it.
        self._acks = _Acks() if acks.attempts else None
        try:
            try:
                await self._subscribe(self._waiter, acks.close())
            finally:
                acks.answered.set()
        except MufakatError as error:
            self._release_acks()
            if "ack_token" in error.details and not self._stopping.is_set:
                await self._single_out(error)
            raise

    async def _settle(self, attempt: Attempt, ending: Ending, waiter: Waiter) -> None:
        acks = self._acks
        if acks and ending.route is ACK and waiter is self._waiter and not self._stopping.is_set and acks.add(attempt):
            attempt.ended.set()
            self._changed.set()
            await waiter.wait(acks.answered, ATTEMPT)
            if attempt not in self._held:
                return
        await super()._settle(attempt, ending, waiter)

    def _release_acks(self) -> None:
        """Makes the acks that wait for the next poll take their own route."""
        acks, self._acks = self._acks, None
        if acks:
            acks.close()
            acks.answered.set()

    async def _give_back(self, unstarted: list[Attempt], is_refused: bool) -> None:
        """The resume returns the deliveries that it does not list, and tells the queue of the stop."""
        self._release_acks()
        self._held.difference_update(unstarted)
        if is_refused:
            return
        self._must_resume = True
        try:
            await self._keeper.caller.complete(self._waiter, self._subscribe)
        except MufakatError as error:
            log.warning("A message of queue %r may stay in flight until it times out: %s", self._queue, error)

    async def _subscribe(self, waiter: Waiter, acked: Sequence[Attempt] = ()) -> None:
        """After a missed reply, it raises the epoch and lists what it holds. The queue takes the rest back."""
        caller = self._keeper.caller
        since, generation = now(), 0
        fields = {"queue": self._queue, "subscription": self._id, "visibility": self._visibility, "with_failures": True}

        def on_send() -> None:
            nonlocal since, generation
            if any(attempt.is_orphan() for attempt in acked):
                raise MufakatError("wrong_cluster", "The messages to ack came from a cluster that was replaced.")
            since, generation = now(), caller.nodes.generation
            self._must_resume = True

        if self._must_resume:
            self._epoch += 1
            held = [delivery.token for delivery in self._held.copy() if not delivery.is_orphan()]
            call = Call(RESUME, {**fields, "credit": 0, "held": held}, stop=self._stopping)
            if self._stopping.is_set:
                self._outlast_stop(call)
        else:
            credit = self._concurrency - len(self._held.difference(acked))
            if self._singles > 0 and credit > 0:
                credit, self._singles = 1, self._singles - 1
            self._credit = credit
            call = Call(SUBSCRIBE, {**fields, "credit": credit}, WAIT if credit else 0, stop=self._stopping)
        call.on_send = on_send
        # A worker has one such request at a time, and must not depend on the waits of others.
        call.lane = None
        call.serializer = self._client.serializer
        call.attempt_timeout = min(call.attempt_timeout, ATTEMPT)
        if acked:
            # It gets as much time as a poll that waits, because giving up returns the messages of its reply.
            call.wait, call.attempt_timeout = 0, WAIT + ATTEMPT
            call.fields["ack_tokens"] = [attempt.token for attempt in acked]
        call.fields["epoch"] = self._epoch
        if self._must_resume or monotonic() > self._described_at + DESCRIBE_INTERVAL:
            self._described_at = monotonic()
            call.fields["worker"] = {
                "name": caller.name,
                "capacity": self._concurrency,
                "stopping": self._stopping.is_set,
            }
        reply = await caller.call(waiter, call)
        for attempt, result in zip(acked, reply["results"], strict=True):
            if result != "acknowledged" and attempt in self._held:
                warn_of_redelivery(attempt, MufakatError(result, "The queue has taken it back."))
            self._forget(attempt)
        self._acks = self._acks or _Acks()
        for message in reply["messages"]:
            delivery = Delivery(self._keeper, self._queue, message, self._client.serializer)
            delivery.since, delivery.generation = since, generation
            self._dispatch(delivery)
        self._must_resume = False

    async def _single_out(self, error: MufakatError) -> None:
        """Python cannot parse one of the reply's messages. The worker takes them singly, and fails only that one."""
        if self._credit > 1:
            self._singles = self._credit
            return
        with contextlib.suppress(MufakatError):
            await self._client.call(Call(NACK, {"ack_token": error.details["ack_token"], **describe_failure(error)}))
