"""Turns operations into HTTP requests, and replies into results or errors."""

import re
from typing import Any, Literal, NamedTuple
from urllib.parse import quote

from . import _limits as limits
from ._errors import MufakatError, bad_request, in_client_terms, is_from_signal, new_error
from ._replies import Reply
from ._serializer import PLAIN, Serializer
from ._values import text, to_json

Fields = dict[str, Any]

_is_plain = re.compile(r"[A-Za-z0-9_.~-]*").fullmatch

Repetition = Literal["read", "deduplicated", "harmless", "unsafe"]
"""What a second attempt does if the first one took effect. A `deduplicated` request gets a request id."""


class Route(NamedTuple):
    name: str
    method: str
    path: str
    repetition: Repetition
    subject: str = ""
    """The field that replaces the braces in the path."""
    wait: str = ""
    """The field that says how long the node may wait."""
    body: str = ""
    """The field whose bytes are the whole body."""
    item: str = ""
    """The field that replaces the second braces in the path."""
    headers: str = ""


MINIMAL = "Prefer: return=minimal\r\n"
"""Declines the copies of a value that a reply has only for the original system's clients. Older nodes ignore it."""


def _job_route(name: str, method: str, path: str, repetition: Repetition = "deduplicated", item: str = "id") -> Route:
    item = item if "{}" in path else ""
    return Route(f"jobs.{name}", method, "/job-queue/{}" + path, repetition, "queue", "wait", "", item)


def _topic_route(name: str, method: str, path: str, repetition: Repetition = "deduplicated") -> Route:
    item = "queue" if "{}" in path else ""
    return Route(f"topics.{name}", method, "/topic/{}" + path, repetition, "topic", "wait", "", item)


def _store_route(name: str, method: str, path: str, repetition: Repetition = "deduplicated") -> Route:
    item = "key" if "{}" in path else ""
    return Route(f"stores.{name}", method, "/store/{}" + path, repetition, "store", "wait", "", item)


