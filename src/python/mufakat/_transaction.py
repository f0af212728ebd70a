"""Collects the operations of a store's transaction, and commits them in one request (rule S1)."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Self, Unpack

from . import _limits as limits
from ._delivery import Job
from ._errors import MufakatError, bad_request, copy_error
from ._job_queue import JobQueue
from ._job_types import JobOptions, NewJob, to_fields
from ._queue import Queue, message_fields
from ._routes import COMMIT, Fields
from ._store_access import ANY_VERSION, StoreAccess, increment_fields, to_condition, to_key, to_ttl, to_version
from ._topic import Topic, event_fields
from ._values import Duration, Name, text


@dataclass(frozen=True)
class Committed:
    version: str
    """The version of every key that the transaction has written. For a duplicate, it is that of the first commit."""
    duplicate: bool
    """The store already knew the `dedupe_id`, so only the acks have taken effect."""
    results: list[int | bool | None]
    """For each operation: an increment's new value, whether a deleted key existed, or None. A duplicate has none."""


class Transaction[T = Any]:
    """Each method adds an operation and returns the transaction. Only `commit` sends a request."""

    def __init__(self, access: StoreAccess, dedupe_id: Name | None, dedupe_window: Duration | None) -> None:
        if dedupe_id is None and dedupe_window is not None:
            raise bad_request("dedupe_window needs a dedupe_id.")
        self._access = access
        self._serializer = access.client.serializer
        self._dedupe = {
            "dedupe_id": None if dedupe_id is None else text("dedupe_id", dedupe_id),
            "dedupe_window": to_ttl(dedupe_window, "dedupe_window"),
        }
        self._operations: list[Fields] = []
        self._jobs: list[Job] = []
        self._is_sent = False

    def check(self, key: Name, version: str) -> Self:
        """Requires the version that the key has before the transaction. "none" stands for a key that does not exist."""
        with self._adding("check") as fields:
            fields.update(key=to_key(key), version=to_version("version", version))
        return self

    def set(
        self, key: Name, value: T, *, ttl: Duration | None = None, if_version: str | ANY_VERSION = ANY_VERSION
    ) -> Self:
        with self._adding("set") as fields:
            fields.update(key=to_key(key), ttl=to_ttl(ttl), if_version=to_condition(if_version))
            fields["value"] = self._serializer.read(self._access.dump(fields["key"], value))
        return self

    def delete(self, key: Name, *, if_version: str | ANY_VERSION = ANY_VERSION) -> Self:
        with self._adding("delete") as fields:
            fields.update(key=to_key(key), if_version=to_condition(if_version))
        return self

    def increment(
        self, key: Name, by: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None
    ) -> Self:
        with self._adding("increment") as fields:
            fields.update(increment_fields(key, by, min, max, ttl))
        return self

    def publish(
        self,
        target: Queue | Topic,
        data: Any,
        *,
        delay: Duration | None = None,
        priority: int | None = None,
        group: Name | None = None,
        dedupe_id: Name | None = None,
        expires: Duration | None = None,
        key: Name | None = None,
    ) -> Self:
        """Sends a message or an event if the transaction commits. The options are those of the target's `publish`."""
        with self._adding("publish_event" if isinstance(target, Topic) else "publish") as fields:
            options = message_fields(delay, priority, group, dedupe_id, expires)
            if isinstance(target, Topic):
                if given := [name for name, value in options.items() if value is not None and name != "dedupe_id"]:
                    raise bad_request(f"A topic's event has no {given[0]}. Its options are key and dedupe_id.")
                fields.update(event_fields(key, dedupe_id), topic=target._name)
            elif not isinstance(target, Queue):
                raise bad_request(f"publish needs cluster.queue(…) or cluster.topic(…), not {type(target).__name__}.")
            elif key is not None:
                raise bad_request("A queue's message has no key. Use group to keep messages in order.")
            else:
                fields.update(options, queue=target._name)
            fields["data"] = self._serializer.to_data(data)
        return self

    def add(self, queue: JobQueue, name: str, data: Any, **options: Unpack[JobOptions]) -> Self:
        """Adds a job if the transaction commits."""
        with self._adding("add_job") as fields:
            if not isinstance(queue, JobQueue):
                raise bad_request(f"add needs cluster.job_queue(…), not {type(queue).__name__}.")
            job = to_fields(NewJob, {"name": name, "data": data, **options}, self._serializer)
            fields.update(job, queue=queue._name)
        return self

    def ack(self, delivery: Job | str) -> Self:
        """Acks a message of the queue with the store's name. The commit raises `stale_attempt` if that is too late.

        Pass a worker's delivery, a received message's `ack_token`, or a webhook's header `mufakat-ack-token`.
        """
        with self._adding("ack") as fields:
            if not isinstance(delivery, Job | str):
                raise bad_request(
                    f"ack needs the delivery of a queue's worker or an ack token, not {type(delivery).__name__}. "
                    "In the handler of a job queue, give the transaction a dedupe_id instead."
                )
            fields["ack_token"] = delivery._delivery.token if isinstance(delivery, Job) else delivery
        if isinstance(delivery, Job):
            self._jobs.append(delivery)
            self._note_work()
        return self

    async def commit(self) -> Committed:
        """Applies all operations once, however often the client has to retry, or none. It can be called only once."""
        self._check_unsent()
        self._is_sent = True
        try:
            reply = await self._access.call(COMMIT, {"operations": self._operations, **self._dedupe})
        finally:
            for job in self._jobs:
                job._delivery.uncommitted.discard(self)
        is_duplicate = reply["duplicate"]
        for job in self._jobs:
            # A duplicate also succeeds if its delivery has ended, and then acks nothing.
            job._delivery.is_acked |= not is_duplicate or job.held
        results = [] if is_duplicate else reply.get("results", [None] * len(self._operations))
        return Committed(reply["version"], is_duplicate, results)

    @contextlib.contextmanager
    def _adding(self, kind: str) -> Iterator[Fields]:
        """Adds the operation that the block fills in, or puts its index into the block's error."""
        self._check_unsent()
        index = len(self._operations)
        fields: Fields = {"op": kind}
        try:
            if index == limits.MAX_TRANSACTION_OPERATIONS:
                raise bad_request(f"A transaction has at most {index} operations.")
            yield fields
            given = {name: value for name, value in fields.items() if value is not None or name in ("value", "data")}
            # The copy keeps the data as it is now, in case the application changes it before the commit.
            self._operations.append(self._serializer.read(self._serializer.write(given)))
        except MufakatError as error:
            message, details = f"Operation {index}: {error.message}", {**error.details, "index": index}
            raise copy_error(error, message=message, details=details) from error.__cause__
        self._note_work()

    def _note_work(self) -> None:
        """A worker must not ack a message whose work is uncommitted. A transaction with only acks may be dropped."""
        if self._jobs and any(operation["op"] != "ack" for operation in self._operations):
            for job in self._jobs:
                job._delivery.uncommitted.add(self)

    def _check_unsent(self) -> None:
        """A second commit would have a new request id, and so repeat the increments and the effects."""
        if self._is_sent:
            raise bad_request("This transaction has been sent. Ask the store for another.")
