import json
import threading

import pytest

from mufakat import LockHeldError, MufakatError
from mufakat._cache import Store
from mufakat._errors import warn_once
from support import DEADLINE, eventually


def test_plain_keys_hold_json(cluster, nodes, name):
    cache, key = cluster.cache(), f"{name}/é ?#%"
    assert cache.get(key, "missing") == "missing"
    assert cache.set(key, None, ttl=60)
    assert cache.get(key, "missing") is None
    assert cache.delete(key) is True
    assert cache.get_or_load(key, lambda: {1: (2**60, "😀")}) == {"1": [2**60, "😀"]}
    assert cache.get_or_load(key, pytest.fail) == {"1": [2**60, "😀"]}
    assert nodes.ask("javascript", f"cluster.cache({json.dumps(key)}).get()")["1"][1] == "😀"


def test_a_tag_invalidates_only_its_entries(cluster, name):
    pages = cluster.cache_namespace(name)
    assert pages.set("a", 1, tags=["x", 7])
    pages.get_or_load("b", lambda: [8], tags="y", more_tags=lambda ids: [f"id:{each}" for each in ids])
    pages.get_or_load("c", lambda: None)

    def values():
        return [pages.get(key, "gone") for key in "abc"]

    assert values() == [1, [8], None]
    pages.invalidate(7)
    assert values() == ["gone", [8], None]
    pages.invalidate({"id:8", "unknown"})
    assert values() == ["gone", "gone", None]
    pages.clear()
    assert values() == ["gone"] * 3
    assert pages.get_or_load("a", lambda: 2, tags="x") == pages.get("a") == 2
    assert [pages.delete("a"), pages.delete("a")] == [True, False]


@pytest.mark.parametrize("length", [1, 600])
def test_javascript_shares_the_entries(cluster, nodes, name, length):
    pages, key, tag = cluster.cache_namespace(name), "é" * length, "😀" * length

    def javascript(call):
        return nodes.ask("javascript", f"cluster.cacheNamespace('{name}').{call}")

    pages.get_or_load(key, lambda: {"from": "Python"}, tags=tag)
    assert javascript(f"get('{key}')") == {"from": "Python"}
    javascript(f"invalidate('{tag}')")
    assert pages.get(key) is None
    javascript(f"getOrLoad('{key}', () => 'JavaScript', {{ tags: '{tag}' }})")
    assert pages.get_or_load(key, pytest.fail, tags=tag) == "JavaScript"
    pages.invalidate(tag)
    assert javascript(f"get('{key}')") is None


@pytest.mark.parametrize("change", ["invalidate", "clear", "delete"])
def test_a_load_that_began_before_a_change_is_not_served(cluster, other, name, change):
    def load():
        getattr(other.cache_namespace(name), change)(*([] if change == "clear" else ["a"]))
        return "old"

    pages = cluster.cache_namespace(name)
    assert pages.get_or_load("a", load, more_tags=lambda _: "a") == "old"
    assert pages.get("a") is None


def test_a_lost_stamp_brings_no_entry_back(cluster, other, name):
    pages = cluster.cache_namespace(name)
    pages.set("a", "old", tags="x")
    pages.invalidate("x")
    assert other.cache().delete(f"{name}:~tag:x")
    assert pages.get("a") is None
    pages.set("b", 1, tags="x")
    assert pages.get("a") is None


def test_the_clock_has_the_ttl_that_tells_its_age(cluster, nodes, name):
    cluster.cache_namespace(name).invalidate("x")
    left_ms = nodes.ask("javascript", f"cluster.cache({json.dumps(name + ':~clock')}).read()")["expiresInMs"]
    assert 0 <= 14 * 86_400_000 - left_ms < 3_600_000


def test_the_tags_of_an_entry_last_as_long_as_its_ttl(cluster, nodes, name):
    pages, month = cluster.cache_namespace(name), 30 * 86_400
    pages.invalidate("old")
    pages.set("a", 1, tags=["new", "old"], ttl=month)
    pages.get_or_load("b", lambda: 1, tags="given", more_tags=lambda _: "added", ttl=month)
    for tag in ("new", "old", "given", "added"):
        assert nodes.ask("javascript", f"cluster.cache('{name}:~tag:{tag}').read()")["expiresInMs"] > month * 1000


