"""One HTTP connection.

Libraries that own their sockets may send a request again when a reused connection breaks, do not always tell whether
a request was sent, and tie a connection to one event loop. This socket never blocks, so any `Waiter` can use it.
"""

import contextlib
import os
import socket
import ssl
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

from . import _limits as limits
from ._clock import monotonic, time
from ._errors import is_from_signal
from ._replies import Reply, ReplyReader
from ._waiting import Signal, Waiter

MAX_IDLE = limits.CONNECTION_IDLE_MS / 1000 - 6
"""A node closes an idle connection, and its timer is coarse. A write that met the closing would be unanswered."""
_NOT_READY = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class SilenceError(OSError):
    """The node has not answered in time. Unlike after the system's `TimeoutError`, the connection still works."""


def is_network_failure(error: BaseException) -> bool:
    """False for an application's own `TimeoutError`, which a signal handler or gevent raises within the client."""
    if isinstance(error, SilenceError):
        return True
    return isinstance(error, OSError) and error.errno is not None and not is_from_signal(error)


class Connection:
    """Its methods raise errors that `is_network_failure` knows, after which it must be closed."""

    def __init__(self, url: str, token: str | None) -> None:
        self._url = urlsplit(url)
        authorization = "" if token is None else f"Authorization: Bearer {token}\r\n"
        self._headers = f"Host: {self._url.netloc}\r\nUser-Agent: mufakat-python\r\n{authorization}"
        self._reader: ReplyReader
        self._socket: socket.socket
        self._unsent: bytes | memoryview = b""
        self._used_at = 0.0
        self.generation = 0
        """The generation of the cluster that has answered on it."""

    async def open(self, waiter: Waiter, tls: ssl.SSLContext | None, seconds: float) -> None:
        self._reader = ReplyReader()
        host = self._url.hostname or ""
        # Without a free descriptor, this raises the true cause. The resolver might report an unknown name instead.
        socket.socket().close()
        addresses = await waiter.resolve(host, self._url.port or (443 if self._url.scheme == "https" else 80))
        for left, (family, kind, protocol, _, address) in zip(range(len(addresses), 0, -1), addresses, strict=True):
            try:
                self._socket = socket.socket(family, kind, protocol)
                await self._connect(waiter, address, seconds / min(left, 2))
                break
            except OSError as error:
                self.close()
                if left == 1 or not is_network_failure(error):
                    raise
        if tls is not None and self._url.scheme == "https":
            self._socket = secure = tls.wrap_socket(self._socket, server_hostname=host, do_handshake_on_connect=False)
            await self._retry(waiter, secure.do_handshake, False, monotonic() + seconds)

    def begin(self, method: str, target: str, body: bytes | None, extra_headers: str) -> None:
        """Prepares a request, which `advance` sends. The target must be escaped, and each header must end its line."""
        self._reader.is_idle = False
        head = f"{method} {self._url.path}{target} HTTP/1.1\r\n{self._headers}{extra_headers}"
        if body is None:
            self._unsent = f"{head}\r\n".encode()
        else:
            self._unsent = (
                f"{head}Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body
            )

    async def advance(self, waiter: Waiter, until: float, stop: Signal | None = None) -> Reply | None:
        """Sends and receives. Returns None if the time or `stop` has come first, and can then be called again."""
        try:
            while self._unsent:
                sent = await self._retry(waiter, self._send, True, until)
                self._unsent = memoryview(self._unsent)[sent:] if sent < len(self._unsent) else b""
                if not self._unsent:
                    # The reply cannot be there yet, so a read before this wait would be a wasted system call.
                    await waiter.ready(self._socket, False, max(0, until - monotonic()), stop)
            while (reply := self._reader.feed(await self._retry(waiter, self._receive, False, until, stop))) is None:
                pass
        except SilenceError:
            return None
        self._used_at = time()
        return reply

    def is_reusable(self) -> bool:
        """An idle connection has nothing to read, unless the node has closed it."""
        # The monotonic clock stops while the machine sleeps.
        if not self._reader.is_idle or not 0 <= time() - self._used_at < MAX_IDLE:
            return False
        try:
            self._socket.recv(1)
        except BlockingIOError, ssl.SSLWantReadError:
            return True
        except OSError as error:
            if not is_network_failure(error):
                raise
        return False

    def close(self) -> None:
        """Sends nothing if another process has the descriptor too, so the child of a `fork` may call it."""
        try:
            if hasattr(self, "_socket"):
                self._socket.close()
        except OSError as error:
            if not is_network_failure(error):
                raise

    def _send(self) -> int:
        return self._socket.send(self._unsent)

    def _receive(self) -> bytes:
        return self._socket.recv(65536)

    async def _connect(self, waiter: Waiter, address: Any, seconds: float) -> None:
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(BlockingIOError):
            self._socket.connect(address)
        await waiter.ready(self._socket, True, seconds)
        if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        try:
            self._socket.getpeername()
        except OSError as error:
            if not is_network_failure(error):
                raise
            raise SilenceError("no connection in time") from None

    async def _retry[T](
        self, waiter: Waiter, operation: Callable[[], T], is_writing: bool, until: float, stop: Signal | None = None
    ) -> T:
        """Gives up only after a wait in vain, so that a busy or paused process does not blame the node."""
        is_over = False
        while True:
            try:
                return operation()
            except _NOT_READY as error:
                must_write = is_writing if isinstance(error, BlockingIOError) else type(error) is ssl.SSLWantWriteError
            if is_over:
                raise SilenceError("no reply in time")
            is_over = not await waiter.ready(self._socket, must_write, max(0, until - monotonic()), stop)
