"""Adding, reading and changing the jobs of a queue. They are the jobs that BullMQ sees."""

from collections.abc import AsyncIterator, Callable, Iterable
from typing import Any, Unpack

from . import _routes as routes
from ._caller import Call
from ._client import Client
from ._clock import monotonic
from ._errors import MufakatError, new_error
from ._job_attempt import ClaimedJob
from ._job_types import (
    AddedJob,
    GroupLimits,
    JobFilter,
    JobInfo,
    JobOptions,
    JobRef,
    NewJob,
    SchedulerOptions,
    StartLimit,
    to_fields,
    to_job_info,
    to_plain,
)
from ._job_worker import JobWorker
from ._routes import Fields, Route
from ._values import Duration, Name, flag, text, wait_seconds
from ._worker import Worker

RESULT_POLL = 30.0
"""The longest wait of one request. Each reply moves `after` on, before the queue drops the events that follow it."""


class JobQueue:
    def __init__(self, client: Client, name: str) -> None:
        self._client = client
        self._serializer = client.serializer
        self._name = text("The queue's name", name)

    async def add(self, name: str, data: Any, **options: Unpack[JobOptions]) -> AddedJob:
        """Stores a job once, however often the client has to retry."""
        fields = to_fields(NewJob, {"name": name, "data": data, **options}, self._serializer)
        reply = await self._call(routes.ADD_JOB, fields)
        return AddedJob(reply["id"], reply["after"])

    async def add_many(self, jobs: Iterable[NewJob]) -> list[AddedJob]:
        """Stores all of up to 1,000 jobs, or none. Each is a dict with the arguments of `add`."""
        batch = [to_fields(NewJob, job, self._serializer) for job in jobs]
        if not batch:
            return []
        reply = await self._call(routes.ADD_JOBS, {"jobs": batch})
        return [AddedJob(job_id, reply["after"]) for job_id in reply["ids"]]

    async def get(self, job: JobRef) -> JobInfo | None:
        """Returns None if the queue has no such job."""
        reply = await self._call_if_found(routes.GET_JOB, {"id": _id_of(job)})
        return None if reply is None else to_job_info(reply, self._serializer)

    async def result(self, job: JobRef, *, wait: Duration | None = 60) -> Any:
        """Waits for a job's result. It raises `JobFailedError`, or `JobPendingError` when the wait has ended.

        Pass what `add` has returned, which also finds a job that is removed as it finishes. None waits indefinitely.
        """
        job_id, end = _id_of(job), monotonic() + wait_seconds("wait", wait)
        after = job.after if isinstance(job, AddedJob) else None
        title = f"Job {job_id} of queue {self._name!r}"
        while True:
            poll = min(max(0, end - monotonic()), RESULT_POLL)
            reply = await self._call(routes.GET_JOB, {"id": job_id, "after": after}, poll)
            state, after = reply["state"], reply.get("after", after)
            if state == "completed":
                return self._serializer.to_value(reply.get("result"))
            if state == "failed":
                details = {"id": job_id, "reason": reply.get("reason", ""), "stack": reply.get("stack", [])}
                raise new_error("job_failed", f"{title} has failed: {details['reason']}", details=details)
            if monotonic() >= end:
                message = f"{title} has not finished within the wait. Its state is {state}."
                raise new_error("job_pending", message, details={"id": job_id, "state": state})

    async def search(self, **conditions: Unpack[JobFilter]) -> AsyncIterator[JobInfo]:
        """Yields each job that meets all conditions, once. It reads the queue in steps, as the loop proceeds."""
        fields = to_fields(JobFilter, conditions, self._serializer)
        if "value" in conditions and "field" in fields:
            # A request leaves None out. The node compares values by their text.
            fields.setdefault("value", "null")
        seen: set[str] = set()
        async for job in self._items(routes.SEARCH_JOBS, fields, "jobs"):
            if job["id"] not in seen:
                seen.add(job["id"])
                yield to_job_info(job, self._serializer)

    async def logs(self, job: JobRef) -> list[str]:
        """Returns a job's log, the oldest row first."""
        return [row async for row in self._items(routes.READ_JOB_LOGS, {"id": _id_of(job)}, "rows")]

    async def retry(self, job: JobRef, *, reset_attempts: bool = False) -> None:
        """Runs a failed or completed job again."""
        fields = {"id": _id_of(job), "reset_attempts": flag("reset_attempts", reset_attempts)}
        await self._call(routes.RETRY_JOB, fields)

    async def promote(self, job: JobRef) -> None:
        """Ends a job's delay."""
        await self._call(routes.PROMOTE_JOB, {"id": _id_of(job)})

    async def cancel(self, job: JobRef, reason: str | None = None) -> None:
        """Asks the worker of an active job to stop. Use `remove` for a job that has not started."""
        await self._call(routes.CANCEL_JOB, {"id": _id_of(job), "reason": reason})

    async def remove(self, job: JobRef, *, let_parent_run: bool = False) -> bool:
        """Removes a job with its children, and returns whether there was such a job. An active one cannot be removed.

        A child for which its parent waits needs `let_parent_run`, because the parent then runs without it.
        """
        # Nodes of 0.7.0 refuse this field, even if it is false.
        fields = {"id": _id_of(job), "let_parent_run": flag("let_parent_run", let_parent_run) or None}
        return await self._call_if_found(routes.REMOVE_JOB, fields) is not None

    async def set_scheduler(self, scheduler: Name, **options: Unpack[SchedulerOptions]) -> None:
        """Creates or replaces a scheduler, which adds a job at the times of `cron` or `every`."""
        fields = to_fields(SchedulerOptions, options, self._serializer)
        await self._call(routes.SET_SCHEDULER, {**fields, "scheduler": text("scheduler", scheduler)})

    async def remove_scheduler(self, scheduler: Name) -> bool:
        """Returns whether there was such a scheduler."""
        fields = {"scheduler": text("scheduler", scheduler)}
        return await self._call_if_found(routes.REMOVE_SCHEDULER, fields) is not None

    def worker(
        self,
        handler: Callable[[ClaimedJob], object],
        *,
        concurrency: int = 1,
        visibility: Duration = 30,
        handler_timeout: Duration | None = None,
        max_stalls: int = 1,
        limiter: StartLimit | None = None,
        group: GroupLimits | None = None,
    ) -> Worker:
        """Returns a worker, which `run` starts. The handler's return value is the job's result.

        `visibility` is how long a dead worker keeps its jobs. `limiter` and `group` apply across all workers.
        """
        limits = {"limiter": to_plain("limiter", limiter), "group": to_plain("group", group, GroupLimits)}
        terms = {"max_stalls": max_stalls, **limits}
        return JobWorker(self._client, self._name, handler, concurrency, visibility, handler_timeout, terms)

    async def _call(self, route: Route, fields: Fields, wait: float = 0) -> Fields:
        return await self._client.call(Call(route, {"queue": self._name, **fields}, wait, serializer=self._serializer))

    async def _call_if_found(self, route: Route, fields: Fields) -> Fields | None:
        try:
            return await self._call(route, fields)
        except MufakatError as error:
            if error.code != "not_found":
                raise
            return None

    def _items(self, route: Route, fields: Fields, member: str) -> AsyncIterator[Any]:
        fields = {"queue": self._name, **fields}
        return self._client.items(Call(route, fields, serializer=self._serializer), member)


def _id_of(job: JobRef) -> str:
    return job.id if isinstance(job, AddedJob | JobInfo) else text("The job's id", job)
