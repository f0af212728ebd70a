"""Follows a topic from a position (rule E2).

A listener has no thread or task. It reads the next page when the loop asks for an event that it does not have, so an
abandoned one holds nothing, and the child of a `fork` continues with its own connections.
"""

import re
import reprlib
from collections import deque
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Literal

from . import _limits as limits
from ._caller import Call
from ._client import Client
from ._errors import MufakatError, bad_request, is_from_signal, log
from ._routes import READ_TOPIC, Fields
from ._serializer import Serializer
from ._waiting import Signal, Waiter
from ._worker import MAY_PASS, back_off

WAIT = limits.MAX_LISTEN_STEP_MS / 1000
_PAGE_END = re.compile(rb'"next":(\d+),"gap":(true|false),"more":\w+}\s*$')

Start = int | Literal["start"] | None


@dataclass(frozen=True)
class Event:
    data: Any
    key: str | None
    position: int
    """Rises from event to event, but not by one. Pass it as `after` to continue behind this event."""
    published_at: datetime


@dataclass(frozen=True)
class Gap:
    after: int
    """The listener has had every event up to this position, and may have missed some after it."""


OnGap = Callable[[Gap], object]


class Listener:
    """Yields a topic's events until it or its client is closed. It outlasts outages."""

    def __init__(self, client: Client, topic: str, key: str | None, on_gap: OnGap | None) -> None:
        self._client = client
        self._topic = topic
        self._key = key
        self._on_gap = on_gap or self._stop_at_gap
        self._closed = Signal()
        self._is_in_use = False
        self._position = 0
        self._taken: int | None = None
        """The position of the event that the loop is handling."""
        self._has_failed = False
        """Whether that event was unreadable, or its handling has raised."""
        self._has_gap = False
        self._events: deque[Fields] = deque()
        """The rest of the last page."""
        self._page_end = 0
        self._singly_until = 0
        """Up to this position, each read takes one event, because Python could not parse a larger page."""

    @property
    def position(self) -> int:
        """The `after` with which another listener would continue. It stays before an event whose handling raises."""
        return self._position if self._taken is None or self._has_failed else self._taken

    def close(self) -> None:
        """Ends the loop before its next event. Any thread or signal handler may call it."""
        self._closed.set()

    def __aiter__(self) -> Listener:
        return self

    async def __anext__(self) -> Event:
        if self._is_in_use:
            raise bad_request("A listener serves one loop at a time. Ask the topic for another.")
        try:
            self._is_in_use = True
            with self._client.keeper.caller.closing.calling(self.close):
                return await self._next()
        finally:
            self._is_in_use = False

    async def __aenter__(self) -> Listener:
        return self

    async def __aexit__(self, *raised: object) -> None:
        self._leave(raised[0] is not None)

    def _leave(self, has_raised: bool) -> None:
        self._has_failed |= has_raised
        self.close()

    async def _begin(self, after: Start) -> None:
        page = await self._read(after, wait=0, stop=None)
        if isinstance(after, int):
            self._position = after
        else:
            self._position = page["events"][0]["position"] - 1 if page["events"] else page["next"]
        self._accept(page)

    async def _next(self) -> Event:
        if self._taken is not None:
            self._position, self._taken, self._has_failed = self._taken, None, False
        failures = 0
        while not self._closed.is_set:
            if self._has_gap:
                # If the callback fails or is cancelled, the gap stays ahead of the position, and is reported again.
                await self._client.waiter.invoke(self._on_gap, Gap(self._position))
                self._has_gap = False
            elif self._events:
                return self._take()
            else:
                self._position = self._page_end
                try:
                    self._accept(await self._read(self._position, WAIT, self._closed))
                    failures = 0
                except MufakatError as error:
                    title = f"The listener of topic {self._topic!r}"
                    await outlast(self._client.waiter, self._closed, title, error, failures)
                    failures += 1
        raise StopAsyncIteration

    async def _read(self, after: Start, wait: float, stop: Signal | None) -> Fields:
        is_single = isinstance(after, int) and after < self._singly_until
        serializer = _PageSerializer(self._client.serializer)
        while True:
            fields = {"topic": self._topic, "after": after, "key": self._key, "limit": 1 if is_single else None}
            page = await self._client.call(Call(READ_TOPIC, fields, wait, stop=stop, serializer=serializer))
            if is_single or "is_unreadable" not in page:
                return page
            is_single, self._singly_until = True, page["next"]

    def _accept(self, page: Fields) -> None:
        self._has_gap, self._events, self._page_end = page["gap"], deque(page["events"]), page["next"]

    def _take(self) -> Event:
        """An event that cannot be read counts as taken. Otherwise no loop could get past it."""
        event = self._events.popleft()
        self._taken = position = event["position"]
        try:
            if "data" not in event:
                raise MufakatError("bad_reply", "Python cannot parse its JSON.")
            data = self._client.serializer.to_value(event["data"])
        except MufakatError as error:
            self._has_failed = True
            message = f"The listener of topic {self._topic!r} has stopped at an unreadable event. {error.message}"
            raise MufakatError("bad_reply", message, details={"position": position}) from error
        published_at = datetime.fromtimestamp(event["published_at_ms"] / 1000, UTC)
        return Event(data, event.get("key"), position, published_at)

    def _stop_at_gap(self, gap: Gap) -> None:
        message = (
            f"The listener of topic {self._topic!r} has stopped, because events after position {gap.after} may be "
            "missing: it fell behind the topic's retention, or the cluster was restored. "
            "Pass `on_gap` to catch up and go on."
        )
        raise MufakatError("gap", message, details={"after": gap.after})


