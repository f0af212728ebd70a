import { z } from "zod";
import { Consistency, integer, Name } from "./names.ts";
import { controlReadErrors, controlWriteErrors, operation } from "./operation.ts";
import { Durability } from "./queues/fields.ts";

const Role = z.enum(["leader", "follower", "candidate", "learner"]);

export const nodeStatus = operation({
  name: "node.status",
  summary: "Get this node's role and its view of the leader, without contacting other nodes.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      status: z.literal("online"),
      message: z.string(),
      node_id: z.string(),
      role: Role,
      /** An alias of `role` for legacy clients. */
      raft_state: Role,
      leader: z.string().nullable(),
      /** An alias of `leader` for legacy clients. */
      current_leader: z.string().nullable(),
      term: z.int(),
      version: z.string(),
      port: z.int(),
      /** Ids of the other members. */
      peers: z.array(z.string()).readonly(),
      peers_count: z.int(),
    }),
  errors: [],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

/** How a node recognizes its Redis deployment. */
export const RedisIdentity = z.strictObject({
  /** The random id that the nodes have stored in that Redis. Absent until a node has stored it. */
  mark: z.string().optional(),
  /** The servers of each shard, with the primary first. Empty for a single server. */
  shards: z.array(z.array(z.strictObject({ host: z.string(), port: z.int(), node_id: z.string().optional() }))),
});

/** Why a node hands its leadership to healthier nodes. */
export const UnfitToLead = z.strictObject({
  /** `slow_disk`, `cut_link`, `flapping`, `not_ready` or `full_disk`. Later releases may add others. */
  reason: z.string(),
  message: z.string(),
});

export const QueueReplicas = z.union([z.int(), z.literal("all")]);

