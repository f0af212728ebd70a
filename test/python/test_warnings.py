"""The client logs a warning where it goes on after a failure."""

import asyncio

import pytest

import mufakat
from mufakat import MufakatError, _errors
from mufakat._cache import Store
from mufakat._nodes import Nodes
from mufakat._routes import COMPLETE_FILL
from mufakat._settings import Settings
from support import DEADLINE, eventually, free_port


@pytest.fixture(autouse=True)
def forget_warnings():
    _errors.warn_once.cache_clear()


def settings(urls):
    """It opens no connection."""
    return Settings(urls, None, None, None, 1, False, None, None)


def view(cluster_id):
    return {"cluster_id": cluster_id, "node_id": "a", "groups": [{"leader": "a"}]}


def test_an_empty_token_file_is_named(tmp_path, monkeypatch, caplog):
    (tmp_path / "token").write_text("\n")
    monkeypatch.setenv("MUFAKAT_TOKEN_FILE", str(tmp_path / "token"))
    assert settings("127.0.0.1:1").token is None
    assert "MUFAKAT_TOKEN_FILE is empty" in caplog.text


def test_a_loaded_value_that_is_not_stored_is_logged_once(other, name, monkeypatch, caplog):
    call = Store.call

    async def refuse(store, route, *rest):
        if route is COMPLETE_FILL:
            raise MufakatError("store_unavailable", "Redis is full.", retryable=True)
        return await call(store, route, *rest)

    monkeypatch.setattr(Store, "call", refuse)
    assert [other.cache().get_or_load(name + end, lambda: 7) for end in "ab"] == [7, 7]
    assert caplog.text.count("could not store a loaded value (store_unavailable)") == 1


@pytest.mark.parametrize(("then", "count"), [("own", 1), ("other", 0)])
def test_an_address_of_another_cluster_is_named_unless_that_replaces_the_first(caplog, then, count):
    nodes = Nodes(settings("127.0.0.1:1,127.0.0.1:2"))
    first, second = nodes.all
    nodes._admit(first, view("own"))
    nodes.fail(first)
    with pytest.raises(MufakatError):
        nodes._admit(second, view("other"))
    nodes._admit(first, view(then))
    assert caplog.text.count("skips http://127.0.0.1:2: it belongs to another cluster") == count


def test_an_address_with_a_wrong_certificate_is_named(nodes, name, caplog):
    # This is a short form of 127.0.0.1, which the certificate lacks.
    wrong = nodes.urls["node1"].replace("127.0.0.1", "127.1")
    with mufakat.connect(**nodes.options(urls=[wrong, nodes.urls["node2"]])) as cluster:
        assert cluster.claim(name, keep=1)
    assert caplog.text.count(f"skips {wrong}: its certificate") == 1


def test_leaders_logs_an_outage(background, caplog):
    with mufakat.connect(f"127.0.0.1:{free_port()}", timeout=0.05) as cluster:
        watching = background(list, cluster.election("a").leaders())
        eventually(lambda: "The leader of 'a' is unknown" in caplog.text)
    assert watching.result(DEADLINE) == []


def test_a_loss_is_logged_if_the_loop_of_on_lost_has_closed(nodes, name, caplog):
    cluster = mufakat.aio.connect(**nodes.options())

    async def take():
        return await cluster.lock(name, on_lost=print)

    asyncio.run(take())._hold.lose("has ended in the cluster")
    asyncio.run(cluster.close())
    assert "its event loop has closed: lock_lost" in caplog.text
