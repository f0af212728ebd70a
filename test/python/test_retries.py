"""The retry rules, without a cluster."""

import pytest

from mufakat import MufakatError
from mufakat._retries import Retries


@pytest.mark.parametrize("code", ["no_leader", "feature_level"])
def test_a_refusing_node_is_not_asked_again_if_its_answer_would_miss_the_deadline(code):
    retries = Retries("harmless", deadline=15, retry_for=15)
    retries.record(MufakatError(code, "refused", status=503, retryable=True), "node", 0.2)
    assert retries.pause("node", 14.5) is not None
    assert retries.pause("node", 14.9) is None
    assert (retries.failure().code, retries.failure().outcome) == (code, "definite")


def test_a_quick_refusal_leaves_a_margin_for_a_late_wake_up():
    retries = Retries("harmless", deadline=15, retry_for=15)
    retries.record(MufakatError("feature_level", "refused", status=503, retryable=True), "node", 0.001)
    assert retries.pause("node", 14.975) is None