STATUS = Route("cluster.status", "GET", "/cluster", "read")
ACQUIRE_LOCK = Route("locks.acquire", "POST", "/lock/{}", "harmless", "lock_name", "timeout")
RELEASE_LOCK = Route("locks.release", "DELETE", "/lock/{}", "harmless", "lock_name")
INSPECT_LOCK = Route("locks.inspect", "GET", "/lock/{}", "read", "lock_name", "wait")
ACQUIRE_PERMITS = Route("semaphores.acquire", "POST", "/semaphore/{}", "harmless", "semaphore", "timeout")
RELEASE_PERMITS = Route("semaphores.release", "DELETE", "/semaphore/{}", "harmless", "semaphore")
CHECK_FENCE = Route("fences.check", "POST", "/fence/{}", "harmless", "resource")
PUBLISH = Route("queues.publish", "POST", "/queue/{}", "deduplicated", "queue", body="data")
PUBLISH_BATCH = Route("queues.publishBatch", "POST", "/queue/{}/batch", "deduplicated", "queue")
SUBSCRIBE = Route("queues.subscribe", "POST", "/queue/{}/subscribe", "unsafe", "queue", "wait", headers=MINIMAL)
RESUME = SUBSCRIBE._replace(repetition="harmless")
ACK = Route("queues.ack", "POST", "/queue/ack", "deduplicated")
NACK = Route("queues.nack", "POST", "/queue/nack", "deduplicated")
EXTEND = Route("queues.extend", "POST", "/queue/extend", "deduplicated")
READ = Route("cache.read", "GET", "/cache/{}", "read", "key")
WRITE = Route("cache.write", "POST", "/cache/{}", "unsafe", "key", headers=MINIMAL)
DELETE = Route("cache.delete", "DELETE", "/cache/{}", "unsafe", "key")
# The steps of a namespace may be repeated: see docs/reference/own-client.md.
WRITE_STEP = WRITE._replace(repetition="harmless")
DELETE_STEP = DELETE._replace(repetition="harmless")
BATCH = Route("cache.batch", "POST", "/cache", "harmless")
BEGIN_FILL = Route("cache.beginFill", "POST", "/cache-fill/{}", "harmless", "key", "wait")
COMPLETE_FILL = Route("cache.completeFill", "PUT", "/cache-fill/{}", "harmless", "key")
EXTEND_FILL = Route("cache.extendFill", "POST", "/cache-fill/{}/extend", "harmless", "key")
CANCEL_FILL = Route("cache.cancelFill", "DELETE", "/cache-fill/{}", "harmless", "key")
TAKE = Route("rateLimits.take", "POST", "/rate-limit/{}/take", "unsafe", "name")
RESET = Route("rateLimits.reset", "POST", "/rate-limit/{}/reset", "unsafe", "name")
SUBMIT = Route("ledger.submit", "POST", "/pbft/request", "harmless", body="operation")
ADD_JOB = _job_route("add", "POST", "/jobs")
ADD_JOBS = _job_route("addBatch", "POST", "/batch")
ADD_FLOW = _job_route("addFlow", "POST", "/flows")
GET_JOB = _job_route("get", "GET", "/jobs/{}", "read")
REMOVE_JOB = _job_route("remove", "DELETE", "/jobs/{}")
SET_JOB_DATA = _job_route("setData", "PUT", "/jobs/{}/data")._replace(body="data")
RETRY_JOB = _job_route("retry", "POST", "/jobs/{}/retry")
PROMOTE_JOB = _job_route("promote", "POST", "/jobs/{}/promote")
CANCEL_JOB = _job_route("cancel", "POST", "/jobs/{}/cancel")
READ_JOB_LOGS = _job_route("logs", "GET", "/jobs/{}/logs", "read")
APPEND_JOB_LOG = _job_route("log", "POST", "/jobs/{}/logs")
LIST_JOB_CHILDREN = _job_route("children", "GET", "/jobs/{}/children", "read")
SEARCH_JOBS = _job_route("search", "POST", "/search", "read")
GROUP_JOB_ERRORS = _job_route("errors", "POST", "/errors", "read")
RETRY_JOBS = _job_route("retryMatches", "POST", "/retry")
REMOVE_JOBS = _job_route("removeMatches", "POST", "/remove")
PAUSE_JOBS = _job_route("pause", "POST", "/pause")
RESUME_JOBS = _job_route("resume", "POST", "/resume")
JOB_STATS = _job_route("stats", "GET", "/stats", "read")
JOB_HISTORY = _job_route("timeSeries", "GET", "/history", "read")
LIST_JOB_QUEUES = Route("jobs.list", "GET", "/jobs", "read")
LIST_SCHEDULERS = _job_route("schedulers", "GET", "/schedulers", "read")
SET_SCHEDULER = _job_route("setScheduler", "PUT", "/schedulers/{}", item="scheduler")
RESTART_SCHEDULER = _job_route("restartScheduler", "POST", "/schedulers/{}/restart", item="scheduler")
REMOVE_SCHEDULER = _job_route("removeScheduler", "DELETE", "/schedulers/{}", item="scheduler")
# The worker gives each claim its own request id.
CLAIM_JOBS = _job_route("claim", "POST", "/claim", "harmless")
EXTEND_JOB = _job_route("extend", "POST", "/jobs/{}/extend")
COMPLETE_JOB = _job_route("complete", "POST", "/jobs/{}/complete")
COMPLETE_JOBS = _job_route("completeBatch", "POST", "/complete", "harmless")
FAIL_JOB = _job_route("fail", "POST", "/jobs/{}/fail")
RELEASE_JOB = _job_route("release", "POST", "/jobs/{}/release")
PUBLISH_EVENT = _topic_route("publish", "POST", "")._replace(body="data")
PUBLISH_EVENTS = _topic_route("publishBatch", "POST", "/batch")
READ_TOPIC = _topic_route("read", "GET", "", "read")
SUBSCRIBE_QUEUE = _topic_route("subscribe", "PUT", "/queues/{}")
UNSUBSCRIBE_QUEUE = _topic_route("unsubscribe", "DELETE", "/queues/{}")
CONFIGURE_TOPIC = _topic_route("configure", "PUT", "/settings")
TOPIC_STATS = _topic_route("stats", "GET", "/stats", "read")
READ_KEYS = _store_route("read", "POST", "/read", "read")
SET_KEY = _store_route("set", "PUT", "/keys/{}")._replace(body="value")
DELETE_KEY = _store_route("delete", "DELETE", "/keys/{}")
INCREMENT_KEY = _store_route("increment", "POST", "/keys/{}/increment")
LIST_KEYS = _store_route("list", "GET", "/keys", "read")
READ_CHANGES = _store_route("changes", "GET", "/changes", "read")
COMMIT = _store_route("transaction", "POST", "/transaction")
STORE_STATS = _store_route("stats", "GET", "/stats", "read")
DROP_STORE = _store_route("drop", "DELETE", "")


