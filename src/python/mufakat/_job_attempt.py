"""A job that a worker has claimed, until the cluster confirms that it has completed, failed or been released."""

import asyncio
import math
import traceback
from collections.abc import Callable
from typing import Any

from . import _limits as limits
from . import _routes as routes
from ._attempt import Attempt, Ending, Handler
from ._batches import ITEM_WRITER, BatchRoute, Part
from ._caller import Call
from ._client import Client
from ._delivery import DeadLetterError, RetryLaterError, describe_failure
from ._errors import MufakatError, copy_error, log
from ._job_views import to_datetime
from ._leases import Keeper, now
from ._routes import Fields, Route
from ._values import Duration, seconds
from ._waiting import Signal, Waiter

MAX_NOTE = limits.MAX_JOB_NOTE_BYTES // 8
"""The characters of a reason or a traceback. A node would cut a longer traceback's end, which names the error."""
MAX_STAND_IN_DELAY = 3600
"""The longest delay that stands in for a custom backoff of BullMQ, in seconds."""


class UnrecoverableError(DeadLetterError):
    """A handler raises it to fail its job for good, although attempts are left."""


class DelayedError(Exception):
    """A handler raises it to put its job back for `delay` seconds. That is no failure, and spends no attempt."""

    def __init__(self, delay: Duration = 0) -> None:
        super().__init__(delay)
        self.delay = seconds("delay", delay, 0, limits.MAX_JOB_DELAY_MS)


class JobAttempt(Attempt):
    def __init__(self, client: Client, keeper: Keeper, queue: str, job: Fields, visibility: float) -> None:
        super().__init__(keeper, f"Job {job['id']} of queue {queue!r}", visibility, job["token"])
        self.lane = f"jobs {queue}"
        self.client = client
        self.job = job
        self.address = {"queue": queue, "id": job["id"]}
        self.cancellation: MufakatError | None = None
        self._cancelled = Signal()
        self._held = {**self.address, "token": self.token}

    def request(self, route: Route, fields: Fields, on_send: Callable[[], None] | None = None) -> Call:
        """Completions share requests. A node of 0.7.0 refuses such a request, and each then goes alone."""
        call = super().request(route, fields, on_send)
        if route is routes.COMPLETE_JOB:
            item = ITEM_WRITER.write({name: value for name, value in fields.items() if name != "queue"})
            call.part = Part(_COMPLETIONS, (("queue", fields["queue"]),), item)
        return call

    async def renew(self, waiter: Waiter) -> None:
        await self.extend(waiter, self.request(routes.EXTEND_JOB, {}))

    async def extend(self, waiter: Waiter, call: Call) -> None:
        # A retry may get the first attempt's result (rule Q1), so the extension counts from before the first.
        since = now()
        call.fields.update(self._held, visibility=self.ttl)
        try:
            reply = await self.caller.call(waiter, call)
        except MufakatError as error:
            self.lose_if_gone(error)
            return
        self.since = since
        if reply["cancelled"]:
            self.cancellation = MufakatError("job_cancelled", reply.get("reason") or "The job was cancelled.")
            self._cancelled.set()

    def assert_held(self) -> None:
        super().assert_held()
        self._raise_cancellation()

    async def run(self, waiter: Waiter, handler: Handler) -> Ending:
        self._raise_cancellation()
        if "unreadable" in self.job:
            raise MufakatError("bad_reply", f"Python cannot parse the job: {self.job['unreadable']}.")
        try:
            with waiter.cancelling_on(self._cancelled):
                result = await waiter.invoke(handler, ClaimedJob(self))
        except asyncio.CancelledError:
            self._raise_cancellation()
            raise
        except DelayedError as delayed:
            return Ending(routes.RELEASE_JOB, {**self._held, "delay": delayed.delay})
        try:
            # The handler's other threads or tasks could change the result between two tries of the request.
            written = self.client.serializer.dump(result)
        except MufakatError as error:
            raise UnrecoverableError(f"The result cannot be stored. {error.message}") from error
        if len(written) > limits.MAX_JOB_BYTES:
            message = f"The result is too large: it has {len(written)} bytes, and the limit is {limits.MAX_JOB_BYTES}."
            raise UnrecoverableError(f"{message} Store it elsewhere, and return a reference.")
        return Ending(routes.COMPLETE_JOB, {**self._held, "result": written}, ITEM_WRITER)

    def failure(self, error: BaseException) -> Ending:
        described = describe_failure(error)
        is_final = "dead_letter" in described
        fields = {
            "reason": _well_formed(self._reason(error)[:MAX_NOTE]),
            "stack": _well_formed("".join(traceback.format_exception(error))[-MAX_NOTE:]),
            # Without `retry`, the node decides, and does not retry a cancelled job.
            "retry": False if is_final else None,
            "delay": described.get("delay"),
        }
        return Ending(routes.FAIL_JOB, {**self._held, **fields})

    def release(self) -> Ending:
        return Ending(routes.RELEASE_JOB, self._held)

    def replacement(self, ending: Ending, refusal: MufakatError) -> Ending | None:
        if ending.route is routes.COMPLETE_JOB and refusal.code in ("wrong_job_state", "too_large", "bad_request"):
            log.error("%s fails, because the cluster refuses to complete it: %s", self.title, refusal)
            # Its children may have finished by the next attempt, but the same result would be refused again.
            return self.failure(refusal if refusal.code == "wrong_job_state" else UnrecoverableError(refusal.message))
        lacks_delay = any(each.get("field") == "delay" for each in refusal.details.get("fields", []))
        if ending.route is routes.FAIL_JOB and lacks_delay and ending.fields["delay"] is None:
            delay = min(2 ** min(self.job["attempts_made"], 20), MAX_STAND_IN_DELAY)
            log.warning(
                "%s has a custom backoff, which only a BullMQ Worker can compute, so it runs again in %d s. "
                "Raise RetryLaterError to choose the delay.",
                self.title,
                delay,
            )
            return Ending(routes.FAIL_JOB, {**ending.fields, "delay": delay})
        return None

    def _raise_cancellation(self) -> None:
        if self.cancellation is not None:
            raise copy_error(self.cancellation)

    def _reason(self, error: BaseException) -> str:
        if isinstance(error, MufakatError) and error.code == "job_cancelled":
            return error.message
        try:
            text = str(error)
        except Exception:
            text = ""
        # A message such as `'email'` says little without its type, by which people search.
        is_own = isinstance(error, UnrecoverableError | RetryLaterError)
        return text if is_own and text else f"{type(error).__name__}: {text}".removesuffix(": ")


