"""One HTTP connection. h11 writes and parses the messages, and does no I/O.

Libraries that own their sockets may send a request again when a reused connection breaks, do not always tell whether
a request was sent, and tie a connection to one event loop. This socket never blocks, so any `Waiter` can use it.
"""

import contextlib
import errno
import functools
import os
import socket
import ssl
from collections.abc import Callable
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import h11

from . import _limits as limits
from ._clock import monotonic, time
from ._errors import is_from_signal
from ._waiting import Waiter

MAX_IDLE = limits.CONNECTION_IDLE_MS / 1000 - 6
"""A node closes an idle connection, and its timer is coarse. A write that met the closing would be unanswered."""
MAX_CHECKED_HEADERS = 16


class SilenceError(OSError):
    """The node has not answered in time. Unlike after the system's `TimeoutError`, the connection still works."""


def is_network_failure(error: BaseException) -> bool:
    """False for an application's own `TimeoutError`, which a signal handler or gevent raises within the client."""
    if isinstance(error, SilenceError | h11.RemoteProtocolError):
        return True
    return isinstance(error, OSError) and error.errno is not None and not is_from_signal(error)


class Reply(NamedTuple):
    status: int
    headers: dict[bytes, bytes]
    body: bytes


class Connection:
    """Its methods raise errors that `is_network_failure` knows, after which it must be closed."""

    def __init__(self, url: str, token: str | None) -> None:
        self._url = urlsplit(url)
        self._headers = [("Host", self._url.netloc), ("User-Agent", "mufakat-python")]
        if token is not None:
            self._headers.append(("Authorization", f"Bearer {token}"))
        self._checked_headers: dict[int | None, Any] = {}
        """The headers of earlier requests, by the length of the body. h11 does not check its own objects again."""
        self._http: h11.Connection
        self._socket: socket.socket
        self._unsent = memoryview(b"")
        self._received: list[Any] = []
        self._used_at = 0.0
        self.generation = 0
        """The generation of the cluster that has answered on it."""

    async def open(self, waiter: Waiter, tls: ssl.SSLContext | None, seconds: float) -> None:
        self._http = h11.Connection(h11.CLIENT)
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

    def begin(self, method: str, target: str, body: bytes | None) -> None:
        """Prepares a request, which `advance` sends."""
        length = None if body is None else len(body)
        kind = [] if body is None else [("Content-Type", "application/json"), ("Content-Length", str(length))]
        headers = self._checked_headers.get(length) or [*self._headers, *kind]
        request = h11.Request(method=method, target=self._url.path + target, headers=headers)
        if len(self._checked_headers) >= MAX_CHECKED_HEADERS:
            self._checked_headers.clear()
        self._checked_headers[length] = request.headers
        head = self._http.send(request)
        content = self._http.send(h11.Data(body)) if body else b""
        self._http.send(h11.EndOfMessage())
        self._unsent = memoryview(head + content)

    async def advance(self, waiter: Waiter, until: float) -> Reply | None:
        """Sends and receives. Returns None if the time has come first, and can then be called again."""
        try:
            while self._unsent:
                sent = await self._retry(waiter, functools.partial(self._socket.send, self._unsent), True, until)
                self._unsent = self._unsent[sent:]
            while (reply := self._parse()) is None:
                data = await self._retry(waiter, functools.partial(self._socket.recv, 65536), False, until)
                if not data and not self._received:
                    raise ConnectionError(errno.ECONNRESET, "the connection closed")
                self._http.receive_data(data)
        except SilenceError:
            return None
        return reply

    def is_reusable(self) -> bool:
        """An idle connection has nothing to read, unless the node has closed it."""
        # The monotonic clock stops while the machine sleeps.
        if self._http.our_state is not h11.IDLE or not 0 <= time() - self._used_at < MAX_IDLE:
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

    def _parse(self) -> Reply | None:
        while (event := self._http.next_event()) is not h11.NEED_DATA:
            if type(event) is h11.EndOfMessage:
                (response, *parts), self._received = self._received, []
                if self._http.their_state is h11.DONE:
                    self._http.start_next_cycle()
                self._used_at = time()
                return Reply(response.status_code, dict(response.headers), b"".join(part.data for part in parts))
            if type(event) is not h11.InformationalResponse:
                self._received.append(event)
        return None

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

    async def _retry[T](self, waiter: Waiter, operation: Callable[[], T], is_writing: bool, until: float) -> T:
        """Gives up only after a wait in vain, so that a busy or paused process does not blame the node."""
        is_over = False
        while True:
            try:
                return operation()
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                must_write = is_writing if isinstance(error, BlockingIOError) else type(error) is ssl.SSLWantWriteError
            if is_over:
                raise SilenceError("no reply in time")
            is_over = not await waiter.ready(self._socket, must_write, max(0, until - monotonic()))
