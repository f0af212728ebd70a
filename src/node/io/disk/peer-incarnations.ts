import { formatHostPort, type HostPort, readHostPort } from "../../../api/text/addresses.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { NodeFacts, ReplicaId } from "../../../core/raft/types.ts";
import { isPositive, parseObject } from "./directory-identity.ts";
import { readFileIfThere, writeFileDurably } from "./durable-file.ts";

export const PEERS_FILE = "peers.json";

/**
 * The other replicas' incarnations, stored in `peers.json`. An incarnation is durable before that replica's vote is
 * requested or counted (rule M1), so a node that lost its disk is not mistaken for the one that voted before.
 */
export class PeerIncarnations {
  private kept: Known;

  /**
   * @param nodes the initial configuration, used to read files keyed by node id instead of replica id
   * @throws {StartError} if the file is damaged: forgetting an incarnation would let a wiped node vote
   */
  constructor(
    private readonly file: string,
    nodes: ReadonlyMap<ReplicaId, NodeFacts> = new Map(),
  ) {
    const text = readFileIfThere(file);
    const found = text === undefined ? NONE : decode(text, nodes);
    if (found === undefined) {
      throw new StartError(
        `The file ${file} is damaged: restore the data directory from a backup or replace the node.`,
      );
    }
    this.kept = found;
  }

  get hasMet(): boolean {
    return this.kept.incarnations.size > 0;
  }

  /**
   * Whether all other nodes have left, making this node's log the only copy. A repair must not discard such a log,
   * because no peer could refill it.
   */
  get isAlone(): boolean {
    return this.kept.alone;
  }

  get all(): number[] {
    return [...this.kept.incarnations.values()];
  }

  known(replica: ReplicaId): number | undefined {
    return this.kept.incarnations.get(replica);
  }

  /** The address that the replica advertised, if the log did not have it yet. */
  addressOf(replica: ReplicaId): HostPort | undefined {
    return this.kept.addresses.get(replica);
  }

  /** Durable on return. Records of removed replicas are kept: removals are rare and ids are never reused. */
  remember(replica: ReplicaId, incarnation: number): void {
    const { incarnations } = this.kept;
    if (incarnations.get(replica) === incarnation) return;
    this.write({ ...this.kept, incarnations: new Map(incarnations).set(replica, incarnation) });
  }

  /** Durable on return. */
  rememberAlone(alone: boolean): void {
    if (this.kept.alone !== alone) this.write({ ...this.kept, alone });
  }

  /** Durable on return. @param address undefined once the log has the address */
  rememberAddress(replica: ReplicaId, address: HostPort | undefined): void {
    const known = this.kept.addresses.get(replica);
    if (known?.host === address?.host && known?.port === address?.port) return;
    const addresses = new Map(this.kept.addresses);
    addresses.delete(replica);
    if (address !== undefined) addresses.set(replica, address);
    this.write({ ...this.kept, addresses });
  }

  private write(next: Known): void {
    const { incarnations, alone, addresses } = next;
    const places = [...addresses].map(([replica, address]) => [replica, formatHostPort(address)] as const);
    const value = {
      replicas: Object.fromEntries(incarnations),
      ...(alone && { alone }),
      ...(places.length > 0 && { addresses: Object.fromEntries(places) }),
    };
    writeFileDurably(this.file, `${JSON.stringify(value, undefined, 2)}\n`);
    this.kept = next;
  }
}

interface Known {
  readonly incarnations: ReadonlyMap<ReplicaId, number>;
  readonly alone: boolean;
  readonly addresses: ReadonlyMap<ReplicaId, HostPort>;
}

const NONE: Known = { incarnations: new Map(), alone: false, addresses: new Map() };

function decode(text: string, nodes: ReadonlyMap<ReplicaId, NodeFacts>): Known | undefined {
  const value = parseObject(text);
  if (value === undefined) return undefined;
  const { replicas, alone, addresses } = value;
  const isByReplica = typeof replicas === "object" && replicas !== null;
  const known = new Map<ReplicaId, number>();
  for (const [key, incarnation] of Object.entries(isByReplica ? replicas : value)) {
    const replica = isByReplica ? Number(key) : replicaOf(key, nodes);
    if (!isPositive(incarnation) || (replica !== undefined && !isPositive(replica))) return undefined;
    if (replica !== undefined) known.set(replica, incarnation);
  }
  return { incarnations: known, alone: isByReplica && alone === true, addresses: readAddresses(addresses) };
}

/** Skips malformed addresses, which are only hints. */
function readAddresses(value: unknown): Map<ReplicaId, HostPort> {
  const addresses = new Map<ReplicaId, HostPort>();
  for (const [key, text] of Object.entries(typeof value === "object" && value !== null ? value : {})) {
    const [replica, address] = [Number(key), typeof text === "string" ? readHostPort(text) : undefined];
    if (isPositive(replica) && address !== undefined) addresses.set(replica, address);
  }
  return addresses;
}

function replicaOf(nodeId: string, nodes: ReadonlyMap<ReplicaId, NodeFacts>): ReplicaId | undefined {
  for (const [replica, node] of nodes) if (node.nodeId === nodeId) return replica;
  return undefined;
}
