"""Publishing to a queue."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from . import _limits as limits
from ._caller import Call
from ._client import Client
from ._delivery import Job
from ._errors import bad_request
from ._message_worker import MessageWorker
from ._routes import PUBLISH, Fields
from ._values import Duration, Name, integer, seconds, text
from ._worker import Worker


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
        fields = {
            "queue": self._name,
            "data": self._client.serializer.dump(data),
            **message_fields(delay, priority, group, dedupe_id, expires),
            "echo": False,
        }
        reply = await self._client.call(Call(PUBLISH, fields))
        return Published(reply["id"], reply["duplicate"])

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
