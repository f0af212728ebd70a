"""Publishing to a topic, and managing its subscriptions and settings."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, TypedDict

from . import _limits as limits
from . import _routes as routes
from ._batches import BatchRoute, Part, to_item
from ._caller import Call
from ._client import Client
from ._errors import MufakatError, bad_request
from ._listener import Listening, OnGap, listen, to_start
from ._routes import Fields, Route
from ._values import Duration, Name, integer, seconds, text

Keys = Name | Iterable[Name]
"""Keys, or prefixes that end in `*`. A single one needs no list."""


class _EventData(TypedDict):
    data: Any


class NewEvent(_EventData, total=False):
    key: Name | None
    dedupe_id: Name | None


class Position(int):
    """The position of a published event."""

    duplicate = False
    """The topic already knew the `dedupe_id`, and this is the original event's position."""


@dataclass(frozen=True)
class TopicSettings:
    retention: float
    """How long the topic keeps an event for listeners, in seconds."""
    max_bytes: int
    dedupe_window: float
    """How long the topic remembers a dedupe id, in seconds."""


@dataclass(frozen=True)
class Backlog:
    """The events that a topic holds for a queue, including those that its filter will skip."""

    events: int
    bytes: int
    age: float
    """The age of the oldest in seconds, or 0."""


@dataclass(frozen=True)
class Subscription:
    queue: str
    keys: list[str]
    group_by_key: bool
    ending: bool
    """The queue has unsubscribed, and still gets its backlog."""
    backlog: Backlog


@dataclass(frozen=True)
class TopicStats(TopicSettings):
    events: int
    bytes: int
    published: int
    """The events since the topic was created. A topic that has vanished begins again at 0."""
    backlog: Backlog
    """That of the subscription that is furthest behind."""
    subscriptions: list[Subscription]


