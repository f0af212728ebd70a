import functools
import json
from decimal import Decimal

import pytest

from mufakat import MufakatError
from support import DEADLINE, eventually, stats

PRICE = Decimal("12345678901234567890.10")
EXACT = {
    "dumps": lambda value: f'{{"price": {value["price"]}}}',
    "loads": functools.partial(json.loads, parse_float=Decimal),
}


def test_values_pass_through_dumps_and_loads_with_all_their_digits(connect, name):
    cluster, value, seen = connect(**EXACT), {"price": PRICE}, []
    for cache in (cluster.cache(), pages := cluster.cache_namespace(name)):
        seen += [cache.get_or_load(name, lambda: value), cache.get_or_load(name, pytest.fail)]
        cache.set(name, value, ttl=60.5)
        seen.append(cache.get(name))
    pages.get_or_load("b", lambda: value, more_tags=lambda loaded: seen.append(loaded) or [])
    assert repr(seen) == repr([value] * 7)
    assert cluster.ledger.submit({"price": Decimal("1.5")})["operation"] == {"price": 1.5}


def test_a_message_that_loads_refuses_fails_alone(connect, other, name, background):
    other.request("PUT", f"/queue/{name}/settings", {"max_deliveries": 1})
    queue, seen = connect(dumps=str, loads=Decimal).queue(name), []
    other.queue(name).publish([])
    queue.publish(PRICE)
    worker = queue.worker(lambda job: seen.append(job.data), concurrency=2)
    running = background(worker.run)
    eventually(lambda: stats(other, name)["acked"] == stats(other, name)["dead"] == 1)
    worker.stop()
    running.result(DEADLINE)
    assert seen == [PRICE]


@pytest.mark.parametrize(
    "dumps", [lambda _: "NaN", lambda _: '1,"ttl":1', lambda value: value, lambda _: 1 / 0, "json"]
)
def test_dumps_must_return_json(connect, name, dumps):
    with pytest.raises(MufakatError, match=r"bad_request.*dumps"):
        connect(dumps=dumps).cache().set(name, 1)
