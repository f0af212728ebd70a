"""Addresses, credentials and odd values."""

import enum
import pickle
import socket
import threading
import uuid
from datetime import datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

import mufakat
from mufakat._settings import Settings
from support import free_port, holders


def refusal(call):
    with pytest.raises(mufakat.MufakatError) as raised:
        call()
    return raised.value


def test_the_variables_work_as_people_save_them(nodes, name, tmp_path, monkeypatch):
    (tmp_path / "token").write_text(f"{nodes.token}\r\n", encoding="utf-8-sig")
    (tmp_path / "ca.pem").write_text(f"# Autorité\n{Path(nodes.ca).read_text()}", encoding="utf-8-sig", newline="\r\n")
    monkeypatch.setenv("MUFAKAT_URL", " , ".join(url.removeprefix("https://") for url in nodes.urls.values()))
    monkeypatch.setenv("MUFAKAT_TOKEN", "")
    monkeypatch.setenv("MUFAKAT_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("MUFAKAT_CA", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    with mufakat.connect(name="shop/é") as cluster, cluster.lock(name) as lock:
        assert lock.owner.startswith("python/shop/é~")


@pytest.mark.parametrize("variable", ["MUFAKAT_TOKEN_FILE", "MUFAKAT_CA"])
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le"])
def test_a_file_in_another_encoding_is_refused(variable, encoding, tmp_path, monkeypatch):
    (tmp_path / "file").write_text("mufakat_token", encoding=encoding)
    monkeypatch.delenv("MUFAKAT_TOKEN", raising=False)
    monkeypatch.setenv(variable, str(tmp_path / "file"))
    assert "save it as UTF-8" in str(refusal(lambda: mufakat.connect("https://127.0.0.1:1")))


def test_a_host_name_and_the_ca_s_contents_work(connect, nodes, name):
    url = nodes.urls["node1"].replace("127.0.0.1", "localhost")
    assert connect(urls=url + "/", ca=Path(nodes.ca).read_bytes()).claim(name, keep=60)


@pytest.mark.parametrize(
    ("changes", "code", "cause"),
    [
        ({"token": "mufakat_wrong"}, "unauthorized", "token"),
        ({"ca": None}, "no_connection", "pass the cluster's ca.pem"),
    ],
)
def test_wrong_credentials_are_named(connect, name, changes, code, cause):
    error = refusal(lambda: connect(timeout=2, **changes).claim(name, keep=60))
    assert (error.code, error.outcome, cause in error.message) == (code, "definite", True)


def test_a_missing_scheme_is_named(connect, nodes, name):
    cluster = connect(urls=nodes.urls["node1"].removeprefix("https://"), ca=None, timeout=1)
    assert "use https://" in refusal(lambda: cluster.claim(name, keep=60)).message


def test_another_server_gets_no_request(stack):
    paths = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            paths.append(self.path.split("?")[0])
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"{}")

    server = stack.enter_context(HTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.handle_request, daemon=True).start()
    with mufakat.connect(f"http://127.0.0.1:{server.server_port}/prefix/") as cluster:
        error = refusal(lambda: cluster.lock("a"))
    assert (error.code, error.outcome, paths) == ("bad_reply", "definite", ["/prefix/cluster"])


def test_a_token_s_rate_does_not_block_a_release_on_a_new_connection(connect, nodes, other, name, monkeypatch):
    token = nodes.new_token("--role", "writer", "--label", "slow", "--rate", "3")
    cluster = connect(urls=nodes.urls["node1"], discover=False, token=token, timeout=0.5)
    lock = cluster.lock(name)
    monkeypatch.setattr("mufakat._nodes.Nodes._take_idle", lambda *_: None)
    monkeypatch.setattr("mufakat._retries.Retries.pause", lambda *_: None)
    assert refusal(lambda: [cluster.request("GET", "/locks") for _ in range(1_000)]).code == "limit"
    assert lock.release()
    assert holders(other, name) == []


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        ({"urls": "localhost"}, "not a node's address"),
        ({"urls": ""}, "not a node's address"),
        ({"urls": "a:99999"}, "not a node's address"),
        ({"urls": "http://a..b:1"}, "not a node's address"),
        ({"urls": "https://me:secret@a:1"}, "must not contain credentials"),
        ({"token": "a\r\nX-Header: 1"}, "printable ASCII"),
        ({"ca": "secret"}, "must be the path of a readable file"),
        ({"ca": __file__}, "certificate in PEM"),
        ({"name": "a\x1b[0m"}, "control characters"),
        ({"timeout": 15_000}, "0.001 to 300 seconds"),
    ],
)
def test_connect_refuses(arguments, cause):
    error = refusal(lambda: mufakat.connect(**{"urls": "127.0.0.1:1", **arguments}))
    assert (error.code, cause in error.message, "secret" in error.message) == ("bad_request", True, False)


