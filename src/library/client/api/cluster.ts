// Generated from src/api/ by `npm run openapi`. Do not edit.
import type { Route } from "../transport.ts";

type ClusterStatus = {
  cluster_name: string;
  cluster_id: string;
  node_id: string;
  incarnation: string;
  incarnations?: Record<string, string>;
  expected_nodes?: readonly string[];
  version: string;
  queue_replicas?: number;
  current_queue_replicas?: number | "all";
  queue_replicas_set?: boolean;
  space?: { spare_bytes?: number; shard_bytes: readonly number[] };
  memory_short?: boolean;
  disk_missing_bytes?: number;
  descriptors_short?: { limit: number };
  unfit_to_lead?: { reason: string; message: string };
  not_ready?: readonly string[];
  hears?: readonly { node_id: string; peers: readonly string[] }[];
  clock_skew_ms?: number;
  peer_notices?: readonly { node_id: string; reason: string; message: string }[];
  waiting_to_stop?: boolean;
  security?: { peer_tls: string; client_tls: string; tokens: string };
  feature_level?: { current: number; supported: number; hold: number | null };
  last_backup_at_ms?: number | null;
  redis?: readonly {
    store: "queues" | "cache";
    address: string;
    topology: "server" | "sentinel" | "cluster";
    wait: number;
    durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
    primaries: readonly { address: string; usable: boolean; replicas: number | null }[];
    problems: readonly string[];
    warnings: readonly string[];
  }[];
  redis_identity?: { mark?: string; shards: readonly (readonly { host: string; port: number; node_id?: string }[])[] };
  client_certificate?: { expires_at_ms: number; needs_restart: boolean; renew_at_ms?: number; problem?: string };
  tls_port_offset?: number;
  tls?: {
    peer_tls: "off" | "accept" | "dial" | "require";
    expires_at_ms: number;
    ca_expires_at_ms: number;
    renew_at_ms?: number;
    ca_renew_at_ms?: number;
    needs_restart: boolean;
    problem?: string;
  };
  members: readonly {
    node_id: string;
    replica: number;
    role: "voter" | "learner" | "leaving";
    peer_address: string;
    address: string | null;
    connected: boolean;
    is_leader: boolean;
    queue_store?: string;
    disk: "ok" | "full" | "exhausted" | null;
    match_index: number | null;
  }[];
  groups: readonly {
    group: number;
    role: "leader" | "follower" | "candidate" | "learner" | "none";
    leader: string | null;
    term: number;
    commit_index: number;
    applied_index: number;
    snapshot_index: number;
    compacted_index: number;
    voters?: readonly string[];
    learners?: readonly string[];
    replicas_wanted?: number;
    in_sync?: readonly string[];
    lost?: readonly { node: string; last_index: number; last_term: number; is_damaged: boolean }[];
    preferred_leader?: string;
    ring_order?: readonly string[];
    ring_offers?: readonly { node: string; verdict: "taken" | "full" | "kept" }[];
    damaged_snapshots?: number;
    transferring_to?: string;
    repair?: { until_index: number | null; until_term: number };
    stopped?: { reason: "poisoned" | "unreadable" | "diverged" | "split" | "outdated"; index: number; message: string };
  }[];
  lease_time_ms: number;
  as_of_index: number;
};

