"""Adding, reading and changing the jobs of a queue. They are the jobs that BullMQ sees."""

from collections.abc import AsyncIterator, Callable, Iterable
from datetime import datetime
from typing import Any, Literal, Unpack

from . import _job_views as views
from . import _routes as routes
from ._batches import ITEM_WRITER, BatchRoute, Part, to_item
from ._caller import Call
from ._client import Client
from ._clock import monotonic
from ._errors import MufakatError, bad_request, copy_error, new_error
from ._job_attempt import ClaimedJob
from ._job_types import (
    FlowChild,
    FlowOptions,
    GroupLimits,
    JobFilter,
    JobOptions,
    NewJob,
    SchedulerOptions,
    StartLimit,
    to_children,
    to_fields,
    to_filter,
    to_plain,
)
from ._job_views import (
    AddedFlow,
    AddedJob,
    JobBulkResult,
    JobChild,
    JobErrorGroup,
    JobHistoryStep,
    JobInfo,
    JobQueueStats,
    JobQueueSummary,
    JobRef,
    JobScheduler,
)
from ._job_worker import JobWorker
from ._routes import Fields, Route
from ._store_access import ANY_VERSION
from ._values import Duration, Name, flag, text, to_json, wait_seconds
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
        written = self._serializer.write(fields.pop("data"))
        members = {option: to_json(value) for option, value in fields.items()}
        call = Call(routes.ADD_JOB, {"queue": self._name, **members, "data": written}, serializer=ITEM_WRITER)
        # A cancelled call is still retried with its batch. It could overtake the next job of its group, or replace it.
        if "group" not in fields and "deduplication" not in fields:
            call.part = Part(_JOBS, (("queue", self._name),), to_item(written, fields))
        return _to_added(await self._client.call(call))

    async def add_many(self, jobs: Iterable[NewJob]) -> list[AddedJob]:
        """Stores all of up to 1,000 jobs, or none. Each is a dict with the arguments of `add`."""
        batch = [to_fields(NewJob, job, self._serializer) for job in jobs]
        if not batch:
            return []
        return list(map(_to_added, _split_ids(await self._call(routes.ADD_JOBS, {"jobs": batch}))))

    async def add_flow(
        self, name: str, data: Any, children: Iterable[FlowChild], **options: Unpack[FlowOptions]
    ) -> AddedFlow:
        """Stores a job that waits for its children: all of up to 1,000 jobs in 20 levels, or none.

        Each child is a dict with these arguments, and with its `queue` and `on_failure`.
        """
        fields = to_fields(FlowOptions, options, self._serializer)
        fields.update(name=name, data=self._serializer.to_data(data), children=to_children(children, self._serializer))
        if (reply := await self._call_if_found(routes.ADD_FLOW, fields)) is None:
            raise MufakatError("feature_level", "Flows need nodes of version 0.8.0 or later: upgrade the cluster.")
        return AddedFlow(reply["id"], reply["after"], reply["duplicate"], reply["queue"], ids=tuple(reply["ids"]))

    async def get(self, job: JobRef) -> JobInfo | None:
        """Returns None if the queue has no such job."""
        reply = await self._call_if_found(routes.GET_JOB, _locate(job))
        return None if reply is None else views.to_job_info(reply["queue"], reply, self._serializer)

    async def result(self, job: JobRef, *, wait: Duration | None = 60) -> Any:
        """Waits for a job's result. It raises `JobFailedError`, or `JobPendingError` when the wait has ended.

        Pass what `add` has returned, which also finds a job that is removed as it finishes. None waits indefinitely.
        """
        target, end = {"queue": self._name, **_locate(job)}, monotonic() + wait_seconds("wait", wait)
        job_id = target["id"]
        after = job.after if isinstance(job, AddedJob) else None
        title = f"Job {job_id} of queue {target['queue']!r}"
        while True:
            poll = min(max(0, end - monotonic()), RESULT_POLL)
            reply = await self._call(routes.GET_JOB, {**target, "after": after}, poll)
            state, after = reply["state"], reply.get("after", after)
            if state == "completed":
                return self._serializer.to_value(reply.get("result"))
            if state == "failed":
                details = {"id": job_id, "reason": reply.get("reason", ""), "stack": reply.get("stack", [])}
                raise new_error("job_failed", f"{title} has failed: {details['reason']}", details=details)
            if monotonic() >= end:
                message = f"{title} has not finished within the wait. Its state is {state}."
                raise new_error("job_pending", message, details={"id": job_id, "state": state})

    async def search(
        self, *, order: Literal["oldest", "newest"] = "oldest", **conditions: Unpack[JobFilter]
    ) -> AsyncIterator[JobInfo]:
        """Yields each job that meets all conditions, once. It reads the queue in steps, as the loop proceeds."""
        fields = {**to_filter(conditions, self._serializer), "order": order}
        seen: set[str] = set()
        async for page in self._client.pages(self._request(routes.SEARCH_JOBS, fields)):
            for job in page["jobs"]:
                if job["id"] not in seen:
                    seen.add(job["id"])
                    yield views.to_job_info(page["queue"], job, self._serializer)

    async def logs(self, job: JobRef) -> list[str]:
        """Returns a job's log, the oldest row first."""
        return [row async for row in self._items(routes.READ_JOB_LOGS, _locate(job), "rows")]

    async def log(self, job: JobRef, row: str) -> None:
        """Appends a row to a job's log."""
        await self._call(routes.APPEND_JOB_LOG, {**_locate(job), "row": row})

    async def children(
        self, job: JobRef, *, kind: Literal["processed", "unprocessed", "ignored", "failed"] = "processed"
    ) -> list[JobChild]:
        """Lists a parent's children of one kind. The `processed` ones have completed, and have results."""
        children = self._items(routes.LIST_JOB_CHILDREN, {**_locate(job), "kind": kind}, "children")
        return [views.to_child(child, self._serializer) async for child in children]

    async def set_data(self, job: JobRef, data: Any, *, if_version: str | ANY_VERSION | None = ANY_VERSION) -> None:
        """Replaces a job's data. An attempt that is under way keeps the old data.

        With a job's `version` as `if_version`, each change raises `VersionMismatchError` if the job has changed since.
        """
        await self._call(routes.SET_JOB_DATA, {**_target(job, if_version), "data": self._serializer.dump(data)})

    async def retry(
        self, job: JobRef, *, reset_attempts: bool = False, if_version: str | ANY_VERSION | None = ANY_VERSION
    ) -> None:
        """Runs a failed or completed job again."""
        fields = {**_target(job, if_version), "reset_attempts": flag("reset_attempts", reset_attempts)}
        await self._call(routes.RETRY_JOB, fields)

    async def promote(self, job: JobRef, *, if_version: str | ANY_VERSION | None = ANY_VERSION) -> None:
        """Ends a job's delay."""
        await self._call(routes.PROMOTE_JOB, _target(job, if_version))

    async def cancel(
        self, job: JobRef, reason: str | None = None, *, if_version: str | ANY_VERSION | None = ANY_VERSION
    ) -> None:
        """Asks the worker of an active job to stop. Use `remove` for a job that has not started."""
        await self._call(routes.CANCEL_JOB, {**_target(job, if_version), "reason": reason})

    async def remove(
        self, job: JobRef, *, let_parent_run: bool = False, if_version: str | ANY_VERSION | None = ANY_VERSION
    ) -> bool:
        """Removes a job with its children, and returns whether there was such a job. An active one cannot be removed.

        A child for which its parent waits needs `let_parent_run`, because the parent then runs without it.
        """
        fields = {**_target(job, if_version), **_parent_rule(let_parent_run)}
        return await self._call_if_found(routes.REMOVE_JOB, fields) is not None

    async def errors(self, **conditions: Unpack[JobFilter]) -> list[JobErrorGroup]:
        """Counts the matching failed jobs by their error, the most frequent first."""
        parts: dict[str, list[Fields]] = {}
        async for part in self._items(routes.GROUP_JOB_ERRORS, to_filter(conditions, self._serializer), "groups"):
            parts.setdefault(part["error"], []).append(part)
        return sorted(map(views.to_error_group, parts.values()), key=lambda group: -group.count)

    async def retry_matches(
        self,
        *,
        reset_attempts: bool = False,
        dry_run: bool = False,
        after: str | None = None,
        **conditions: Unpack[JobFilter],
    ) -> JobBulkResult:
        """Runs all matching failed jobs again, or the completed ones if `state` says so. `dry_run` only counts them."""
        fields = {"reset_attempts": flag("reset_attempts", reset_attempts), "after": after}
        return await self._act_on_matches(routes.RETRY_JOBS, conditions, fields, dry_run)

    async def remove_matches(
        self,
        *,
        all: bool = False,
        let_parent_run: bool = False,
        dry_run: bool = False,
        after: str | None = None,
        **conditions: Unpack[JobFilter],
    ) -> JobBulkResult:
        """Removes all matching jobs with their children. Removing a whole `state` needs `all`."""
        fields = {"all": flag("all", all), **_parent_rule(let_parent_run), "after": after}
        return await self._act_on_matches(routes.REMOVE_JOBS, conditions, fields, dry_run)

    async def pause(self) -> None:
        """Lets no further job start. Active jobs go on, and new jobs are accepted."""
        await self._call(routes.PAUSE_JOBS, {})

    async def resume(self) -> None:
        """Lets jobs start again."""
        await self._call(routes.RESUME_JOBS, {})

    async def stats(self) -> JobQueueStats:
        """Returns the number of jobs in each state, and the queue's limits and workers."""
        return views.to_stats(await self._call(routes.JOB_STATS, {}))

    async def history(self, *, range: Literal["hour", "day"] = "day") -> list[JobHistoryStep]:
        """Returns the counts and the backlog of the last hour or day in steps, as one node has recorded them."""
        reply = await self._call(routes.JOB_HISTORY, {"range": range})
        return [views.to_history_step(point) for point in reply["points"]]

    async def set_scheduler(self, scheduler: Name, **options: Unpack[SchedulerOptions]) -> datetime:
        """Creates or replaces a scheduler, which adds a job at the times of `cron` or `every`. Returns the first."""
        fields = to_fields(SchedulerOptions, options, self._serializer)
        reply = await self._call(routes.SET_SCHEDULER, {**fields, "scheduler": text("scheduler", scheduler)})
        return views.to_datetime(reply["next_at_ms"])

    async def schedulers(self) -> list[JobScheduler]:
        """Lists the schedulers, the next due first."""
        schedulers = self._items(routes.LIST_SCHEDULERS, {}, "schedulers")
        return [views.to_scheduler(scheduler, self._serializer) async for scheduler in schedulers]

    async def restart_scheduler(self, scheduler: Name) -> bool:
        """Adds the next job of a scheduler that has stopped. Returns False if it already has a next job."""
        reply = await self._call(routes.RESTART_SCHEDULER, {"scheduler": text("scheduler", scheduler)})
        return bool(reply["restarted"])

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

    async def _act_on_matches(
        self, route: Route, conditions: JobFilter, fields: Fields, dry_run: bool
    ) -> JobBulkResult:
        fields = {**to_filter(conditions, self._serializer), **fields, "dry_run": flag("dry_run", dry_run)}
        count, skipped, awaited, start = 0, 0, 0, None
        try:
            async for page in self._client.pages(self._request(route, fields)):
                count += page["count"]
                skipped += page["skipped"]
                awaited += page.get("awaited", 0)
                start = start or page.get("start")
        except MufakatError as error:
            if count == 0 or fields["dry_run"]:
                raise
            # The call has had an effect, so its failure is not definite.
            message, details = f"After {count} jobs: {error.message}", {**error.details, "count": count}
            raise copy_error(error, message=message, outcome="unknown", details=details) from error
        return JobBulkResult(count, skipped, awaited, start)

    def _request(self, route: Route, fields: Fields, wait: float = 0) -> Call:
        return Call(route, {"queue": self._name, **fields}, wait, serializer=self._serializer)

    async def _call(self, route: Route, fields: Fields, wait: float = 0) -> Fields:
        return await self._client.call(self._request(route, fields, wait))

    async def _call_if_found(self, route: Route, fields: Fields) -> Fields | None:
        try:
            return await self._call(route, fields)
        except MufakatError as error:
            if error.code != "not_found":
                raise
            return None

    def _items(self, route: Route, fields: Fields, member: str) -> AsyncIterator[Any]:
        return self._client.items(self._request(route, fields), member)