def test_a_loader_that_hangs_gives_its_key_up(cluster, other, name, background, stack, monkeypatch, caplog):
    monkeypatch.setattr("mufakat._cache.FILL_LEASE", 1)
    monkeypatch.setattr("mufakat._cache.MAX_HOLD", 1)
    warn_once.cache_clear()
    loading, may_end = threading.Event(), threading.Event()
    stack.callback(may_end.set)
    hung = background(other.cache().get_or_load, name, lambda: loading.set() or may_end.wait(), wait=1)
    assert loading.wait(DEADLINE)
    assert cluster.cache().get_or_load(name, lambda: "next", wait=DEADLINE) == "next"
    may_end.set()
    assert hung.result(DEADLINE) is True
    assert "was not stored" in caplog.text


def test_more_tags_than_one_batch_holds(cluster, name):
    pages, tags = cluster.cache_namespace(name), range(1_200)
    assert pages.set("a", 1, tags=tags)
    assert pages.get("a") == 1
    pages.invalidate(tags[-1])
    assert pages.get("a") is None


def test_one_slow_load_serves_all_callers(cluster, other, name, background, monkeypatch):
    monkeypatch.setattr("mufakat._cache.FILL_LEASE", 5)
    loading, may_end = threading.Event(), threading.Event()
    first = background(other.cache_namespace(name).get_or_load, "a", lambda: loading.set() or may_end.wait())
    assert loading.wait(DEADLINE)
    pages = cluster.cache_namespace(name)
    later = [background(pages.get_or_load, "a", lambda: "again") for _ in range(4)]
    with pytest.raises(LockHeldError):
        pages.get_or_load("a", lambda: "again", wait=5.5)
    may_end.set()
    assert [future.result(DEADLINE) for future in [first, *later]] == [True] * 5


def test_a_failed_load_frees_its_key(cluster, name, monkeypatch):
    monkeypatch.setattr("mufakat._cache.FILL_LEASE", 300)
    pages = cluster.cache_namespace(name, fail_open=False)
    with pytest.raises(ZeroDivisionError):
        pages.get_or_load("a", lambda: 1 / 0)
    with pytest.raises(MufakatError, match="set is not JSON serializable"):
        pages.get_or_load("a", lambda: {1})
    with pytest.raises(MufakatError, match="too_large"):
        pages.get_or_load("a", lambda: "x" * 2**20)
    eventually(lambda: pages.get_or_load("a", lambda: 1) and pages.get("a"))


def test_a_loader_s_own_outage_does_not_run_it_again(cluster, name):
    runs = []

    def load():
        runs.append(1)
        raise MufakatError("no_connection", "Another call has failed.", retryable=True)

    with pytest.raises(MufakatError):
        cluster.cache_namespace(name, fail_open=True).get_or_load("a", load)
    assert runs == [1]


def test_a_hit_whose_tags_are_known_takes_one_request(other, name, monkeypatch):
    pages, call, routes = other.cache_namespace(name), Store.call, []
    pages.get_or_load("a", lambda: 1, tags=["x", "y"])
    monkeypatch.setattr(Store, "call", lambda *given: routes.append(given[1]) or call(*given))

    def count_requests(read):
        routes.clear()
        assert read() == 1
        return len(routes)

    assert count_requests(lambda: pages.get_or_load("a", pytest.fail, tags=["y", "x"])) == 1
    assert [count_requests(lambda: pages.get("a")) for _ in range(2)] == [2, 1]


def test_only_the_present_tags_of_an_entry_decide(other, name):
    pages = other.cache_namespace(name)
    pages.set("a", 1, tags="old")
    assert pages.get("a") == 1
    pages.set("a", 2, tags="new")
    pages.invalidate("old")
    assert pages.get("a") == 2
    pages.set("a", 3, tags=["new", "newer"])
    pages.invalidate("newer")
    assert pages.get("a") is None