class Topic:
    def __init__(self, client: Client, name: Name) -> None:
        self._client = client
        self._name = text("The topic's name", name)

    async def publish(self, data: Any, *, key: Name | None = None, dedupe_id: Name | None = None) -> Position:
        """Stores an event once, however often the client has to retry, and returns its position."""
        written, options = self._client.serializer.dump(data), event_fields(key, dedupe_id)
        # All events of a topic have one order, so they are one group.
        part = Part(_EVENTS, (("topic", self._name),), to_item(written, options), group="")
        fields = {"topic": self._name, "data": written, **options}
        reply = await self._client.call(Call(routes.PUBLISH_EVENT, fields, part=part))
        return _to_position(reply["position"], reply.get("duplicate", False))

    async def publish_batch(self, events: Iterable[NewEvent]) -> list[Position]:
        """Stores all of up to 1,000 events in their order, or none. Each is a dict with the arguments of `publish`."""
        batch = [self._to_fields(event) for event in events]
        if not batch:
            return []
        reply = await self._call(routes.PUBLISH_EVENTS, {"events": batch})
        return [_to_position(each["position"], each["duplicate"]) for each in _split_positions(reply)]

    def listen(
        self, *, after: int | str | None = None, keys: Keys | None = None, on_gap: OnGap | None = None
    ) -> Listening:
        """Starts a listener, which yields each later event once and in order, or calls `on_gap` in its place.

        `after` is a position, or "start" for all events that are kept. Without `on_gap`, the loop raises at a gap.
        """
        if on_gap is not None:
            self._client.waiter.check_function("on_gap", on_gap)
        key = None if keys is None else ",".join(_to_filters(keys))
        return Listening(listen(self._client, self._name, to_start(after), key, on_gap))

    async def subscribe(self, queue: str, *, keys: Keys | None = None, group_by_key: bool = False) -> None:
        """Makes each later event whose key matches enter the queue once, as a message. A repeat replaces the options.

        With `group_by_key`, the events of one key are handled one at a time, in order.
        """
        if not isinstance(group_by_key, bool):
            raise bad_request("group_by_key must be True or False.")
        fields = {"queue": text("The queue's name", queue), "keys": None if keys is None else _to_filters(keys)}
        # A node of 0.7.0 would refuse the field even if it is false.
        await self._call(routes.SUBSCRIBE_QUEUE, {**fields, "group_by_key": group_by_key or None})

    async def unsubscribe(self, queue: str, *, drop_backlog: bool = False) -> bool:
        """Returns whether the queue was subscribed. It still gets the earlier events, unless an operator drops them."""
        if not isinstance(drop_backlog, bool):
            raise bad_request("drop_backlog must be True or False.")
        fields = {"queue": text("The queue's name", queue), "drop_backlog": drop_backlog}
        try:
            await self._call(routes.UNSUBSCRIBE_QUEUE, fields)
        except MufakatError as error:
            if error.code != "not_found":
                raise
            return False
        return True

    async def configure(
        self, *, retention: Duration | None = None, max_bytes: int | None = None, dedupe_window: Duration | None = None
    ) -> TopicSettings:
        """Changes the given settings, and returns all of them."""
        fields: Fields = {}
        if retention is not None:
            bounds = limits.MIN_TOPIC_RETENTION_MS, limits.MAX_TOPIC_RETENTION_MS
            fields["retention"] = seconds("retention", retention, *bounds)
        if max_bytes is not None:
            fields["max_bytes"] = integer("max_bytes", max_bytes, limits.MIN_TOPIC_BYTES, limits.MAX_TOPIC_BYTES)
        if dedupe_window is not None:
            fields["dedupe_window"] = seconds("dedupe_window", dedupe_window, 0, limits.MAX_DEDUPE_WINDOW_MS)
        return _to_settings(await self._call(routes.CONFIGURE_TOPIC, fields))

    async def stats(self) -> TopicStats:
        """Returns what the topic keeps, and how far each subscribed queue is behind."""
        reply = await self._call(routes.TOPIC_STATS, {})
        return TopicStats(
            **vars(_to_settings(reply)),
            events=reply["events"],
            bytes=reply["bytes"],
            published=reply["published"],
            backlog=_to_backlog(reply),
            subscriptions=[
                Subscription(
                    each["queue"], each["keys"], each.get("group_by_key", False), each["ending"], _to_backlog(each)
                )
                for each in reply["subscriptions"]
            ],
        )

    async def _call(self, route: Route, fields: Fields) -> Fields:
        call = Call(route, {"topic": self._name, **fields}, serializer=self._client.serializer)
        return await self._client.call(call)

    def _to_fields(self, event: NewEvent) -> Fields:
        if not isinstance(event, Mapping) or set(event) - {"key", "dedupe_id"} != {"data"}:
            raise bad_request('Each event must be a dict with "data", and optionally "key" and "dedupe_id".')
        fields = event_fields(event.get("key"), event.get("dedupe_id"))
        return {"data": self._client.serializer.to_data(event["data"]), **fields}


def event_fields(key: Name | None, dedupe_id: Name | None) -> Fields:
    given = {"key": key, "dedupe_id": dedupe_id}
    return {name: text(name, value) for name, value in given.items() if value is not None}


def _split_positions(reply: Fields) -> list[Fields]:
    duplicates = set(reply.get("duplicates", ()))
    return [{"position": position, "duplicate": at in duplicates} for at, position in enumerate(reply["positions"])]


_EVENTS = BatchRoute(routes.PUBLISH_EVENTS, "events", _split_positions)


def _to_position(number: int, duplicate: bool) -> Position:
    position = Position(number)
    position.duplicate = duplicate
    return position


def _to_settings(reply: Fields) -> TopicSettings:
    return TopicSettings(reply["retention_ms"] / 1000, reply["max_bytes"], reply.get("dedupe_window_ms", 0) / 1000)


def _to_filters(keys: Keys) -> list[str]:
    """An empty list would match nothing, which is never meant."""
    given = keys if isinstance(keys, Iterable) and not isinstance(keys, str | bytes) else [keys]
    filters = [text("Each of keys", key) for key in given]
    if not filters or any("," in each for each in filters):
        raise bad_request("keys must be a list of at least one key, without commas.")
    return filters


def _to_backlog(figures: Fields) -> Backlog:
    return Backlog(figures["backlog_events"], figures["backlog_bytes"], figures["backlog_age_ms"] / 1000)
