"""Publishing to a queue."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, TypedDict

from . import _limits as limits
from ._batches import ITEM_WRITER, MAX_BYTES, BatchRoute, Part, fits, to_item
from ._caller import Call
from ._client import Client
from ._delivery import Job
from ._errors import MufakatError, bad_request, copy_error
from ._message_worker import MessageWorker
from ._routes import PUBLISH, PUBLISH_BATCH, Fields
from ._values import Duration, Name, integer, seconds, text
from ._worker import Worker

_OPTIONS = ("delay", "priority", "group", "dedupe_id", "expires")


class _MessageData(TypedDict):
    data: Any


class NewMessage(_MessageData, total=False):
    delay: Duration | None
    priority: int | None
    group: Name | None
    dedupe_id: Name | None
    expires: Duration | None


@dataclass(frozen=True)
class Published:
    id: str
    duplicate: bool
    """The queue already knew the `dedupe_id`, and `id` is the original message's."""


class Queue:
    def __init__(self, client: Client, name: str) -> None:
        self._client = client
        self._name = text("The queue's name", name)
        if self._name in ("ack", "nack", "extend"):
            raise bad_request("A queue cannot be named ack, nack or extend.")

    async def publish(
        self,
        data: Any,
        *,
        delay: Duration | None = None,
        priority: int | None = None,
        group: Name | None = None,
        dedupe_id: Name | None = None,
        expires: Duration | None = None,
    ) -> Published:
        """Stores a JSON value once, however often the client has to retry."""
        written = self._client.serializer.dump(data)
        options = message_fields(delay, priority, group, dedupe_id, expires)
        part = Part(_MESSAGES, (("queue", self._name),), to_item(written, options), options["group"])
        fields = {"queue": self._name, "data": written, **options, "echo": False}
        reply = await self._client.call(Call(PUBLISH, fields, part=part))
        return Published(reply["id"], reply["duplicate"])

    async def publish_batch(self, messages: Iterable[NewMessage]) -> list[Published]:
        """Stores messages in order, in atomic parts of up to 1,000 and about 1 MB. Each has the arguments of `publish`.

        After a failure, `details["published"]` lists the stored ones, and the next `details["uncertain"]` may be too.
        """
        published: list[Published] = []
        for items in _to_requests(map(self._to_item, messages)):
            call = Call(PUBLISH_BATCH, {"queue": self._name, "messages": items}, serializer=ITEM_WRITER)
            try:
                reply = await self._client.call(call)
            except MufakatError as error:
                raise _with_progress(error, published, len(items)) from error.__cause__
            published += [Published(**each) for each in _split_ids(reply)]
        return published

    def worker(
        self,
        handler: Callable[[Job], object],
        *,
        concurrency: int = 1,
        visibility: Duration | None = None,
        handler_timeout: Duration | None = None,
    ) -> Worker:
        """Returns a worker, which `run` starts. `visibility` is how long a dead worker keeps its messages.

        After `handler_timeout`, the delivery fails. A task is cancelled then, but a thread keeps running.
        """
        return MessageWorker(self._client, self._name, handler, concurrency, visibility, handler_timeout)

    def _to_item(self, message: NewMessage) -> bytes:
        if not isinstance(message, Mapping) or message.keys() - _OPTIONS != {"data"}:
            raise bad_request(f'Each message must be a dict with "data", and optionally {", ".join(_OPTIONS)}.')
        given: Mapping[str, Any] = message
        options = message_fields(*[given.get(name) for name in _OPTIONS]) if len(given) > 1 else {}
        return to_item(self._client.serializer.dump(message["data"]), options)


def message_fields(
    delay: Duration | None, priority: int | None, group: Name | None, dedupe_id: Name | None, expires: Duration | None
) -> Fields:
    return {
        "delay": None if delay is None else seconds("delay", delay, 0, limits.MAX_DELAY_MS),
        "priority": None if priority is None else integer("priority", priority, 0, 9),
        "group": None if group is None else text("group", group),
        "dedupe_id": None if dedupe_id is None else text("dedupe_id", dedupe_id),
        "expires": None if expires is None else seconds("expires", expires, 0, limits.MAX_EXPIRES_MS),
    }


def _split_ids(reply: Fields) -> list[Fields]:
    duplicates = set(reply["duplicates"])
    return [{"id": own, "duplicate": at in duplicates} for at, own in enumerate(reply["ids"])]


_MESSAGES = BatchRoute(PUBLISH_BATCH, "messages", _split_ids)


def _to_requests(items: Iterable[bytes]) -> list[list[bytes]]:
    """Reads all items first, so that a message which the client refuses leaves nothing published."""
    requests: list[list[bytes]] = []
    size = 0
    for item in items:
        if not fits(1, len(item)):
            message = f"A message takes {len(item)} bytes, and must take less than {MAX_BYTES}."
            raise MufakatError("too_large", message, details={"max_bytes": MAX_BYTES - 1})
        if not requests or not fits(len(requests[-1]) + 1, size + len(item)):
            requests.append([])
            size = 0
        requests[-1].append(item)
        size += len(item)
    return requests


def _with_progress(error: MufakatError, published: list[Published], sent: int) -> MufakatError:
    """A call that has published some messages had an effect, so its failure is never definite."""

    def shift(words: str) -> str:
        """A node counts the messages of its own request, as in `messages.500.group`."""
        return re.sub(r"(^|; )messages\.(\d+)", lambda at: f"{at[1]}messages.{int(at[2]) + len(published)}", words)

    details = {**error.details, "published": published, "uncertain": sent if error.outcome == "unknown" else 0}
    if "fields" in details:
        details["fields"] = [{**each, "field": shift(each["field"])} for each in error.details["fields"]]
    outcome = "unknown" if published else error.outcome
    return copy_error(error, message=shift(error.message), details=details, outcome=outcome)
