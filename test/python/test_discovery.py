"""Two clusters with the same names have the same id, and an advertised address may lead to the wrong one."""

import pytest

from mufakat import MufakatError
from mufakat._nodes import Nodes
from mufakat._settings import Settings


def view(node_id, incarnations, leader="a"):
    return {
        "cluster_id": "same",
        "node_id": node_id,
        "incarnations": incarnations,
        "groups": [{"leader": leader}],
        "members": [{"node_id": "b", "address": "127.0.0.1:2"}],
    }


@pytest.mark.parametrize(("leader", "twin"), [("a", {"1": "twin"}), ("a", {"4": "twin"}), (None, {"1": "twin"})])
def test_a_discovered_address_never_leads_to_another_cluster(leader, twin):
    nodes = Nodes(Settings("http://127.0.0.1:1", None, None, None, 1, True, None, None))
    nodes._admit(nodes.all[0], view("a", {"1": "own"}, leader))
    given, discovered = nodes.all
    nodes.fail(given)
    with pytest.raises(MufakatError, match="another cluster"):
        nodes._admit(discovered, view("b", twin))
    nodes._admit(discovered, view("b", {"1": "own", "2": "joined"}))
    assert nodes.generation == 0


@pytest.mark.parametrize(
    ("given", "token", "found"),
    [
        ("127.0.0.1:1", "secret", []),
        ("127.0.0.1:1", None, ["http://db.invalid:2"]),
        ("https://127.0.0.1:1", "secret", ["https://db.invalid:2"]),
        ("http://db.invalid:1", "secret", ["http://db.invalid:2"]),
    ],
)
def test_a_token_reaches_a_discovered_machine_without_tls_only_if_a_given_one_has_none(given, token, found):
    nodes = Nodes(Settings(given, token, None, None, 1, True, None, None))
    nodes._discover({"members": [{"node_id": "b", "address": "db.invalid:2"}]})
    assert [node.url for node in nodes.all[1:]] == found
