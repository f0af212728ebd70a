"""Finds the nodes, keeps connections to them, and chooses the node for each attempt."""

import contextlib
import re
import ssl
import threading
from collections import deque

from ._clock import monotonic
from ._connection import Connection, SilenceError, is_network_failure
from ._descriptors import is_shortage, read_budget, shortage_error
from ._errors import MufakatError, connection_error, copy_error, log, warn_once
from ._routes import STATUS, Fields, foreign_reply, format_request, read_reply
from ._settings import Settings, parse_url
from ._shards import shard_of
from ._threads import Threads
from ._waiting import BLOCKING, Waiter

AVOID = 5.0
"""The seconds for which a node is not tried as the leader after it has failed."""
PROBE_TIMEOUT = 2.0
_READ_VIEW = format_request(STATUS, {"consistency": "local", "detail": "all"})


class Node:
    def __init__(self, url: str, node_id: str | None = None) -> None:
        self.url = url
        self.id = node_id
        self.cluster_id: str | None = None
        self.works = False
        """It has shown that it belongs to the cluster, and has not failed since."""
        self.fault: str | None = None
        """Why the address is of no use, if waiting will not help."""
        self.replies = 0
        self.failed_at = -AVOID
        self.is_probed = False
        self.idle: deque[Connection] = deque()


