"""Takes a queue's messages through a subscription (rule U4)."""

import contextlib
import math

from ._attempt import Attempt
from ._caller import Call
from ._clock import monotonic
from ._delivery import Delivery, describe_failure
from ._errors import MufakatError, log
from ._leases import now
from ._routes import NACK, RESUME, SUBSCRIBE
from ._waiting import Waiter
from ._worker import ATTEMPT, WAIT, Worker

DESCRIBE_INTERVAL = 2.0
"""The worker's description makes a log entry larger, so a busy worker sends it only this often."""


class MessageWorker(Worker):
    _epoch = 1
    _credit = 0
    _singles = 0
    _must_resume = False
    _described_at = -math.inf

    def _is_full(self) -> bool:
        return super()._is_full() and not self._must_resume

    async def _poll(self) -> None:
        """A worker whose slots are all busy still reports, so that the queue lists it."""
        try:
            await self._subscribe(self._waiter)
        except MufakatError as error:
            if "ack_token" in error.details and not self._stopping.is_set:
                await self._single_out(error)
            raise

    async def _give_back(self, unstarted: list[Attempt], is_refused: bool) -> None:
        """The resume returns the deliveries that it does not list, and tells the queue of the stop."""
        self._held.difference_update(unstarted)
        if is_refused:
            return
        self._must_resume = True
        try:
            await self._keeper.caller.complete(self._waiter, self._subscribe)
        except MufakatError as error:
            log.warning("A message of queue %r may stay in flight until it times out: %s", self._queue, error)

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
                self._outlast_stop(call)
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
