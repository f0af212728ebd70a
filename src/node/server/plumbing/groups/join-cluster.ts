import type { z } from "zod";
import { clusterStatus } from "../../../../api/cluster.ts";
import { addNode } from "../../../../api/members.ts";
import { parseReply } from "../../../../api/parse-reply.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { sleep, systemClock } from "../../../../library/client/clock.ts";
import { MufakatError } from "../../../../library/client/errors.ts";
import type { Input, OperationName } from "../../../../library/client/operations.ts";
import { formatHostPort, type HostPort, readHostPort } from "../../../../api/text/addresses.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { Configuration, NodeFacts, ReplicaId } from "../../../../core/raft/types.ts";
import type { Credentials } from "../outgoing/credentials.ts";
import { callNode } from "../outgoing/node-client.ts";

/** The result of joining a cluster. */
export interface Joined {
  readonly replica: ReplicaId;
  /** Lists no voters: the node learns them from the log. */
  readonly membership: Configuration;
}

export type ClusterStatus = z.output<typeof clusterStatus.output>;

const TIMEOUT_MS = 12_000;
/** The longest that a restarting node waits for a reply from the `--join` node, which may no longer exist. */
const LOOK_MS = 1_000;
const FIRST_RETRY_MS = 250;
const LAST_RETRY_MS = 5_000;
/** Errors that retrying cannot fix. */
const FINAL_CODES: ReadonlySet<string> = new Set(["wrong_cluster", "bad_request", "forbidden", "not_found"]);

/** A joining node's client for the cluster, through the client URLs of any members. */
export class ExistingCluster {
  constructor(
    private readonly urls: readonly string[],
    private readonly log: Logger,
    private readonly signal: AbortSignal | undefined,
    /** Read lazily, because a node that is already a member may no longer have the token with which it joined. */
    private readonly credentials: () => Credentials = () => ({}),
  ) {}

  /** Retries until the node answers. @throws {StartError} if the reply is not from a compatible node */
  status(): Promise<ClusterStatus> {
    return this.call("cluster.status", { consistency: "local" }, clusterStatus.output);
  }

  /** Tries once. @returns undefined if no node answers */
  statusIfReachable(): Promise<ClusterStatus | undefined> {
    return this.look({ consistency: "local" }, LOOK_MS);
  }

  /** Like {@link statusIfReachable}, but asks for all details and has a longer timeout. */
  detailsIfReachable(): Promise<ClusterStatus | undefined> {
    return this.look({ consistency: "local", detail: "all" }, LAST_RETRY_MS);
  }

  private async look(input: Input<"cluster.status">, timeoutMs: number): Promise<ClusterStatus | undefined> {
    const options = { timeoutMs, signal: this.signal };
    for (const url of this.urls) {
      const call = async () => callNode({ url, ...this.credentials() }, "cluster.status", input, options);
      const answer = await call().catch(() => undefined);
      this.signal?.throwIfAborted();
      const status = parseReply(clusterStatus.output, answer).data;
      if (status !== undefined) return status;
    }
    return undefined;
  }

  /**
   * Tries each address once like {@link look}, but throws on a permanent failure, as {@link status} does.
   *
   * @throws {StartError}
   */
  async probe(): Promise<ClusterStatus | undefined> {
    const credentials = this.credentials();
    const faults: string[] = [];
    for (const url of this.urls) {
      try {
        const target = { url, ...credentials };
        const answer = await callNode(target, "cluster.status", { consistency: "local" }, { timeoutMs: LOOK_MS });
        return checked(url, clusterStatus.output, answer);
      } catch (error) {
        this.failure(url, error, faults);
      }
    }
    return undefined;
  }

