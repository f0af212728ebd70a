"""Lets SIGTERM end the children that a process forks while it runs a worker.

Such a process handles SIGTERM by stopping its worker. A child inherits that handler but not the worker, so it would
survive `terminate()`, and `multiprocessing.Pool` would wait for it indefinitely.
"""

import os
import signal
import threading

running_workers: set[object] = set()
_forking = threading.local()


def _before_fork() -> None:
    _forking.mask = None
    if running_workers and callable(signal.getsignal(signal.SIGTERM)):
        # Python discards a signal that reaches the child before its first step. A blocked signal waits instead.
        _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])


def _restore_mask() -> None:
    if (mask := vars(_forking).pop("mask", None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _in_child() -> None:
    running_workers.clear()
    try:
        if getattr(_forking, "mask", None) is not None:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
    finally:
        _restore_mask()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_restore_mask, after_in_child=_in_child)
