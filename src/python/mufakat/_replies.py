"""Collects the reply to a request from the events of httptools, which parses HTTP and does no I/O."""

import errno
from functools import partial
from types import SimpleNamespace
from typing import NamedTuple

import httptools


class Reply(NamedTuple):
    status: int
    headers: dict[bytes, bytes]
    """The names are in lower case."""
    body: bytes


class ReplyReader:
    """Reads the replies of one connection."""

    def __init__(self) -> None:
        self.is_idle = True
        """No reply is expected, and the connection may carry another request."""
        self._headers: dict[bytes, bytes] = {}
        self._body: list[bytes] = []
        """It gets an empty part when the headers are complete."""
        self._ends: list[None] = []
        # Only built-in functions may be callbacks. A signal handler can run within one that is written in Python, and
        # the parser would replace its exception, such as KeyboardInterrupt, with an error of its own.
        callbacks = SimpleNamespace(
            on_message_begin=self._ends.clear,
            on_header=self._headers.__setitem__,
            on_headers_complete=partial(self._body.append, b""),
            on_body=self._body.append,
            on_message_complete=partial(self._ends.append, None),
        )
        self._parser = httptools.HttpResponseParser(callbacks)

    def feed(self, data: bytes) -> Reply | None:
        """Returns the reply once it is complete. Empty data means that the connection has closed."""
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            raise ConnectionError(errno.EPROTO, f"its reply is not valid HTTP ({error})") from None
        status = self._parser.get_status_code()
        # A status below 200 only announces the reply.
        if data and not (self._ends and status >= 200):
            return None
        headers = {name.lower(): value for name, value in self._headers.items()}
        if not data:
            # A reply without a length ends with its connection. httptools has no call to report that.
            if not self._body or status < 200 or headers.keys() & {b"content-length", b"transfer-encoding"}:
                raise ConnectionError(errno.ECONNRESET, "the connection closed")
        # `should_keep_alive` is valid only within a callback.
        elif self._parser.get_http_version() == "1.1":
            self.is_idle = b"close" not in headers.get(b"connection", b"").lower()
        reply = Reply(status, headers, b"".join(self._body))
        self._headers.clear()
        self._body.clear()
        self._ends.clear()
        return reply