export interface ClusterOperations {
  /** Get this node's role and its view of the leader, without contacting other nodes. */
  "node.status": {
    input: Record<string, never>;
    output: {
      status: "online";
      message: string;
      node_id: string;
      role: "leader" | "follower" | "candidate" | "learner";
      raft_state: "leader" | "follower" | "candidate" | "learner";
      leader: string | null;
      current_leader: string | null;
      term: number;
      version: string;
      port: number;
      peers: readonly string[];
      peers_count: number;
    };
  };
  /** Check that the process is alive. */
  "node.health": {
    input: Record<string, never>;
    output: { status: "ok" };
  };
  /** Check that the node is ready: it has replayed its shards, knows a leader and serves what its peers do. */
  "node.readiness": {
    input: Record<string, never>;
    output: { status: "ready" };
  };
  /** List the members and consensus groups of the cluster. */
  "cluster.status": {
    input: { consistency?: "linearizable" | "local" | undefined; detail?: "full" | "all" | undefined };
    output: ClusterStatus;
  };
  /** Transfer leadership to the given node, or to the node that can take over soonest. */
  "cluster.transfer": {
    input: { to?: string | undefined };
    output: { status: "transferred" | "unchanged"; leader: string; term: number };
  };
  /** Record that a backup is verified and stored, for the status and the metrics. */
  "cluster.recordBackup": {
    input: { cluster_id: string; taken_at_ms: number };
    output: { last_backup_at_ms: number };
  };
  /** Add a node as a learner, which becomes a voter once it has caught up, or replace a node that lost its data. */
  "cluster.add": {
    input: {
      node_id: string;
      peer_address?: string | undefined;
      address?: string | undefined;
      incarnation?: number | undefined;
      cluster_id?: string | undefined;
      replace?: boolean | undefined;
    };
    output: {
      status: "added" | "replaced" | "unchanged";
      node_id: string;
      replica: number;
      next_replica: number;
      members: readonly { node_id: string; replica: number; peer_address: string }[];
    };
  };
  /** Remove a node from the cluster. The node stops when it learns of its removal. */
  "cluster.remove": {
    input: { node_id: string };
    output: { status: "removed"; node_id: string; replica: number };
  };
  /** Change the replication factor of queues. The cluster then copies or deletes replicas while it serves. */
  "cluster.setReplicas": {
    input: { queue_replicas: 3 | 5 | "3" | "5" | "all" };
    output: { status: "changed" | "unchanged"; queue_replicas: number | "all" };
  };
  /** Recover a queue shard that has permanently lost its majority, from its most complete replica. This may lose acknowledged messages. */
  "cluster.recoverShard": {
    input: { shard: number; accept_loss: boolean };
    output: { status: "recovered"; shard: number; node_id: string };
  };
  /** Create a bearer token. Only this reply shows it. */
  "tokens.create": {
    input: {
      role: "reader" | "writer" | "operator" | "admin" | "backup";
      label?: string | undefined;
      allow?: readonly string[] | undefined;
      /** In seconds. */
      expires?: number | undefined;
      rate?: number | undefined;
    };
    output: {
      id: string;
      label: string;
      role: "reader" | "writer" | "operator" | "admin" | "backup";
      allow: readonly string[] | null;
      rate: number | null;
      created_at_ms: number;
      expires_at_ms: number | null;
      token: string;
    };
  };
  /** List the tokens that are not revoked, oldest first, without their secrets. */
  "tokens.list": {
    input: Record<string, never>;
    output: {
      tokens: readonly {
        id: string;
        label: string;
        role: "reader" | "writer" | "operator" | "admin" | "backup";
        allow: readonly string[] | null;
        rate: number | null;
        created_at_ms: number;
        expires_at_ms: number | null;
        expired: boolean;
      }[];
    };
  };
  /** Revoke a token, and wait until all reachable nodes refuse it. */
  "tokens.revoke": {
    input: { id: string };
    output: { status: "revoked"; id: string; unconfirmed: readonly string[] };
  };
  /** Get this node's status, counters and histograms, as sampled within the last half second. */
  "node.figures": {
    input: Record<string, never>;
    output: {
      started_at_ms: number;
      uptime_ms: number;
      cpu_ms: number;
      resident_bytes: number;
      connections: number;
      last_event: number;
      cluster: ClusterStatus;
      unfit_to_lead?: { reason: string; message: string };
      published: Record<string, string>;
      requests: readonly {
        bounds_ms: readonly number[];
        counts: readonly number[];
        route: string;
        subsystem: "locks" | "queues" | "jobs" | "topics" | "stores" | "cache" | "rate-limits" | "ledger";
        failed: number;
      }[];
      fsync: { bounds_ms: readonly number[]; counts: readonly number[] };
      turns: { bounds_ms: readonly number[]; counts: readonly number[] };
      cache: {
        node: string;
        hits: number;
        misses: number;
        invalidations: number;
        evictions: number;
        write_backs: number;
        stale_messages: number;
        entries: number;
        bytes: number;
        max_entries: number;
        max_bytes: number;
        states: { M: number; E: number; S: number; I: number };
        has_lease: boolean;
        epoch: number;
      };
      near_cache?: { clients: number; copies: number; hits: number; invalidations: number; slow_clients: number };
      cache_ring: { replicas: readonly number[]; virtual_nodes: number };
      ledger: {
        node_id: string;
        view: number;
        sequence: number;
        primary: string;
        is_primary: boolean;
        f: number;
        quorum_size: number;
        last_executed: number;
        executed_count: number;
        byzantine_nodes: readonly string[];
        suspicious_nodes: Record<string, number>;
        suspicions: Record<string, Record<string, number>>;
        validators: readonly string[];
        reachable: number;
        tolerated_silent: number;
        changing_view: boolean;
        batch: number;
        checkpoint: number;
        signs: boolean;
        cluster_id: string;
        notices: readonly string[];
        proposed: number;
        prepared: number;
        committed: number;
      } | null;
    };
  };
  /** Get this node's rates of the last 15 minutes, oldest first. A time in which it did not run has no span. */
  "node.history": {
    input: Record<string, never>;
    output: {
      uptime_ms: number;
      bounds_ms: { requests: readonly number[]; fsync: readonly number[]; turns: readonly number[] };
      spans: readonly {
        from_ms: number;
        to_ms: number;
        requests: readonly {
          route: string;
          subsystem: "locks" | "queues" | "jobs" | "topics" | "stores" | "cache" | "rate-limits" | "ledger";
          failed: number;
          counts: readonly number[];
        }[];
        fsync: readonly number[];
        turns: readonly number[];
        cores: number;
        resident_bytes: number;
        hits: number;
        misses: number;
        invalidations: number;
        near_hits: number;
        near_invalidations: number;
        ledger_entries: number;
      }[];
    };
  };
  /** List the latest elections and faults that this node has seen since it started, oldest first. */
  "node.timeline": {
    input: Record<string, never>;
    output: {
      node_id: string;
      events: readonly {
        id: number;
        at_ms: number;
        kind:
          | "started"
          | "elected"
          | "leaderless"
          | "connected"
          | "disconnected"
          | "removed"
          | "disk_full"
          | "disk_ok"
          | "stopped"
          | "repairing"
          | "repaired"
          | "primary"
          | "convicted";
        node?: string;
        group?: number;
        term?: number;
      }[];
    };
  };
  /** List what holds up work, as far as this node has seen it. Ask every node for the whole picture. */
  "node.obstacles": {
    input: Record<string, never>;
    output: {
      refusals: readonly {
        subsystem: "locks" | "queues" | "jobs" | "topics" | "stores";
        name: string;
        reason: string;
        message: string;
        count: number;
        first_ms: number;
        last_ms: number;
        items: number;
        bytes: number;
      }[];
      blocked_groups: readonly {
        queue: string;
        groups: number;
        waiting: number;
        group: string;
        waiting_ms: number;
        id: string;
        state: "ready" | "delayed" | "in_flight" | "dead";
        attempt: number;
        reason?: string;
      }[];
      attended_queues: readonly string[];
      skipping_queues: readonly string[];
      stopped_schedulers: readonly { queue: string; scheduler: string; stopped_ms: number }[];
      full_job_shards: readonly string[];
    };
  };
  /** Get the role and grants of the request's own token, or null if it needed none. */
  "node.rights": {
    input: Record<string, never>;
    output: {
      token: {
        label: string;
        role: "reader" | "writer" | "operator" | "admin";
        allow: readonly string[] | null;
      } | null;
    };
  };
}