def format_request(route: Route, given: Fields, serializer: Serializer = PLAIN) -> tuple[str, str, bytes | None, str]:
    """Returns the method, the target, the body and the route's headers."""
    fields = {name: value for name, value in given.items() if value is not None or name == "data"}
    segments = [_to_segment(name, fields.pop(name)) for name in (route.subject, route.item) if name]
    target = route.path.format(*segments) if segments else route.path
    body = fields.pop(route.body) if route.body else None
    if body is None and route.method not in ("GET", "DELETE"):
        body = serializer.write(fields)
    elif fields:
        target += "?" + "&".join(
            [f"{_escape(str(name))}={_to_parameter(name, value)}" for name, value in fields.items()]
        )
    # A node may close the connection instead of reading such a body, which would leave the outcome unknown.
    if body is not None and len(body) > limits.MAX_BODY_BYTES:
        message = f"The body is too large: the limit is {limits.MAX_BODY_BYTES} bytes."
        raise MufakatError("too_large", message, details={"max_bytes": limits.MAX_BODY_BYTES})
    return route.method, target, body, route.headers


def read_reply(url: str, reply: Reply, serializer: Serializer = PLAIN) -> Fields:
    """Raises the node's refusal. Only 500 and 504 leave its outcome unknown (rule Q2)."""
    status, headers, body = reply
    if b"mufakat-served-by" in headers:
        raise MufakatError("bad_reply", "The cached value is not JSON.", url=url)
    try:
        output = serializer.read(body)
    except (ValueError, RecursionError) as cause:
        if is_from_signal(cause):
            raise
        if status == 200 and body.startswith(b"{"):
            message = f"Python cannot parse the reply of {url}: {cause}."
            # A message's ack token comes before its data, so a worker can still report the failure.
            token = re.search(rb'"ack_token":"([^"]+)"', body)
            details = {"ack_token": token[1].decode()} if token else None
            raise MufakatError("bad_reply", message, url=url, outcome="unknown", details=details) from cause
        output = None
    if status == 200 and isinstance(output, dict):
        return output
    error = output.get("error") if isinstance(output, dict) else None
    if not isinstance(error, dict) or not isinstance(code := error.get("code"), str):
        raise foreign_reply(url, status)
    raise new_error(
        code,
        in_client_terms(str(error.get("message"))),
        outcome="unknown" if status in (500, 504) else "definite",
        retryable=status >= 500 or b"retry-after" in headers or code in ("cancelled", "unreachable"),
        status=status,
        details=error.get("details"),
        url=url,
        trace_id=error.get("trace_id"),
    )


def foreign_reply(url: str, status: int) -> MufakatError:
    """A proxy may send its own error page after it has forwarded the request."""
    message = f"{url} answered {status}, but is not a compatible mufakat node."
    return MufakatError("bad_reply", message, url=url, outcome="unknown", retryable=status >= 500)


def check_name(field: str, name: str, max_bytes: int = limits.MAX_NAME_BYTES) -> str:
    """Refuses `.` and `..`. Servers drop them from a path even if they are escaped, and would choose another route."""
    if name in ("", ".", "..") or len(name.encode()) > max_bytes:
        raise bad_request(f'{in_client_terms(field)} must be text of 1 to {max_bytes} bytes, and not "." or "..".')
    return name


def _to_segment(field: str, name: str) -> str:
    max_bytes = limits.MAX_JOB_ID_BYTES if field == "id" else limits.MAX_NAME_BYTES
    return _escape(check_name(field, name, max_bytes))


def _to_parameter(name: str, value: object) -> str:
    # Nodes refuse the exponent that JSON would give a very short time.
    value = round(value, 3) if isinstance(value, float) else value
    return _escape(text(name, value) if isinstance(value, str) else to_json(value).decode())


def _escape(part: str) -> str:
    """Most names need no escape, and this check takes a fraction of the time of `quote`."""
    return part if _is_plain(part) else quote(part, safe="")
