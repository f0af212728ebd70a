"""What the client sends, and the replies of proxies that a node would not give."""

import pytest

from mufakat import MufakatError
from mufakat._connection import Connection
from mufakat._replies import ReplyReader

OK = b"HTTP/1.1 200 OK\r\n"
PLAIN = OK + b"Content-Length: 2\r\n\r\n{}"


def read(reader, data, step):
    """Returns the reply, and checks that it needs all the data. Without a reply, the connection then closes."""
    reader.is_idle = False
    *earlier, last = [reader.feed(data[at : at + step]) for at in range(0, len(data), step)]
    assert not any(earlier)
    return last or reader.feed(b"")


@pytest.mark.parametrize("step", [1, 7, 1_000])
@pytest.mark.parametrize(
    ("data", "is_reusable"),
    [
        (PLAIN, True),
        (OK + b"Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n", True),
        (b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + PLAIN, True),
        (OK + b"CONNECTION: Close\r\nContent-Length: 2\r\n\r\n{}", False),
        (PLAIN.replace(b"1.1", b"1.0"), False),
        (OK + b"\r\n{}", False),
    ],
)
def test_each_framing_of_a_reply_is_read(data, is_reusable, step):
    reader = ReplyReader()
    read(reader, b"HTTP/1.1 429 Busy\r\nRetry-After: 1\r\nContent-Length: 1\r\n\r\n0", step)
    reply = read(reader, data, step)
    assert (reply.status, reply.body) == (200, b"{}")
    assert b"retry-after" not in reply.headers
    assert reader.is_idle == is_reusable


@pytest.mark.parametrize(
    "data",
    [
        PLAIN[:-1],
        OK + b"Date: to",
        OK + b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n",
        b"HTTP/1.1 100 Continue\r\n\r\n",
        b"HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
        b"-ERR unknown command\r\n",
        b"HTTP/1.1 100 Continue\r\n\r\n" + OK + b"Date: to",
        PLAIN + PLAIN,
        PLAIN + b"HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n",
    ],
)
def test_a_cut_or_foreign_reply_is_a_failure_of_the_connection(data):
    reader = ReplyReader()
    read(reader, PLAIN, 1_000)
    with pytest.raises(ConnectionError):
        read(reader, data, 1_000)


@pytest.mark.parametrize("endless", [b"a", b"\r\nA: b", b"\r\n\r\nHTTP/1.1 103 Early Hints\r\nA: b"])
def test_endless_headers_are_a_failure_of_the_connection(endless):
    with pytest.raises(ConnectionError, match="headers"):
        read(ReplyReader(), b"HTTP/1.1 103 Early Hints\r\nA: b" + endless * 100_000, 1_000)


def test_the_limit_of_the_headers_applies_to_each_reply_and_not_to_its_body():
    reader, body = ReplyReader(), b"a" * 100_000
    for _ in range(2):
        assert (
            read(reader, OK + b"A: %b\r\nContent-Length: 100000\r\n\r\n%b" % (body[:60_000], body), 1_000).body == body
        )


def test_only_the_client_s_own_calls_decline_the_copy_of_a_value(other, name, monkeypatch):
    begin, headers = Connection.begin, {}
    monkeypatch.setattr(Connection, "begin", lambda *given: headers.update({given[1]: given[-1]}) or begin(*given))
    other.cache().set(name, 1)
    # A slow write is followed by the GET of a probe.
    assert headers["POST"] == "Prefer: return=minimal\r\n"
    assert other.request("POST", f"/cache/{name}", {"data": 2})["new_data"] == 2


def test_the_name_of_a_field_is_escaped(other):
    with pytest.raises(MufakatError, match="bad_request"):
        other.request("GET", "/locks", {"a b\r\nc": 1})
