"""Merges concurrent calls into one request of a batch route.

The first call opens a *batch*, and later calls with the same key join it. It leaves after one turn of the event loop,
or at once in a thread. While `MAX_REQUESTS` are under way, it waits for one of them, but no longer than `LINGER`.

A call that stays alone is sent as it is, by its own caller. A larger batch gets a task or thread of its own, so that
cancelling one caller does not affect the others. It has one request id for all its attempts (rule Q1). If a node
refuses it, or one of its items, each affected call is sent alone, and so gets its own result or error.
"""

import threading
from collections.abc import Awaitable, Callable, Hashable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _limits as limits
from ._clock import monotonic
from ._errors import MufakatError, closed_error, copy_error, crowded_error, is_from_signal
from ._lines import RECHECK
from ._routes import Fields, Route
from ._serializer import Serializer
from ._values import to_json
from ._waiting import Signal, Waiter

if TYPE_CHECKING:
    from ._caller import Call

MAX_REQUESTS = 4
LINGER = 0.01
"""In seconds. It keeps a stuck or distant request from delaying later calls, and from extending their timeouts."""
MAX_ITEMS = min(limits.MAX_PUBLISH_MESSAGES, limits.MAX_RECEIVE_MESSAGES)
MAX_BYTES = limits.MAX_BODY_BYTES - 8192
"""For the items of one request. It leaves room for the other fields, such as the escaped reason of a nack."""
MIN_TIMEOUT = 1.0
"""A call that is sent alone after its batch gets the rest of its timeout, but at least this many seconds."""

type Send = Callable[[Waiter, Call], Awaitable[Fields]]


class BatchRoute(NamedTuple):
    route: Route
    member: str
    """The field that lists the items."""
    split: Callable[[Fields], Sequence[Fields | None]]
    """Returns the reply that each item would have got alone, or None for an item that has failed."""


class Part(NamedTuple):
    """What a call adds to a batch."""

    into: BatchRoute
    shared: tuple[tuple[str, Hashable], ...]
    """The other fields of the batch. Only calls that agree on them are merged."""
    item: bytes
    """JSON."""
    group: str | None = None
    """The calls of one group must take effect in order, if each is made after the previous one has ended."""


class _ItemWriter(Serializer):
    """Writes fields in which bytes, and the items of a list, are already JSON."""

    def write(self, data: Any) -> bytes:
        return b"{%b}" % b",".join([b"%b:%b" % (to_json(name), _to_member(value)) for name, value in data.items()])


def _to_member(value: Any) -> bytes:
    if isinstance(value, list):
        return b"[%b]" % b",".join(value)
    return value if isinstance(value, bytes) else to_json(value)


ITEM_WRITER = _ItemWriter()


def to_item(data: bytes, fields: Fields) -> bytes:
    """Returns the JSON of a message, an event or a job."""
    given = {name: value for name, value in fields.items() if value is not None}
    return b'{"data":%b,%b' % (data, to_json(given)[1:]) if given else b'{"data":%b}' % data


def fits(count: int, size: int) -> bool:
    """Whether one request can carry this many items, of this many bytes in total."""
    return count <= MAX_ITEMS and size + count <= MAX_BYTES


class _Batch:
    def __init__(self, key: Hashable) -> None:
        self.key = key
        self.calls: dict[int, tuple[Call, Part]] = {}
        """The calls whose callers still wait, by their `id`."""
        self.size = 0
        self.is_taken = False
        """No call may join it any more."""
        self.is_merged = False
        """Its own task or thread has taken it, and will end it."""
        self.may_leave = Signal()
        self.cancel: Callable[[], object] = lambda: None
        self.sent_at: float | None = None
        self.ended = Signal()
        self.replies: dict[int, Fields | None] = {}
        self.error: MufakatError | None = None