  /**
   * Retries until this node is admitted, even while an operator first has to replace an old member that has the same
   * node id.
   *
   * @throws {StartError} if the rejection is permanent
   */
  async join(node: NodeFacts, clusterId: string): Promise<Joined> {
    const input = {
      node_id: node.nodeId,
      peer_address: formatHostPort(node.peerAddress),
      incarnation: node.incarnation,
      cluster_id: clusterId,
      address: node.clientAddress && formatHostPort(node.clientAddress),
    };
    const added = await this.call("cluster.add", input, addNode.output);
    const nodes = new Map<ReplicaId, NodeFacts>();
    for (const { node_id: nodeId, replica, peer_address: address } of added.members) {
      nodes.set(replica, { nodeId, incarnation: 0, peerAddress: this.address(address), clientAddress: undefined });
    }
    const facts = { nextReplica: added.next_replica, nodes };
    return { replica: added.replica, membership: { voters: [], learners: [], facts } };
  }

  /**
   * Tries the addresses in turn, without a deadline. It logs each new cause of failure, because an operator may have to
   * fix it.
   */
  private async call<Name extends OperationName, Reply>(
    name: Name,
    input: Input<Name>,
    reply: z.ZodType<Reply>,
  ): Promise<Reply> {
    const { signal } = this;
    const credentials = this.credentials();
    const told = new Map<string, string>();
    for (let retryMs = FIRST_RETRY_MS; ; retryMs = Math.min(2 * retryMs, LAST_RETRY_MS)) {
      const faults: string[] = [];
      for (const url of this.urls) {
        try {
          const answer = await callNode({ url, ...credentials }, name, input, { timeoutMs: TIMEOUT_MS, signal });
          return checked(url, reply, answer);
        } catch (error) {
          signal?.throwIfAborted();
          const why = this.failure(url, error, faults);
          if (why !== told.get(url)) this.log.warn({ url }, `this node has not joined yet: ${why}`);
          told.set(url, why);
        }
      }
      await sleep(systemClock, retryMs, signal).catch(() => signal?.throwIfAborted());
    }
  }

  /**
   * Returns why an address failed, if waiting or trying another address may help. Otherwise it throws.
   *
   * @param faults collects the permanent failures of one round through the addresses
   * @throws {StartError}
   */
  private failure(url: string, error: unknown, faults: string[]): string {
    if (!(error instanceof MufakatError)) throw error;
    const fault = addressFault(error);
    if (fault !== undefined && faults.push(fault) === this.urls.length) throw new StartError(faults.join(" "));
    return fault ?? this.refusal(url, error);
  }

  /** @throws {StartError} */
  private refusal(url: string, { code, message, status }: MufakatError): string {
    if (status === 401) {
      throw new StartError(
        `${url} rejected the request to join: ${message} Joining needs an admin token in --token-file or MUFAKAT_TOKEN.`,
      );
    }
    if (FINAL_CODES.has(code)) {
      const remedy =
        code === "wrong_cluster" ? " The data directory was created for another cluster: empty it to join." : "";
      throw new StartError(`${url} rejected the request to join: ${message}${remedy}`);
    }
    return message;
  }

  private address(text: string): HostPort {
    const address = readHostPort(text);
    if (address !== undefined) return address;
    throw new StartError(`${this.urls.join(" or ")} returned an invalid peer address: check --join.`);
  }
}

/** The reply is stored in the data directory, so it is checked first. @throws {MufakatError} */
function checked<Reply>(url: string, schema: z.ZodType<Reply>, answer: unknown): Reply {
  const parsed = parseReply(schema, answer);
  if (parsed.success) return parsed.data;
  throw new MufakatError("bad_reply", `${url} answered 200, but is not a compatible mufakat node.`);
}

/** Describes a failure of one address that waiting cannot cure. */
function addressFault({ code, message, retryable }: MufakatError): string | undefined {
  // A load balancer's 5xx is retryable: it has no healthy backend yet.
  if (code === "bad_reply" && !retryable) return `${message.replace(/\.$/, "")}: check --join.`;
  // Only a failed TLS handshake is a connection error that waiting cannot cure.
  return code === "no_connection" && !retryable ? `${message} Check --join and --tls.` : undefined;
}