class Listening:
    """Await it for the listener, or use it in `async with` or `async for`."""

    def __init__(self, work: Coroutine[Any, Any, Listener]) -> None:
        self._work = work

    def __await__(self) -> Generator[Any, None, Listener]:
        return self._work.__await__()

    async def __aiter__(self) -> AsyncIterator[Event]:
        async for event in await self._work:
            yield event

    async def __aenter__(self) -> Listener:
        self._listener = await self._work
        return self._listener

    async def __aexit__(self, *raised: object) -> None:
        self._listener._leave(raised[0] is not None)


async def listen(client: Client, topic: str, after: Start, key: str | None, on_gap: OnGap | None) -> Listener:
    """Returns once the listener has a position, so that it gets every event that is published afterwards."""
    listener = Listener(client, topic, key, on_gap)
    await listener._begin(after)
    return listener


async def outlast(waiter: Waiter, closed: Signal, title: str, error: MufakatError, failures: int) -> None:
    """Pauses a listener before its next read, or raises the error if it is permanent."""
    if error.code == "closed":
        return
    if not error.retryable and error.code not in MAY_PASS:
        raise error
    if failures == 0:
        log.warning("%s waits until the cluster answers: %s", title, error)
    await waiter.wait(closed, back_off(failures))


def to_start(after: object) -> Start:
    """A position often arrives as text, such as a `Last-Event-ID` header. An empty header stands for none."""
    if after is None or after == "":
        return None
    if after == "start":
        return "start"
    position = int(after) if isinstance(after, str) and re.fullmatch("[0-9]{1,16}", after) else after
    if isinstance(position, int) and not isinstance(position, bool) and 0 <= position < 2**53:
        return position
    raise bad_request(f'after must be the position of an event, or "start", not {reprlib.repr(after)}.')


class _PageSerializer(Serializer):
    """Python refuses some valid JSON, such as very long integers. Such a page becomes one event without data."""

    def __init__(self, inner: Serializer) -> None:
        self._inner = inner

    def read(self, body: bytes | str) -> Any:
        try:
            return self._inner.read(body)
        except (ValueError, RecursionError) as error:
            end = _PAGE_END.search(body) if isinstance(body, bytes) else None
            if end is None or is_from_signal(error):
                raise
            position, has_gap = int(end[1]), end[2] == b"true"
            return {"events": [{"position": position}], "next": position, "gap": has_gap, "is_unreadable": True}
