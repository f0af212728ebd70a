"""Collects the reply to a request from the events of httptools, which parses HTTP and does no I/O."""

import errno
from functools import partial
from types import SimpleNamespace
from typing import NamedTuple

import httptools

MAX_HEAD_BYTES = 65_536
"""For the headers of a reply while they are incomplete. httptools has no limit of its own."""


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
        self._body: list[bytes | None] = []
        """It gets None at the start of each message."""
        self._stages: list[str] = []
        """It gets `head` when a message's headers are complete, and `end` when its body is."""
        self._head_bytes = 0
        # Only built-in functions may be callbacks. A signal handler can run within one that is written in Python, and
        # the parser would replace its exception, such as KeyboardInterrupt, with an error of its own.
        callbacks = SimpleNamespace(
            on_message_begin=partial(self._body.append, None),
            on_header=self._headers.__setitem__,
            on_headers_complete=partial(self._stages.append, "head"),
            on_body=self._body.append,
            on_message_complete=partial(self._stages.append, "end"),
        )
        self._parser = httptools.HttpResponseParser(callbacks)

    def feed(self, data: bytes) -> Reply | None:
        """Returns the reply once it is complete. Empty data means that the connection has closed."""
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            raise ConnectionError(errno.EPROTO, f"its reply is not valid HTTP ({error})") from None
        status = self._parser.get_status_code()
        messages = self._body.count(None)
        # A status below 200 only announces the reply, and has no body.
        has_head = status >= 200 and self._stages.count("head") == messages > 0
        if messages > 1 and any(self._body[:messages]):
            raise ConnectionError(errno.EPROTO, "it has sent several replies to one request")
        if not has_head:
            self._head_bytes += len(data)
            if self._head_bytes > MAX_HEAD_BYTES:
                raise ConnectionError(errno.EPROTO, "the headers of its reply are too large")
        if data and not (has_head and self._stages[-1] == "end"):
            return None
        headers = {name.lower(): value for name, value in self._headers.items()}
        if not data:
            # A reply without a length ends with its connection. httptools has no call to report that.
            if not has_head or headers.keys() & {b"content-length", b"transfer-encoding"}:
                raise ConnectionError(errno.ECONNRESET, "the connection closed")
        # `should_keep_alive` is valid only within a callback.
        elif self._parser.get_http_version() == "1.1":
            self.is_idle = b"close" not in headers.get(b"connection", b"").lower()
        reply = Reply(status, headers, b"".join(filter(None, self._body)))
        self._headers.clear()
        self._body.clear()
        self._stages.clear()
        self._head_bytes = 0
        return reply
