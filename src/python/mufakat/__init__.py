"""The client of mufakat: locks that know when they are lost, queues, topics, stores, a coherent cache and a ledger.

`mufakat.connect` returns a blocking client, and `mufakat.aio.connect` one for asyncio.
"""

from . import aio
from ._blocking import (
    Cache,
    CacheNamespace,
    ClaimedJob,
    Cluster,
    Election,
    JobQueue,
    Ledger,
    Listener,
    Lock,
    Queue,
    RateLimit,
    Semaphore,
    Store,
    StoreListener,
    Topic,
    Transaction,
    Worker,
    connect,
)
from ._delivery import DeadLetterError, Job, RetryLaterError
from ._errors import (
    JobFailedError,
    JobPendingError,
    LockHeldError,
    LockLostError,
    MufakatError,
    OutOfRangeError,
    StaleTokenError,
    VersionMismatchError,
)
from ._job_attempt import DelayedError, UnrecoverableError
from ._job_types import FlowChild, JobOptions, NewJob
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
    JobScheduler,
)
from ._ledger import Confirmation, Identity, Receipt
from ._listener import Event, Gap
from ._locks import Leader
from ._once import current_period
from ._queue import NewMessage, Published
from ._rate_limit import RateDecision
from ._store import UNCHANGED, Entry, StoreStats
from ._store_listener import Change
from ._topic import NewEvent, Position, TopicSettings, TopicStats
from ._transaction import Committed

__all__ = [
    "UNCHANGED",
    "AddedFlow",
    "AddedJob",
    "Cache",
    "CacheNamespace",
    "Change",
    "ClaimedJob",
    "Cluster",
    "Committed",
    "Confirmation",
    "DeadLetterError",
    "DelayedError",
    "Election",
    "Entry",
    "Event",
    "FlowChild",
    "Gap",
    "Identity",
    "Job",
    "JobBulkResult",
    "JobChild",
    "JobErrorGroup",
    "JobFailedError",
    "JobHistoryStep",
    "JobInfo",
    "JobOptions",
    "JobPendingError",
    "JobQueue",
    "JobQueueStats",
    "JobQueueSummary",
    "JobScheduler",
    "Leader",
    "Ledger",
    "Listener",
    "Lock",
    "LockHeldError",
    "LockLostError",
    "MufakatError",
    "NewEvent",
    "NewJob",
    "NewMessage",
    "OutOfRangeError",
    "Position",
    "Published",
    "Queue",
    "RateDecision",
    "RateLimit",
    "Receipt",
    "RetryLaterError",
    "Semaphore",
    "StaleTokenError",
    "Store",
    "StoreListener",
    "StoreStats",
    "Topic",
    "TopicSettings",
    "TopicStats",
    "Transaction",
    "UnrecoverableError",
    "VersionMismatchError",
    "Worker",
    "aio",
    "connect",
    "current_period",
]