async def list_job_queues(client: Client, prefix: str) -> list[JobQueueSummary]:
    call = Call(routes.LIST_JOB_QUEUES, {"prefix": text("prefix", prefix)})
    return [views.to_summary(queue) async for queue in client.items(call, "queues")]


def _split_ids(reply: Fields) -> list[Fields]:
    duplicates = set(reply["duplicates"]) if "duplicates" in reply else None
    return [
        {**reply, "id": job_id, "duplicate": None if duplicates is None else at in duplicates}
        for at, job_id in enumerate(reply["ids"])
    ]


_JOBS = BatchRoute(routes.ADD_JOBS, "jobs", _split_ids)


def _to_added(reply: Fields) -> AddedJob:
    return AddedJob(reply["id"], reply["after"], reply.get("duplicate"), reply["queue"])


def _locate(job: JobRef) -> Fields:
    """A job that was added or read names its own queue. In another queue, the same id can belong to another job."""
    if not isinstance(job, AddedJob | JobInfo | JobChild):
        return {"id": text("The job's id", job)}
    return {"id": job.id} if job.queue is None else {"id": job.id, "queue": job.queue}


def _target(job: JobRef, if_version: str | ANY_VERSION | None) -> Fields:
    """Refuses None. Nodes of 0.7.0 report no version, and the change would be unconditional."""
    if if_version is None:
        raise bad_request("if_version must be a job's version, not None.")
    return {**_locate(job), "if_version": None if if_version is ANY_VERSION else text("if_version", if_version)}


def _parent_rule(let_parent_run: bool) -> Fields:
    # Nodes of 0.7.0 refuse this field, even if it is false.
    return {"let_parent_run": flag("let_parent_run", let_parent_run) or None}