class Nodes:
    """A connection gets no request until its node has shown that it belongs to the cluster."""

    def __init__(self, settings: Settings) -> None:
        self.all = [Node(url) for url in settings.urls]
        """The node that failed last is at the end. The list is replaced and never changed, so reads need no mutex."""
        self.leader: str | None = None
        self._replicas: list[list[str]] = []
        """The ids of each shard's voters."""
        self.generation = 0
        """Rises when the cluster is replaced, which voids every lease."""
        self.budget = read_budget()
        self.has_leases = False
        self._settings = settings
        self._tls: ssl.SSLContext | None = None
        self._cluster_id: str | None = None
        self._incarnations: dict[str, str] = {}
        self._given_incarnations: dict[str, str] = {}
        """The last ones from a given address. They identify the cluster until a node with a leader has answered."""
        self._open: set[Connection] = set()
        self._is_closed = False
        self._probes = Threads(8)
        self._mutex = threading.RLock()

    def choose(self, wants_leader: bool, followed: str | None = None) -> Node:
        """A request never waits for an untried leader, because its advertised address may be unreachable from here.

        `followed` is the topic or store of a listener's read.
        """
        nodes = self.all
        if followed is not None:
            return self._choose_replica(nodes, followed)
        leader = next((node for node in nodes if node.id == self.leader), None) if wants_leader else None
        if self.leader is None or leader is None or leader is nodes[0] or monotonic() < leader.failed_at + AVOID:
            return nodes[0]
        if not leader.works:
            self.probe(leader)
        return leader if leader.works else nodes[0]

    def most_idle(self) -> Node:
        return max(self.all, key=lambda node: len(node.idle))

    def fail(self, node: Node) -> None:
        with self._mutex:
            node.works = False
            node.failed_at = monotonic()
            self.all = sorted(self.all, key=lambda other: other is node)
        self._close_idle(node)

    async def take(
        self, waiter: Waiter, node: Node, seconds: float, must_verify: bool = False, will_wait: bool = False
    ) -> Connection:
        """Returns a connection for `give_back` or `discard`. An error is definite, because no request was sent."""
        # A wait leaves the last connection to renewals and releases, in case the process runs out of descriptors.
        idle = None if will_wait and self.has_leases and len(node.idle) < 2 else self._take_idle(node)
        if idle is not None and not must_verify:
            return idle
        # It is made on first use, because a context from before gevent's patching does not work after it.
        self._tls = self._tls or self._settings.new_tls_context()
        connection = idle or Connection(node.url, self._settings.token)
        self._open.add(connection)
        try:
            if idle is None:
                await connection.open(waiter, self._tls, seconds)
            await self._verify(waiter, node, connection, seconds)
        except BaseException as error:
            self.discard(connection)
            if isinstance(error, MufakatError):
                raise copy_error(error, outcome="definite") from None
            if is_shortage(error):
                warn_once(shortage_error().message)
                raise shortage_error() from error
            if isinstance(error, ssl.SSLError) and re.search("CERTIFICATE_VERIFY|WRONG_VERSION", str(error)):
                node.fault = _explain(error, node.url)
                self._warn_of_faults()
            if is_network_failure(error):
                raise connection_error(node.url, _explain(error, node.url), "definite") from error
            raise
        return connection

    def give_back(self, node: Node, connection: Connection) -> None:
        node.replies += 1
        node.idle.append(connection)
        if self._is_closed:
            self._close_idle(node)
        elif len(self._open) > self.budget.idle and sum(len(each.idle) for each in self.all) > self.budget.idle:
            with contextlib.suppress(IndexError):
                self.discard(self.most_idle().idle.popleft())

    def discard(self, connection: Connection) -> None:
        self._open.discard(connection)
        connection.close()

    def probe(self, node: Node) -> None:
        """Asks in the background whether the node answers, and for its view of the cluster."""
        if not node.is_probed:
            node.is_probed = True
            self._probes.submit(lambda: self._probe(node))

    def close(self) -> None:
        """Running requests go on, and close their own connections."""
        self._is_closed = True
        for node in self.all:
            self._close_idle(node)

    def disown(self) -> None:
        """Closes a child's copies of the sockets. Otherwise a node would not notice that the parent has left a wait."""
        for connection in self._open.copy():
            connection.close()

    def _choose_replica(self, nodes: list[Node], name: str) -> Node:
        """A replica answers a waiting read as soon as it applies an event. Any other node polls the leader."""
        shards = self._replicas
        voters = shards[shard_of(name, len(shards))] if shards else []
        for node in nodes:
            if node.id in voters and node.works:
                return node
            if node.id in voters and monotonic() >= node.failed_at + AVOID:
                self.probe(node)
        return nodes[0]

    async def _probe(self, node: Node) -> None:
        try:
            self.give_back(node, await self.take(BLOCKING, node, PROBE_TIMEOUT, must_verify=True))
        except MufakatError as error:
            if not is_shortage(error.__cause__):
                self.fail(node)
            # A restore voids the tokens, so this refusal may be all that the client learns of it.
            if error.code == "unauthorized" and node.cluster_id is not None:
                self.generation += 1
        finally:
            node.is_probed = False

    def _take_idle(self, node: Node) -> Connection | None:
        with contextlib.suppress(IndexError):
            while not ((connection := node.idle.pop()).generation == self.generation and connection.is_reusable()):
                self.discard(connection)
            return connection
        return None

    def _close_idle(self, node: Node) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self.discard(node.idle.pop())

    async def _verify(self, waiter: Waiter, node: Node, connection: Connection, seconds: float) -> None:
        connection.begin(*_READ_VIEW)
        reply = await connection.advance(waiter, monotonic() + seconds)
        if reply is None:
            raise SilenceError("no reply in time")
        # A token's rate limit must not block a renewal. Only the same cluster knows the token.
        if reply.status != 429 or node.cluster_id is None:
            view = read_reply(node.url, reply)
            try:
                with self._mutex:
                    self._admit(node, view)
            except LookupError, TypeError, AttributeError:
                raise foreign_reply(node.url, reply.status) from None
        if not connection.is_reusable():
            # A proxy without keep-alive closes each connection after one reply.
            connection.close()
            await connection.open(waiter, self._tls, seconds)
        connection.generation = self.generation
        node.works = True

    def _admit(self, node: Node, view: Fields) -> None:
        """Refuses a node of another cluster. Otherwise two processes could hold the same lock, one in each cluster."""
        leader = view["groups"][0]["leader"]
        incarnations = view.get("incarnations") or {}
        self._cluster_id = self._cluster_id or view["cluster_id"]
        has_same_id = view["cluster_id"] == self._cluster_id
        is_given = node.url in self._settings.urls
        if not has_same_id or self._is_twin(incarnations, is_given):
            # Only a given address may lead to a new cluster, because an advertised name can mean another node here. A
            # restored cluster must be at an address of the old one. A single wiped node finds no leader.
            is_replaced = is_given and (leader if has_same_id else node.cluster_id == self._cluster_id)
            working = [other for other in self.all if other.works and other is not node]
            if working or not is_replaced:
                # The warning waits for another node's answer, because the whole cluster may have been replaced.
                node.fault = "it belongs to another cluster; give only the addresses of one cluster"
                for other in working:
                    self.probe(other)
                message = f"{node.url} belongs to another cluster."
                raise MufakatError("wrong_cluster", message, url=node.url, retryable=True)
            log.warning(
                "The cluster was restored or recreated. This client has lost its locks and deliveries. "
                "Claims may be lost too."
            )
            self._cluster_id = view["cluster_id"]
            self._incarnations = {}
            self.generation += 1
            for other in self.all:
                other.fault = None
        if leader:
            self.leader = leader
            self._replicas = [group.get("voters", []) for group in view["groups"][1:]]
            self._incarnations.update(incarnations)
        if is_given:
            self._given_incarnations = incarnations
        node.id = view["node_id"]
        node.cluster_id = self._cluster_id
        node.works = True
        node.fault = None
        self._warn_of_faults()
        if self._settings.discover:
            self._discover(view)

    def _warn_of_faults(self) -> None:
        """While another node works, no call fails, so no error names a wrong address."""
        for node in self.all:
            if (fault := node.fault) and node.url in self._settings.urls and any(other.works for other in self.all):
                warn_once(f"The client skips {node.url}: {fault}.")

    def _is_twin(self, shown: dict[str, str], is_given: bool) -> bool:
        """Clusters with the same names have the same id, but a replica keeps its incarnation (rule M1)."""
        known = self._incarnations if is_given else self._given_incarnations | self._incarnations
        common = known.keys() & shown.keys()
        # A node at an advertised address must also have a replica in common with the known cluster.
        if known and shown and not common:
            return not is_given
        return any(known[replica] != shown[replica] for replica in common)

    def _discover(self, view: Fields) -> None:
        # One https address is enough. Otherwise a plain node's view could send the token unencrypted to any address.
        is_secure = self._settings.is_secure
        # While a cluster moves to TLS, it serves that on a second port.
        offset = view.get("tls_port_offset", 0) if is_secure else 0
        members = {}
        for member in view["members"]:
            if member["address"]:
                address = re.sub(r"\d+$", lambda port: str(int(port[0]) + offset), member["address"])
                if self._settings.may_discover(url := parse_url(address, is_secure)):
                    members[url] = member["node_id"]
                else:
                    warn_once(
                        "The client cannot fail over, because its token would leave the machine without TLS. "
                        "To allow that, list the other nodes with http://."
                    )
        nodes = [node for node in self.all if node.works or node.url in members or node.url in self._settings.urls]
        for node in nodes:
            node.id = node.id or members.get(node.url)
        urls = {node.url for node in nodes}
        ids = {node.id for node in nodes if node.works}
        self.all = nodes + [Node(url, own) for url, own in members.items() if url not in urls and own not in ids]


def _explain(error: BaseException, url: str) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted ({error.verify_message}); pass the cluster's ca.pem as `ca`"
    if isinstance(error, ssl.SSLError):
        return f"TLS has failed ({error.reason}); if the node has no TLS, use http://"
    why = str(getattr(error, "strerror", None) or error).lower()
    is_cut_off = url.startswith("http:") and why.startswith(("the connection closed", "connection reset"))
    return f"{why}; if the node requires TLS, use https://" if is_cut_off else why
