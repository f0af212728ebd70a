import contextlib
import gc
import queue
import threading
import time
from datetime import timedelta

import pytest

from mufakat import Leader, LockHeldError, LockLostError, MufakatError, StaleTokenError, _caller
from mufakat._hold import Hold
from support import DEADLINE, eventually, holders, waiters


def test_a_lock_excludes_others_and_tokens_rise(cluster, other, name):
    with cluster.lock(name, ttl=timedelta(seconds=30)) as first:
        assert holders(other, name) == [first.owner]
        assert first.owner.startswith("python/")
        assert cluster.try_lock(name) is None
        with pytest.raises(LockHeldError) as refusal:
            cluster.lock(name, wait=0.1)
        assert (refusal.value.code, refusal.value.outcome, refusal.value.status) == ("lock_held", "definite", 423)
        assert "wait longer with `wait`" in refusal.value.message
    assert not first.held
    with cluster.try_lock(name) as second:
        assert second.fencing_token > first.fencing_token
    cluster.check_fence(name, second.fencing_token)
    with pytest.raises(StaleTokenError):
        cluster.check_fence(name, first.fencing_token)


def test_a_counter_under_a_lock_loses_nothing(cluster, name, background):
    count = 0

    def add():
        nonlocal count
        for _ in range(10):
            with cluster.lock(name, wait=None):
                seen = count
                time.sleep(0.001)
                count = seen + 1

    for future in [background(add) for _ in range(8)]:
        future.result(DEADLINE)
    assert count == 80


def test_readers_share_a_lock(cluster, name):
    with cluster.lock(name, shared=True) as first, cluster.lock(name, shared=True, wait=0) as second:
        assert first.fencing_token == second.fencing_token
        assert cluster.try_lock(name) is None


def test_an_error_in_the_block_releases_the_lock_and_a_released_lock_starts_no_block(cluster, other, name):
    with pytest.raises(KeyError), cluster.lock(name) as lock:
        raise KeyError
    assert holders(other, name) == []
    assert lock.release() is True
    with pytest.raises(LockLostError, match="has been released"), lock:
        pytest.fail("the block ran without the lock")


def test_a_lock_outlasts_its_ttl_and_so_does_a_wait(cluster, other, name, background):
    with cluster.lock(name, ttl=5) as lock:
        waiting = background(cluster.lock, name, ttl=5, wait=None)
        assert not lock.wait_lost(5.5)
        assert holders(other, name) == [lock.owner]
    with waiting.result(DEADLINE) as successor:
        successor.assert_held()


def test_a_wait_of_several_requests_keeps_its_place(cluster, other, name, background, monkeypatch):
    monkeypatch.setattr(_caller, "MAX_WAIT", 3)
    monkeypatch.setattr(_caller, "HAND_OVER", 0.5)
    with other.lock(name) as lock:
        first = background(cluster.lock, name, wait=None)
        [place] = eventually(lambda: waiters(other, name))
        background(other.request, "POST", f"/lock/{name}", {"owner": "later", "timeout": 14})
        assert not lock.wait_lost(4)
        assert [waiter["owner"] for waiter in waiters(other, name)] == [place["owner"], "later"]
    assert first.result(DEADLINE).owner == place["owner"]


def test_a_forced_release_is_noticed_at_the_next_renewal(cluster, other, name):
    losses = queue.Queue()
    with pytest.raises(LockLostError) as at_exit, cluster.lock(name, ttl=6, on_lost=losses.put) as lock:
        other.request("DELETE", f"/lock/{name}", {"fencing_token": lock.fencing_token})
        assert lock.wait_lost(DEADLINE)
        with pytest.raises(LockLostError, match="has ended in the cluster"):
            lock.assert_held()
    assert at_exit.value.outcome == "unknown"
    assert losses.get(timeout=DEADLINE).code == "lock_lost"
    assert lock.release() is False
    eventually(lambda: holders(other, name) == [])


def test_a_release_reveals_a_loss(cluster, other, name):
    lock = cluster.lock(name)
    other.request("DELETE", f"/lock/{name}", {"fencing_token": lock.fencing_token})
    with other.lock(name) as successor:
        assert lock.release() is False
        assert holders(other, name) == [successor.owner]


def test_a_holder_that_is_cut_off_knows_before_its_successor_begins(relayed, relay, other, name):
    lock = relayed.lock(name, ttl=2)
    relay.close()
    with other.lock(name, wait=None):
        assert not lock.held
    with pytest.raises(LockLostError, match="not renewed in time"):
        lock.assert_held()


def test_a_jump_of_the_wall_clock_counts_as_a_sleep(cluster, name, monkeypatch):
    lock = cluster.lock(name, ttl=30)
    monkeypatch.setattr("mufakat._leases.time", lambda: time.time() + 31)
    assert not lock.held


def test_a_semaphore_hands_out_slots(cluster, name):
    gpus = cluster.semaphore(name, 3)
    with gpus.acquire(2, ttl=5) as two, gpus.acquire() as one:
        assert (two.slots, one.slots) == ([0, 1], [2])
        with pytest.raises(LockHeldError):
            gpus.acquire(wait=5.5)
        with pytest.raises(MufakatError, match="semaphore_limit"):
            cluster.semaphore(name, 4).acquire()
    assert gpus.acquire(3, wait=0).release()


