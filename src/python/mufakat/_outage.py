"""Tells whether the cache is unavailable, for the calls that fail open."""

from dataclasses import replace

from ._caller import Call, Caller
from ._errors import MufakatError, log
from ._routes import READ, Fields, format_request
from ._waiting import BACKGROUND, Signal, Waiter, run, spawn

TIMEOUT = 1.0
PROBE_WAIT = 0.5
SECOND_TIMEOUT = 5.0


class Outage:
    """A failed request may only mean that this process was too busy. So a read in a thread of its own decides."""

    def __init__(self) -> None:
        self._cause: MufakatError | None = None
        self._answered: Signal | None = None
        """Set when the read that is under way gets an answer."""

    async def guard(self, caller: Caller, waiter: Waiter, call: Call) -> Fields:
        """Runs the call with a short time limit, or fails at once during an outage."""
        key = call.fields["key"] if "key" in call.fields else call.fields["operations"][0]["key"]

        def check() -> None:
            if (cause := self._cause) is not None:
                # This raises the error of a bad key or value, which the outage must not hide.
                format_request(call.route, call.fields, call.serializer)
                self._probe(caller, key)
                raise MufakatError(cause.code, cause.message, retryable=True)

        def limited(timeout: float) -> Call:
            return replace(call, timeout=min(caller.timeout, timeout), retry_for=0, on_turn=check, lane="fail open")

        check()
        try:
            return await caller.call(waiter, limited(TIMEOUT))
        except MufakatError as error:
            if not error.retryable or self._cause is not None:
                raise
            if not await waiter.wait(self._probe(caller, key), PROBE_WAIT):
                if self._cause is None:
                    log.warning("The cache is unavailable, so calls go on without it: %s", error)
                # The error itself refers to the caller through its traceback, and would keep it alive.
                self._cause = MufakatError(error.code, error.message)
                raise
            if error.outcome == "unknown" and call.route.repetition == "unsafe":
                raise
        return await caller.call(waiter, limited(SECOND_TIMEOUT))

    def _probe(self, caller: Caller, key: str) -> Signal:
        if (under_way := self._answered) is not None:
            return under_way
        self._answered = answered = Signal()

        def end(has_answer: bool) -> None:
            self._answered = None
            if has_answer:
                self._cause = None
                answered.set()

        def read() -> None:
            try:
                run(caller.call(BACKGROUND, Call(READ, {"key": key})))
                end(has_answer=True)
            except MufakatError as error:
                end(has_answer=not error.retryable)

        if not spawn(read):
            end(has_answer=True)
        return answered
