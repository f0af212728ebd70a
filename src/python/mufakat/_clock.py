"""The real clocks. A node's time goes on while a test has frozen Python's, so leases and waits must go on too.

freezegun replaces `time.monotonic` and `time.time` in every module that has imported them, but not inside a `partial`.
It leaves `clock_gettime` alone, which therefore also works if the client is imported while the time is frozen.
"""

import sys
import time as _time
from collections.abc import Callable
from functools import partial
from types import BuiltinFunctionType

monotonic: Callable[[], float]
time: Callable[[], float]

if sys.platform == "win32":
    monotonic, time = partial(_time.monotonic), partial(_time.time)
else:
    monotonic = partial(_time.clock_gettime, _time.CLOCK_MONOTONIC)
    time = partial(_time.clock_gettime, _time.CLOCK_REALTIME)


def is_faked() -> bool:
    """Whether a test has replaced the clock that the timers of asyncio follow."""
    return not isinstance(_time.monotonic, BuiltinFunctionType)
