"""The client of mufakat: locks that know when they are lost, queues, a coherent cache and a ledger.

`mufakat.connect` returns a blocking client, and `mufakat.aio.connect` one for asyncio.
"""

from . import aio
from ._blocking import (
    Cache,
    CacheNamespace,
    Cluster,
    Election,
    Ledger,
    Lock,
    Queue,
    RateLimit,
    Semaphore,
    Worker,
    connect,
)
from ._delivery import DeadLetterError, Job, RetryLaterError
from ._errors import LockHeldError, LockLostError, MufakatError, StaleTokenError
from ._ledger import Identity, Receipt
from ._locks import Leader
from ._once import current_period
from ._queue import Published
from ._rate_limit import RateDecision

__all__ = [
    "Cache",
    "CacheNamespace",
    "Cluster",
    "DeadLetterError",
    "Election",
    "Identity",
    "Job",
    "Leader",
    "Ledger",
    "Lock",
    "LockHeldError",
    "LockLostError",
    "MufakatError",
    "Published",
    "Queue",
    "RateDecision",
    "RateLimit",
    "Receipt",
    "RetryLaterError",
    "Semaphore",
    "StaleTokenError",
    "Worker",
    "aio",
    "connect",
    "current_period",
]