class Batches:
    def __init__(self) -> None:
        self._open: dict[Hashable, _Batch] = {}
        self._under_way: dict[Hashable, set[_Batch]] = {}
        self._abandoned: dict[_Batch, set[str]] = {}
        """The batches under way that carry a cancelled call, with the groups of those calls."""
        self._mutex = threading.RLock()

    async def send(self, waiter: Waiter, call: Call, part: Part, send: Send, timeout: float) -> Fields:
        key = (part.into.route.name, call.lane, part.shared)
        if self._abandoned and part.group is not None:
            await self._outlast_abandoned(waiter, key, part.group, timeout)
        batch, is_first = self._join(key, call, part)
        try:
            if is_first:
                await waiter.pass_turn()
                if len(self._under_way.get(key, ())) >= MAX_REQUESTS:
                    await waiter.wait(batch.may_leave, LINGER)
                if self._take(batch, most=1):
                    try:
                        return await send(waiter, call)
                    finally:
                        self._end(batch)
                self._start(waiter, batch, send)
            while not await waiter.wait(batch.ended, RECHECK):
                # The first caller cannot go on, for example because this call is made by its signal handler.
                self._disband(batch)
        except BaseException:
            self._abandon(batch, call, part, is_first)
            raise
        if batch.error is not None:
            raise copy_error(batch.error)
        if (reply := batch.replies.get(id(call))) is not None:
            return reply
        if batch.sent_at is not None:
            call.timeout = max(timeout - (monotonic() - batch.sent_at), min(timeout, MIN_TIMEOUT))
        return await send(waiter, call)

    async def follow(self, waiter: Waiter, call: Call, timeout: float) -> None:
        """Keeps the application's own batch behind the cancelled calls of all groups of its queue or topic."""
        subject = call.route.subject
        key = (call.route.name, call.lane, ((subject, call.fields[subject]),))
        await self._outlast_abandoned(waiter, key, None, timeout)

    async def _outlast_abandoned(self, waiter: Waiter, key: Hashable, group: str | None, timeout: float) -> None:
        """A cancelled call is still retried with its batch. The next call of its group must not overtake it."""
        end = monotonic() + timeout
        for batch, groups in self._abandoned.copy().items():
            is_ahead = batch.key == key and (group is None or group in groups)
            if is_ahead and not await waiter.wait(batch.ended, end - monotonic()):
                raise crowded_error()

    def _join(self, key: Hashable, call: Call, part: Part) -> tuple[_Batch, bool]:
        with self._mutex:
            batch = self._open.get(key)
            if batch is not None and (batch.is_taken or not fits(len(batch.calls) + 1, batch.size + len(part.item))):
                batch.may_leave.set()
                batch = None
            is_first = batch is None
            if batch is None:
                batch = self._open[key] = _Batch(key)
            batch.calls[id(call)] = call, part
            batch.size += len(part.item)
            return batch, is_first

    def _take(self, batch: _Batch, most: int = MAX_ITEMS) -> bool:
        """Closes the batch, unless it has more calls than that. Only one caller gets True."""
        with self._mutex:
            if batch.is_taken or len(batch.calls) > most:
                return False
            batch.is_taken = True
            if self._open.get(batch.key) is batch:
                del self._open[batch.key]
            self._under_way.setdefault(batch.key, set()).add(batch)
            return True

    def _end(self, batch: _Batch) -> None:
        with self._mutex:
            batch.ended.set()
            self._abandoned.pop(batch, None)
            others = self._under_way.get(batch.key, set())
            others.discard(batch)
            if not others:
                self._under_way.pop(batch.key, None)
            if len(others) < MAX_REQUESTS and (waiting := self._open.get(batch.key)):
                waiting.may_leave.set()

    def _disband(self, batch: _Batch) -> None:
        """Makes each call go alone, unless they are merged. A repeat finishes what a signal handler has interrupted."""
        with self._mutex:
            if not batch.is_merged:
                self._take(batch)
                self._end(batch)

    def _start(self, waiter: Waiter, batch: _Batch, send: Send) -> None:
        work = self._send_merged(waiter, batch, send)
        try:
            batch.cancel = waiter.start(work)
        except RuntimeError as error:
            if is_from_signal(error):
                raise
            # Python starts no more threads.
            work.close()
            self._disband(batch)

    def _abandon(self, batch: _Batch, call: Call, part: Part, is_first: bool) -> None:
        with self._mutex:
            batch.calls.pop(id(call), None)
            if is_first:
                self._disband(batch)
            if batch.is_merged and not batch.ended.is_set:
                if part.group is not None:
                    self._abandoned.setdefault(batch, set()).add(part.group)
                if not batch.calls:
                    batch.cancel()

    async def _send_merged(self, waiter: Waiter, batch: _Batch, send: Send) -> None:
        with self._mutex:
            if not self._take(batch):
                return
            batch.is_merged, calls = True, batch.calls.copy()

        def on_turn() -> None:
            batch.sent_at = monotonic()

        def on_send() -> None:
            if not batch.calls:
                raise closed_error()
            for call, _ in calls.values():
                if call.on_send is not None:
                    call.on_send()

        try:
            first, (into, shared, *_) = next(iter(calls.values()))
            fields = {**dict(shared), into.member: [part.item for _, part in calls.values()]}
            merged = replace(first, route=into.route, fields=fields, serializer=ITEM_WRITER, part=None, is_merged=True)
            merged.on_turn, merged.on_send = on_turn, on_send
            batch.replies = dict(zip(calls, into.split(await send(waiter, merged)), strict=True))
        except MufakatError as error:
            # A refusal may be due to one call, and a full queue may still have room for some.
            is_refusal = not error.retryable or error.code == "limit"
            if not is_refusal or (error.outcome == "unknown" and into.route.repetition != "harmless"):
                batch.error = error
        except BaseException:
            message = "The request that carried this call was interrupted. It may have taken effect."
            batch.error = MufakatError("outcome_unknown", message, outcome="unknown", retryable=True)
            raise
        finally:
            self._end(batch)