export const clusterRoutes: Record<keyof ClusterOperations, Route> = {
  "node.status": { method: "GET", path: "/", isRead: true },
  "node.health": { method: "GET", path: "/healthz", isRead: true },
  "node.readiness": { method: "GET", path: "/readyz", isRead: true },
  "cluster.status": { method: "GET", path: "/cluster", isRead: true },
  "cluster.transfer": { method: "POST", path: "/cluster/transfer" },
  "cluster.recordBackup": { method: "POST", path: "/cluster/backups" },
  "cluster.add": { method: "POST", path: "/cluster/nodes" },
  "cluster.remove": { method: "DELETE", path: "/cluster/nodes/{node_id}" },
  "cluster.setReplicas": { method: "PUT", path: "/cluster/replicas", sends: { queue_replicas: true } },
  "cluster.recoverShard": { method: "POST", path: "/cluster/shards/{shard}/recover" },
  "tokens.create": { method: "POST", path: "/tokens" },
  "tokens.list": { method: "GET", path: "/tokens", isRead: true },
  "tokens.revoke": { method: "DELETE", path: "/tokens/{id}" },
  "node.figures": { method: "GET", path: "/monitor/figures", isRead: true },
  "node.history": { method: "GET", path: "/monitor/history", isRead: true },
  "node.timeline": { method: "GET", path: "/monitor/timeline", isRead: true },
  "node.obstacles": { method: "GET", path: "/monitor/obstacles", isRead: true },
  "node.rights": { method: "GET", path: "/monitor/rights", isRead: true },
};