@pytest.mark.parametrize(
    ("address", "token", "url"),
    [
        ("db.invalid:1", "secret", "https://db.invalid:1"),
        ("192.0.2.1:1", "secret", "https://192.0.2.1:1"),
        ("http://db.invalid:1", "secret", "http://db.invalid:1"),
        ("db.invalid:1", None, "http://db.invalid:1"),
        ("LOCALHOST:1", "secret", "http://localhost:1"),
        ("127.0.0.2:1", "secret", "http://127.0.0.2:1"),
        ("[::1]:1", "secret", "http://[::1]:1"),
    ],
)
def test_a_token_leaves_the_machine_only_over_tls_unless_the_url_says_http(address, token, url):
    assert Settings(address, token, None, None, 1, True, None, None).urls == [url]


@pytest.mark.parametrize(
    ("given", "meant"), [("false", False), (" Off", False), ("0", False), ("yes", True), (1, True)]
)
def test_a_flag_in_text_means_what_it_says(given, meant):
    assert Settings("127.0.0.1:1", None, None, None, 1, given, None, None).discover is meant


ODD_CALLS = {
    "must be text, not NoneType": lambda cluster: cluster.lock(None),
    "must be text, not bytes": lambda cluster: cluster.cache().get(b"a"),
    "must be text, not float": lambda cluster: cluster.queue(1.5),
    'not "." or ".."': lambda cluster: cluster.lock(".."),
    "1 to 512 bytes": lambda cluster: cluster.claim("é" * 257, keep=1),
    "surrogate": lambda cluster: cluster.lock("\ud800"),
    "ttl must be 1 to 86400 seconds": lambda cluster: cluster.lock("a", ttl=0.5),
    "not nan": lambda cluster: cluster.lock("a", wait=float("nan")),
    "not '30'": lambda cluster: cluster.lock("a", ttl="30"),
    "not True": lambda cluster: cluster.lock("a", wait=True),
    "keep must be 0.1 to 86400 seconds": lambda cluster: cluster.claim("a", keep=90_000),
    "on_lost must be a function": lambda cluster: cluster.lock("a", on_lost="log"),
    "permits must be an integer from 1 to 2": lambda cluster: cluster.semaphore("a", 2).acquire(3),
    "datetime is not JSON serializable": lambda cluster: cluster.queue("a").publish(datetime.now()),
    "Out of range float": lambda cluster: cluster.cache().set("a", float("inf")),
    "loader must be a function": lambda cluster: cluster.cache().get_or_load("a", 5),
    "must not be a generator": lambda cluster: cluster.cache().get_or_load("odd", lambda: (yield)),
    "tag must not be empty": lambda cluster: cluster.cache_namespace("a").invalidate(""),
    "tag must be text, not NoneType": lambda cluster: cluster.cache_namespace("a").invalidate(None),
    "must not contain": lambda cluster: cluster.cache_namespace("a~b"),
    "an escaped path": lambda cluster: cluster.request("GET", "/a b\r\n"),
    "cannot be named ack": lambda cluster: cluster.queue("ack").publish(1),
    "shared must be True or False": lambda cluster: cluster.lock("a", shared="false"),
    "fail_open must be True or False": lambda cluster: cluster.cache(fail_open="sometimes"),
    "certificate must be True or False": lambda cluster: cluster.ledger.submit({}, certificate="without"),
    "did you mean 'attempts'": lambda cluster: cluster.job_queue("a").add("a", 1, atempts=2),
    "backoff has no option": lambda cluster: cluster.job_queue("a").add("a", 1, backoff={"delayMs": 5}),
    "limit has no option": lambda cluster: cluster.job_queue("a").add("a", 1, group={"id": 1, "limit": {"per": 1}}),
    "limiter has no option": lambda cluster: cluster.job_queue("a").worker(print, limiter={"max": 1, "window": 1}),
    "group has no option": lambda cluster: cluster.job_queue("a").worker(print, group={"id": "a"}),
    "not '5s'": lambda _: mufakat.RetryLaterError("busy", "5s"),
    "0 to 2592000 seconds": lambda _: mufakat.RetryLaterError("busy", 1_800_000_000),
    "a message first": lambda _: mufakat.RetryLaterError(60),
    "identity must be": lambda cluster: cluster.ledger.submit({}, identity="me"),
}


