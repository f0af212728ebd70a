"""A message that a worker holds, from its arrival until the cluster confirms its ack or nack."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

from . import _limits as limits
from ._attempt import Attempt, Ending, Handler
from ._batches import BatchRoute, Part
from ._caller import Call
from ._errors import MufakatError, bad_request
from ._leases import Keeper, now
from ._routes import ACK, EXTEND, NACK, Fields, Route
from ._serializer import Serializer
from ._values import Duration, seconds, to_json
from ._waiting import Waiter

SUCCESSES = ("acknowledged", "returned", "dead_lettered", "extended")


class DeadLetterError(Exception):
    """A handler raises it to make its message a dead letter at once."""


class RetryLaterError(Exception):
    """A handler raises it to replace the queue's back-off with `delay`, up to 30 days. It counts as a failure."""

    def __init__(self, message: str, delay: Duration | None = None) -> None:
        super().__init__(message)
        if isinstance(message, int | float | timedelta):
            raise bad_request('RetryLaterError takes a message first, as in RetryLaterError("busy", delay=60).')
        self.delay = delay
        if (number := _to_seconds(delay)) is not None:
            seconds("delay", number, 0, limits.MAX_DELAY_MS)


class Delivery(Attempt):
    def __init__(self, keeper: Keeper, queue: str, message: Fields, serializer: Serializer) -> None:
        title = f"Message {message['id']} of queue {queue!r}"
        super().__init__(keeper, title, message["visibility_ms"] / 1000, message["ack_token"])
        self.lane = f"queue {queue}"
        self.message = message
        self.uncommitted: set[object] = set()
        """The transactions with this message's ack and other operations, until their `commit` has ended."""
        self._serializer = serializer

    def request(self, route: Route, fields: Fields, on_send: Callable[[], None] | None = None) -> Call:
        """The routes for acks, nacks and extensions also take a list of tokens."""
        call = super().request(route, fields, on_send)
        shared = tuple([field for field in fields.items() if field[0] != "ack_token"])
        call.part = Part(BatchRoute(route, "ack_tokens", _split_results), shared, to_json(self.token))
        return call

    async def renew(self, waiter: Waiter) -> None:
        # A retry may get the first attempt's result (rule Q1), so the extension counts from before the first.
        since = now()
        try:
            await self.caller.call(waiter, self.request(EXTEND, {"ack_token": self.token, "visibility": self.ttl}))
            self.since = since
        except MufakatError as error:
            self.lose_if_gone(error)

    async def run(self, waiter: Waiter, handler: Handler) -> Ending:
        await waiter.invoke(handler, Job(self, self._serializer.to_value(self.message["data"])))
        if self.uncommitted and not self.is_acked:
            raise bad_request(
                "The handler has put its message into a transaction, but returned without its commit(). "
                "Call it, and under asyncio await it."
            )
        return Ending(ACK, {"ack_token": self.token})

    def failure(self, error: BaseException) -> Ending:
        return Ending(NACK, {"ack_token": self.token, **describe_failure(error)})

    def release(self) -> Ending:
        return Ending(NACK, {"ack_token": self.token, "unstarted": True})


class Job:
    """One delivery of a message, as its handler sees it."""

    def __init__(self, delivery: Delivery, data: Any) -> None:
        message = delivery.message
        self._delivery = delivery
        self.id: str = message["id"]
        self.data: Any = data
        self.attempt: int = message["attempt"]
        """The number of this delivery, from 1. It includes deliveries that were returned without a failure."""
        self.failures: int = message.get("failures", 0)
        self.is_last_attempt: bool = message.get("last_attempt", False)
        """If this delivery fails, the message becomes a dead letter."""
        self.group: str | None = message.get("group")
        self.topic: str | None = message.get("topic")
        """The topic, if a subscription has made this message of an event."""
        self.key: str | None = message.get("key")
        """The key of that event."""
        self.priority: int = message["priority"]
        self.published_at = datetime.fromtimestamp(message["published_at_ms"] / 1000, UTC)

    @property
    def held(self) -> bool:
        """False once the message may have gone to another worker."""
        return self._delivery.check()

    def assert_held(self) -> None:
        """Raises `delivery_lost` or `job_timeout` unless the message is held."""
        self._delivery.assert_held()

    def __repr__(self) -> str:
        return f"<Job {self.id}, attempt {self.attempt}>"


def describe_failure(error: BaseException) -> Fields:
    """Returns the fields of the nack. They must be valid for any error, because a refusal would leave the message."""
    try:
        text = f"{type(error).__name__}: {error}"
    except Exception:
        text = type(error).__name__
    fields: Fields = {"reason": text.encode(errors="replace")[: limits.MAX_REASON_BYTES].decode(errors="ignore")}
    if isinstance(error, DeadLetterError):
        fields["dead_letter"] = True
    elif isinstance(error, RetryLaterError):
        delay = _to_seconds(getattr(error, "delay", None))
        if isinstance(delay, int | float):
            fields["delay"] = min(delay, limits.MAX_DELAY_MS / 1000)
    return fields


def _split_results(reply: Fields) -> list[Fields | None]:
    return [{"status": result} if result in SUCCESSES else None for result in reply["results"]]


def _to_seconds(given: object) -> object:
    """`Retry-After` arrives as text, or names a time that has just passed. NaN leaves the queue's back-off."""
    delay = given.total_seconds() if isinstance(given, timedelta) else given
    delay = int(delay) if isinstance(delay, str) and delay.isdecimal() else delay
    if not isinstance(delay, int | float):
        return delay
    return max(0, delay) if delay == delay else None