export const clusterStatus = operation({
  name: "cluster.status",
  summary: "List the members and consensus groups of the cluster.",
  input: () =>
    z.strictObject({
      consistency: Consistency.default("linearizable"),
      /**
       * `all` adds every optional field, including those of later releases, so the caller must ignore unknown ones.
       * `full` means the same.
       */
      detail: z.enum(["full", "all"], { error: 'must be "full" or "all"' }).optional(),
    }),
  // oxlint-disable-next-line max-lines-per-function -- The body is a single schema.
  output: () =>
    z.strictObject({
      cluster_name: z.string(),
      cluster_id: z.string(),
      node_id: z.string(),
      /** The random id of this node's data directory, which changes after a wipe (rule M1). */
      incarnation: z.string(),
      /**
       * The known incarnations (data directory ids) of the voters, by replica id. If one changes, the cluster has been
       * recreated or that node has been wiped. Only with `detail=all`.
       */
      incarnations: z.record(z.string(), z.string()).optional(),
      /**
       * The members that were added or replaced, and have not connected yet. Only with `detail=all`, and if there are
       * any.
       */
      expected_nodes: z.array(z.string()).readonly().optional(),
      version: z.string(),
      /** The replication factor of queues that the cluster was created with. */
      queue_replicas: z.int().optional(),
      /** The replication factor in force, given enough nodes. Only with `detail=all`. */
      current_queue_replicas: QueueReplicas.optional(),
      /**
       * Present once the replication factor has been set, so that `--queue-replicas` has no effect. Only with
       * `detail=all`.
       */
      queue_replicas_set: z.boolean().optional(),
      /** This node's use of its disk. Only with `detail=all`. */
      space: z
        .strictObject({
          /** The free space beyond what the node reserves for draining queues and for checkpoints, if it is known. */
          spare_bytes: z.int().optional(),
          /** The approximate size of this node's replica of each shard, from shard 1 on. */
          shard_bytes: z.array(z.int()).readonly(),
        })
        .optional(),
      /** Present while this node is near its memory budget. Only with `detail=all`. */
      memory_short: z.boolean().optional(),
      /** Present while this node's disk has no space for new data: how much must become free. Only with `detail=all`. */
      disk_missing_bytes: z.int().optional(),
      /**
       * Present while this node refuses new requests that would wait, to save file descriptors. Only with `detail=all`.
       */
      descriptors_short: z.strictObject({ limit: z.int() }).optional(),
      /** Present while this node is unhealthy. Only with `detail=all`. */
      unfit_to_lead: UnfitToLead.optional(),
      /** Present while `GET /readyz` fails, with its reasons, unless the node has stopped. Only with `detail=all`. */
      not_ready: z.array(z.string()).readonly().optional(),
      /** The peers that this node receives messages from, and the same list for each of them. Only with `detail=all`. */
      hears: z
        .array(z.strictObject({ node_id: z.string(), peers: z.array(z.string()).readonly() }))
        .readonly()
        .optional(),
      /**
       * How far this node's clock is ahead of the other nodes'. Only with `detail=all`, and if the skew is 1 s or more.
       */
      clock_skew_ms: z.int().optional(),
      /**
       * The members whose data directory this node has found to be rolled back (`reverted`) or copied (`cloned`), or whose
       * release or held level is too early (`outdated`). Only with `detail=all`, and if there are any.
       */
      peer_notices: z
        .array(z.strictObject({ node_id: z.string(), reason: z.string(), message: z.string() }))
        .readonly()
        .optional(),
      /** Present while `--stop-wait` delays this node's stop. Only with `detail=all`. */
      waiting_to_stop: z.boolean().optional(),
      /** This node's `--peer-tls`, `--client-tls` and `--tokens`. Only with `detail=all`. */
      security: z.strictObject({ peer_tls: z.string(), client_tls: z.string(), tokens: z.string() }).optional(),
      /** Only with `detail=all`. */
      feature_level: z
        .strictObject({
          /** The cluster's level, as far as this node has applied its log. */
          current: z.int(),
          /** The highest level of this node's release. */
          supported: z.int(),
          /** This node's `--hold-level`. */
          hold: z.int().nullable(),
        })
        .optional(),
      /** When the newest verified backup was taken, or null if none is recorded. Only with `detail=all`. */
      last_backup_at_ms: z.int().nullable().optional(),
      /** How this node sees the Redis of each store that uses one. Only with `detail=all`. */
      redis: z
        .array(
          z.strictObject({
            store: z.enum(["queues", "cache"]),
            address: z.string(),
            topology: z.enum(["server", "sentinel", "cluster"]),
            /** This node's `--redis-wait`. */
            wait: z.int(),
            /** The durability of the weakest usable primary. */
            durability: Durability,
            /** `replicas` is null if the primary does not report its replicas. */
            primaries: z
              .array(z.strictObject({ address: z.string(), usable: z.boolean(), replicas: z.int().nullable() }))
              .readonly(),
            /** What makes requests fail, now or after a failover. */
            problems: z.array(z.string()).readonly(),
            warnings: z.array(z.string()).readonly(),
          }),
        )
        .readonly()
        .optional(),
      /** A joining node copies this to recognize the same Redis. Only with `detail=all`, and if a store is in Redis. */
      redis_identity: RedisIdentity.optional(),
      /** The certificate of `--client-cert`, if one is set. Only with `detail=all`. */
      client_certificate: z
        .strictObject({
          expires_at_ms: z.int(),
          needs_restart: z.boolean(),
          /** When the warnings about its expiry begin. Only with `detail=all`. */
          renew_at_ms: z.int().optional(),
          /** Why a restart would fail with the changed certificate files. Only with `detail=all`. */
          problem: z.string().optional(),
        })
        .optional(),
      /** Add this to a member's client port to get its `--tls-port`, if one is set. Only with `detail=all`. */
      tls_port_offset: z.int().optional(),
      /** This node's certificate, if it uses one. Only with `detail=all`. */
      tls: z
        .strictObject({
          peer_tls: z.enum(["off", "accept", "dial", "require"]),
          expires_at_ms: z.int(),
          ca_expires_at_ms: z.int(),
          /** When the warnings about each expiry begin. Only with `detail=all`. */
          renew_at_ms: z.int().optional(),
          ca_renew_at_ms: z.int().optional(),
          /** The client port could not change to the renewed certificate. */
          needs_restart: z.boolean(),
          /** Why the node could not load its changed certificate file. */
          problem: z.string().optional(),
        })
        .optional(),
      members: z
        .array(
          z.strictObject({
            node_id: z.string(),
            /** Never reused: a replaced node gets a new replica id (rule M1). */
            replica: z.int(),
            /** `learner`: receives the log but does not vote yet. `leaving`: its removal has not committed yet. */
            role: z.enum(["voter", "learner", "leaving"]),
            peer_address: z.string(),
            /** The client address, or null if not known yet. */
            address: z.string().nullable(),
            /** As seen from this node. */
            connected: z.boolean(),
            is_leader: z.boolean(),
            /** `embedded` or a Redis address; all nodes must agree. Absent until the member reports it. */
            queue_store: z.string().optional(),
            /**
             * `full`: there is no space for another log segment, so only releases and keepalives are written.
             * `exhausted`: there is no space for those either. Null without a recent report.
             */
            disk: z.enum(["ok", "full", "exhausted"]).nullable(),
            /** Last log entry that the leader knows the member to hold; null on other nodes. */
            match_index: z.int().nullable(),
          }),
        )
        .readonly(),
      groups: z
        .array(
          z.strictObject({
            group: z.int(),
            /** `none`: this node is not a replica of the group and relays what other nodes report. */
            role: z.enum([...Role.options, "none"]),
            leader: z.string().nullable(),
            term: z.int(),
            commit_index: z.int(),
            applied_index: z.int(),
            /** The last entry that the newest snapshot covers, or 0 without a snapshot. */
            snapshot_index: z.int(),
            /** Entries up to this index exist only in snapshots. */
            compacted_index: z.int(),
            /** Node ids of the voters and learners, according to the group's own log. */
            voters: z.array(z.string()).readonly().optional(),
            learners: z.array(z.string()).readonly().optional(),
            /** The target number of voters for the current membership. */
            replicas_wanted: z.int().optional(),
            /**
             * The voters that have all committed entries, according to the leader. Do not touch another node's data while
             * there are fewer than `replicas_wanted`. Absent if no leader has reported for 3 s.
             */
            in_sync: z.array(z.string()).readonly().optional(),
            /**
             * The remaining replicas, with their last entries, of a shard that has permanently lost its majority. The
             * shard is unavailable until `POST /cluster/shards/:shard/recover`.
             */
            lost: z
              .array(
                z.strictObject({ node: z.string(), last_index: z.int(), last_term: z.int(), is_damaged: z.boolean() }),
              )
              .readonly()
              .optional(),
            /** The node that should lead this shard. It takes over after it has been healthy for 5 s. */
            preferred_leader: z.string().optional(),
            /**
             * The desired replicas in the order of the hash ring. Any nodes before the preferred leader were passed over
             * because they already lead their quota of shards.
             */
            ring_order: z.array(z.string()).readonly().optional(),
            /**
             * Explains the placement: every node visited on the hash ring until the shard had enough replicas. `taken`:
             * the node gets a replica. `full`: it gets none, because it has reached its quota of replicas. `kept`: it
             * gets none, because its capacity is reserved for a later shard.
             */
            ring_offers: z
              .array(z.strictObject({ node: z.string(), verdict: z.enum(["taken", "full", "kept"]) }))
              .readonly()
              .optional(),
            /** The number of damaged snapshot files found at startup and not yet replaced. Absent if 0. */
            damaged_snapshots: z.int().optional(),
            /** On a leader, the target of a leadership transfer in progress. */
            transferring_to: z.string().optional(),
            /**
             * Present while the node refills lost entries from its peers. It neither counts towards commits nor campaigns
             * until its log has entry `until_index` or an entry with a term above `until_term`.
             */
            repair: z.strictObject({ until_index: z.int().nullable(), until_term: z.int() }).optional(),
            /**
             * Present if the group has stopped on this node, which still votes and stores entries but serves no requests.
             */
            stopped: z
              .strictObject({
                reason: z.enum(["poisoned", "unreadable", "diverged", "split", "outdated"]),
                index: z.int(),
                message: z.string(),
              })
              .optional(),
          }),
        )
        .readonly(),
      /** The clock by which leases expire. It advances only while there is a leader (rule T1). */
      lease_time_ms: z.int(),
      as_of_index: z.int(),
    }),
  errors: controlReadErrors,
  // A client reads the status before it sends a renewal to another node, so a token's rate limit must not refuse it.
  // `mufakat backup` reads it to choose a node.
  access: { role: "reader", scope: "status", spared: true, forBackups: true },
  retry: "read",
  audit: false,
});

