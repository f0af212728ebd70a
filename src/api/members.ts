import { z } from "zod";
import { isWildcard, readHostPort } from "./text/addresses.ts";
import { limits } from "../core/kernel/limits.ts";
import { QueueReplicas } from "./cluster.ts";
import { integer, Switch } from "./names.ts";
import { operation } from "./operation.ts";

const NodeId = z.string().regex(new RegExp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,${limits.maxNodeIdBytes - 1}}$`), {
  error: `must be 1 to ${limits.maxNodeIdBytes} of the characters a-z, A-Z, 0-9, ".", "_" and "-", beginning with a letter or digit`,
});

const addressError = "must be HOST:PORT that the other nodes can dial, such as 10.0.0.4:9001";
const Address = z.string({ error: addressError }).transform((text, context) => {
  const address = readHostPort(text);
  const isSound = address !== undefined && address.port > 0 && address.host.length <= limits.maxHostBytes;
  if (isSound && !isWildcard(address.host)) return address;
  context.issues.push({ code: "custom", message: addressError, input: text });
  return z.NEVER;
});

export const addNode = operation({
  name: "cluster.add",
  summary:
    "Add a node as a learner, which becomes a voter once it has caught up, or replace a node that lost its data.",
  input: () =>
    z
      .strictObject({
        node_id: NodeId,
        /** The address for other nodes. */
        peer_address: Address.optional(),
        /** The address for clients. */
        address: Address.optional(),
        /** The id of the node's data directory. If absent, the first node that connects with this node id is accepted. */
        incarnation: integer(1, Number.MAX_SAFE_INTEGER).optional(),
        /** The cluster that the node expects to join. */
        cluster_id: z.string().optional(),
        /** Remove the node's current replica first, so that its data no longer counts (rule M1). */
        replace: Switch.default(false),
      })
      .refine(({ peer_address, replace }) => replace || peer_address !== undefined, {
        path: ["peer_address"],
        error: addressError,
      }),
  output: () =>
    z.strictObject({
      /** `unchanged`: the node was already a member. */
      status: z.enum(["added", "replaced", "unchanged"]),
      node_id: z.string(),
      replica: z.int(),
      /** The lowest unused replica id. */
      next_replica: z.int(),
      members: z.array(z.strictObject({ node_id: z.string(), replica: z.int(), peer_address: z.string() })).readonly(),
    }),
  errors: [
    ...([
      "node_exists",
      "unknown_node",
      "wrong_cluster",
      "last_voter",
      "limit",
      "quorum_at_risk",
      "feature_level",
    ] as const),
    ...(["change_under_way", "no_leader", "group_stopped", "outcome_unknown", "disk_full"] as const),
  ],
  access: { role: "admin", scope: "all" },
  retry: "unsafe",
  overwrites: true,
  audit: ["node_id", "peer_address", "replace", "status"],
});

export const recoverShard = operation({
  name: "cluster.recoverShard",
  summary:
    "Recover a queue shard that has permanently lost its majority, from its most complete replica. This may lose acknowledged messages.",
  input: () =>
    z.strictObject({
      /** The group number shown by `GET /cluster`. */
      shard: integer(1, limits.maxShards),
      accept_loss: Switch.refine((accepted) => accepted, { error: "must be true: messages may be lost" }),
    }),
  output: () =>
    z.strictObject({
      status: z.literal("recovered"),
      shard: z.int(),
      /** The node whose replica the shard continues from. */
      node_id: z.string(),
    }),
  errors: [
    ...(["loss_not_accepted", "feature_level", "change_under_way", "no_leader"] as const),
    ...(["group_stopped", "outcome_unknown", "disk_full"] as const),
  ],
  access: { role: "admin", scope: "all" },
  retry: "unsafe",
  audit: ["shard", "accept_loss", "status", "node_id"],
});

export const removeNode = operation({
  name: "cluster.remove",
  summary: "Remove a node from the cluster. The node stops when it learns of its removal.",
  input: () => z.strictObject({ node_id: NodeId }),
  output: () => z.strictObject({ status: z.literal("removed"), node_id: z.string(), replica: z.int() }),
  errors: [
    ...(["unknown_node", "last_voter", "quorum_at_risk", "feature_level", "change_under_way"] as const),
    ...(["no_leader", "group_stopped", "outcome_unknown", "disk_full"] as const),
  ],
  access: { role: "admin", scope: "all" },
  retry: "unsafe",
  overwrites: true,
  audit: ["node_id", "status"],
});

export const setReplicas = operation({
  name: "cluster.setReplicas",
  summary: "Change the replication factor of queues. The cluster then copies or deletes replicas while it serves.",
  input: () =>
    z.strictObject({
      /** With `all`, every node has every queue. */
      queue_replicas: z.literal([3, 5, "3", "5", "all"], { error: 'must be 3, 5 or "all"' }),
    }),
  output: () => z.strictObject({ status: z.enum(["changed", "unchanged"]), queue_replicas: QueueReplicas }),
  errors: [
    ...(["replicas_refused", "feature_level", "change_under_way", "no_leader"] as const),
    ...(["group_stopped", "outcome_unknown", "disk_full"] as const),
  ],
  access: { role: "admin", scope: "all" },
  retry: "unsafe",
  overwrites: true,
  audit: ["queue_replicas", "status"],
});