@pytest.mark.parametrize("cause", ODD_CALLS)
def test_an_odd_value_gets_its_cause(cluster, cause):
    error = refusal(lambda: ODD_CALLS[cause](cluster))
    assert (error.code, error.outcome) == ("bad_request", "definite")
    assert cause in error.message


def test_ids_and_enums_are_names(cluster):
    class Name(str, enum.Enum):  # noqa: UP042
        REPORT = uuid.uuid4().hex

    own = uuid.uuid4()
    for given, name in [(own, str(own)), (own.int, str(own.int)), (Name.REPORT, Name.REPORT.value)]:
        with cluster.lock(given):
            assert cluster.try_lock(name) is None


def test_an_error_survives_pickling(cluster, name):
    with cluster.lock(name):
        error = refusal(lambda: cluster.lock(name, wait=0))
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), vars(copy)) == (mufakat.LockHeldError, vars(error))
    assert str(copy).endswith(f'(locks.acquire "{name}")')
    assert socket.gethostname() in str(copy.details)


@pytest.mark.parametrize("base", [enum.Enum, enum.IntEnum, enum.IntFlag])
def test_an_enum_s_member_counts_as_its_number(other, name, base):
    shop = base("Shop", {"TEA": 4}, type=int if base is enum.Enum else None)
    with other.lock(shop.TEA):
        assert other.try_lock(4) is None
    pages = other.cache_namespace(name)
    pages.set(shop.TEA, "tea", tags=shop.TEA)
    assert pages.get(4) == "tea"
    pages.invalidate(4)
    assert pages.get(4) is None


def test_each_member_of_a_combined_flag_is_a_tag(other, name):
    rights, pages = enum.IntFlag("Rights", {"READ": 1, "WRITE": 2, "BOTH": 3, "RUN": 4}), other.cache_namespace(name)
    for tags, left in [(rights.READ, None), (2, None), (rights.WRITE | rights.RUN, None), (rights.RUN, 1), (4, 1)]:
        pages.set("a", 1, tags=rights.READ | rights.WRITE)
        pages.invalidate(tags)
        assert pages.get("a") == left


@pytest.mark.parametrize("value", [0, 3, 8])
def test_a_flag_is_the_same_tag_alone_in_a_list_and_as_a_number(other, name, value):
    flag, pages = enum.IntFlag("Rights", {"NONE": 0, "READ": 1, "WRITE": 2})(value), other.cache_namespace(name)
    forms = [flag, [flag, "user:1"], value]
    for stored in forms:
        for invalidated in forms:
            assert pages.set("a", 1, tags=stored)
            pages.invalidate(invalidated)
            assert pages.get("a") is None, (stored, invalidated)


@pytest.mark.parametrize("is_down", [False, True])
def test_failing_open_keeps_the_error_of_a_bad_argument(connect, other, is_down):
    cluster = connect(urls=f"https://127.0.0.1:{free_port()}") if is_down else connect()
    calls = [
        lambda cache, _: cache.get(""),
        lambda cache, _: cache.get_or_load("..", list),
        lambda cache, _: cache.set("a" * 600, 1),
        lambda cache, _: cache.set("a", {1}),
        lambda _, pages: pages.set("a", {1}),
        lambda _, pages: pages.set("a", "x" * 2**20),
    ]

    def codes(client, **options):
        cache, pages = client.cache(**options), client.cache_namespace("odd", **options)
        cache.get("a")
        return [refusal(lambda call=call: call(cache, pages)).code for call in calls]

    assert codes(cluster, fail_open=True) == codes(other)