export const transferLeadership = operation({
  name: "cluster.transfer",
  summary: "Transfer leadership to the given node, or to the node that can take over soonest.",
  input: () => z.strictObject({ to: Name.optional() }),
  output: () =>
    z.strictObject({
      /** `unchanged`: the node was already the leader. */
      status: z.enum(["transferred", "unchanged"]),
      leader: z.string(),
      term: z.int(),
    }),
  errors: ["transfer_refused", "no_leader", "group_stopped", "outcome_unknown"],
  access: { role: "operator", scope: "all" },
  retry: "unsafe",
  audit: ["to", "status", "leader"],
});

export const recordBackup = operation({
  name: "cluster.recordBackup",
  summary: "Record that a backup is verified and stored, for the status and the metrics.",
  /** Both values come from the backup file's header. */
  input: () => z.strictObject({ cluster_id: Name, taken_at_ms: integer(1, Number.MAX_SAFE_INTEGER) }),
  output: () => z.strictObject({ last_backup_at_ms: z.int() }),
  errors: controlWriteErrors,
  access: { role: "operator", scope: "all", spared: true, forBackups: true },
  retry: { insteadOfKey: "`cluster_id` and `taken_at_ms`" },
  audit: ["taken_at_ms"],
});

export const health = operation({
  name: "node.health",
  summary: "Check that the process is alive.",
  input: () => z.strictObject({}),
  output: () => z.strictObject({ status: z.literal("ok") }),
  errors: [],
  access: { role: "none", scope: "status" },
  retry: "read",
  audit: false,
});

export const readiness = operation({
  name: "node.readiness",
  summary: "Check that the node is ready: it has replayed its shards, knows a leader and serves what its peers do.",
  input: () => z.strictObject({}),
  output: () => z.strictObject({ status: z.literal("ready") }),
  errors: ["not_ready", "group_stopped"],
  access: { role: "none", scope: "status" },
  retry: "read",
  audit: false,
});