class JobView:
    """What a handler reads of its job without a request, with either client."""

    def __init__(self, attempt: JobAttempt) -> None:
        job, serializer = attempt.job, attempt.client.serializer
        self._attempt = attempt
        self.id: str = job["id"]
        self.name: str = job["name"]
        self.data: Any = serializer.to_value(job["data"])
        self.attempt: int = job["attempts_made"] + 1
        """The number of this attempt, from 1."""
        self.is_last_attempt: bool = self.attempt >= job["attempts"]
        self.progress: Any = serializer.to_value(job["progress"]) if "progress" in job else None
        """The progress that an earlier attempt has reported."""
        self.priority: int = job["priority"]
        self.group: str | None = job.get("group")
        self.scheduler: str | None = job.get("scheduler")
        self.added_at = to_datetime(job["added_at_ms"])

    @property
    def cancelled(self) -> bool:
        """True once an extension or `set_progress` has learned of a cancellation."""
        return self._attempt.cancellation is not None

    @property
    def held(self) -> bool:
        """False once the job may have gone to another worker."""
        return self._attempt.check()

    def assert_held(self) -> None:
        """Raises `delivery_lost`, `job_timeout` or `job_cancelled` if the handler should stop."""
        self._attempt.assert_held()

    def __repr__(self) -> str:
        return f"<ClaimedJob {self.id}, attempt {self.attempt}>"


class ClaimedJob(JobView):
    """One attempt of a job, as its handler sees it."""

    async def set_progress(self, progress: Any) -> None:
        """Reports a number or another JSON value. It raises `delivery_lost` if the job is no longer held."""
        attempt, client = self._attempt, self._attempt.client
        call = attempt.request(routes.EXTEND_JOB, {"progress": client.serializer.to_data(progress)})
        call.retry_for, call.serializer = math.inf, client.serializer
        await attempt.extend(client.waiter, call)
        if not attempt.check():
            attempt.assert_held()

    async def log(self, row: str) -> None:
        """Appends a row to the job's log."""
        await self._attempt.client.call(Call(routes.APPEND_JOB_LOG, {**self._attempt.address, "row": row}))

    async def children_results(self) -> dict[str, Any]:
        """Returns the results of the job's completed children in a flow, by `PREFIX:QUEUE:ID` as in BullMQ."""
        client = self._attempt.client
        call = Call(routes.LIST_JOB_CHILDREN, dict(self._attempt.address), serializer=client.serializer)
        return {
            f"{child['queue']}:{child['id']}": client.serializer.to_value(child.get("result"))
            async for child in client.items(call, "children")
        }


def _split_results(reply: Fields) -> list[Fields | None]:
    return [{"state": result} if result == "completed" else None for result in reply["results"]]


_COMPLETIONS = BatchRoute(routes.COMPLETE_JOBS, "jobs", _split_results)


def _well_formed(note: str) -> str:
    return note.encode(errors="replace").decode()