def test_an_election_passes_on_and_followers_see_it(cluster, other, name, background):
    election = cluster.election(name)
    changes = election.leaders()
    assert next(changes) is None
    with other.election(name).campaign("a") as term:
        assert next(changes) == election.leader() == Leader("a", term.fencing_token)
        standby = background(election.campaign, "b")
        eventually(lambda: waiters(other, name))
    assert next(changes) == Leader("b", standby.result(DEADLINE).fencing_token)


def test_closing_ends_waits_and_releases_locks(cluster, other, name, background):
    lock = cluster.lock(name)
    waiting = background(cluster.lock, name, wait=None)
    eventually(lambda: waiters(other, name))
    cluster.close()
    assert waiting.exception(DEADLINE).code == "closed"
    assert not lock.held
    eventually(lambda: holders(other, name) == [], deadline=20)
    with pytest.raises(MufakatError, match="closed"):
        cluster.lock(name)


def test_closing_leaves_the_lock_of_a_running_block(cluster, other, name, background):
    may_end = threading.Event()

    def work():
        with cluster.lock(name):
            entered.set()
            may_end.wait()

    entered = threading.Event()
    working = background(work)
    assert entered.wait(DEADLINE)
    cluster.close()
    assert len(holders(other, name)) == 1
    may_end.set()
    assert working.exception(DEADLINE).code == "lock_lost"
    assert holders(other, name) == []


def test_a_renewal_during_a_check_does_not_end_the_lease(other, name, monkeypatch):
    with other.lock(name, ttl=30) as lock:
        hold, real_time = lock._hold, time.time

        def renewed_meanwhile():
            hold.since = time.monotonic(), real_time()
            return real_time()

        hold.since = time.monotonic() - 20, real_time() - 20
        monkeypatch.setattr("mufakat._leases.time", renewed_meanwhile)
        assert lock.held


def test_a_loss_keeps_the_block_s_own_error_as_its_cause(cluster, other, name):
    with pytest.raises(LockLostError) as loss, cluster.lock(name) as lock:
        other.request("DELETE", f"/lock/{name}", {"fencing_token": lock.fencing_token})
        raise KeyError
    assert isinstance(loss.value.__cause__, KeyError)


@pytest.mark.parametrize("place", ["_blocking.Lock.__init__", "_blocking.Lock.__exit__", "_hold.Hold.leave"])
def test_an_interrupt_at_the_edge_of_a_block_leaves_no_lock(other, name, monkeypatch, place):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(f"mufakat.{place}", interrupt)
    with contextlib.suppress(KeyboardInterrupt), other.lock(name, ttl=600):
        pass
    gc.collect()
    eventually(lambda: holders(other, name) == [])


def test_a_lock_that_no_variable_names_stays_held(cluster, other, name):
    cluster.lock(name, ttl=600)
    assert cluster.try_lock(name + "-tried", ttl=600)
    gc.collect()
    assert other.try_lock(name, wait=1) is other.try_lock(name + "-tried") is None


def test_a_renewal_that_meets_a_replaced_cluster_reports_the_loss(other, name):
    losses = queue.Queue()
    hold = other.lock(name, on_lost=losses.put)._hold
    # The keeper has ordered the renewal, and does not look at the lease again before that runs.
    hold.tend = lambda: 1
    hold.caller.nodes.generation += 1
    hold.keeper.renew_soon(hold)
    assert "replaced" in losses.get(timeout=DEADLINE).message


def test_a_wait_that_is_given_up_is_no_loss(cluster, other, name, background):
    losses = []
    with other.lock(name) as lock:
        waiting = background(cluster.lock, name, ttl=1, wait=None, on_lost=losses.append)
        eventually(lambda: waiters(other, name))
        assert not lock.wait_lost(1)
        cluster.close()
        assert waiting.exception(DEADLINE).code == "closed"
        assert not lock.wait_lost(0.2)
    assert losses == []


def test_a_block_that_can_no_longer_end_reports_its_loss(other, name):
    losses = queue.Queue()
    other.lock(name, on_lost=losses.put).__enter__()
    assert "dropped" in losses.get(timeout=DEADLINE).message


def test_a_request_may_wait_for_longer_than_the_timeout(connect, name):
    assert connect(timeout=4).request("GET", f"/queue/{name}", {"wait": 4.5})["status"] == "empty"


def test_a_release_without_a_cluster_is_logged(connect, relay, name, caplog):
    lock = connect(urls=relay.url, discover=False, timeout=4).lock(name)
    relay.close()
    assert lock.release() is True
    assert "could not be released" in caplog.text


def test_closing_goes_on_while_releases_succeed(cluster, other, name, monkeypatch):
    send = Hold._send_release

    async def slowly(hold, waiter):
        time.sleep(0.2)
        return await send(hold, waiter)

    for number in range(200):
        cluster.lock(f"{name}-{number}", ttl=600)
    monkeypatch.setattr(Hold, "_send_release", slowly)
    monkeypatch.setattr("mufakat._client.CLOSE_TIMEOUT", 4)
    cluster.close()
    assert other.request("GET", "/locks", {"prefix": name})["locks"] == {}
