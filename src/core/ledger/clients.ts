import { type ByteReader, type ByteWriter, demand } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import type { Client, ReplicaId } from "../pbft/types.ts";
import { ClientWindow, type Remembered } from "./client-window.ts";

/** Why an ordered request did not become an entry. */
export type Refusal = "stale_timestamp" | "too_many_clients";

/** One node's use of the deduplication state. Each node has its own quota, so it cannot exhaust another node's. */
interface Quota {
  clients: number;
  /** All remembered timestamps, oldest first. */
  readonly remembered: { readonly window: ClientWindow; readonly timestamp: number }[];
  /** Index of the first element of `remembered` that is still live. */
  first: number;
}

export interface ClientBounds {
  readonly maxClientTimestamps: number;
  readonly maxNodeTimestamps: number;
  readonly maxNodeClients: number;
}

/**
 * Deduplicates requests (rule P8).
 *
 * A *window* holds a client's recently executed timestamps. A client that signs with its own key has one window, shared
 * by all nodes. A client with only a name relies on the receiving node's word, so it has one window per node: no node
 * can use up or pre-empt the timestamps that the client sends through another. Requests with the same name, timestamp
 * and operation are still deduplicated across nodes. Anonymous requests need no window, because each bundle is executed
 * only once.
 */
export class Clients {
  /** By {@link windowKey}. */
  readonly windows = new Map<string, ClientWindow>();
  private readonly quotas = new Map<ReplicaId, Quota>();

  constructor(
    /** The number of nodes that have ever been validators. */
    public nodes: number,
    private readonly bounds: ClientBounds = limits,
  ) {}

  /** @returns the earlier execution, the reason for refusal, or undefined if the request is new */
  lookUp(node: ReplicaId, client: Client, timestamp: number, leaf: Uint8Array): Remembered | Refusal | undefined {
    if (isNameless(client)) return undefined;
    const own = this.windows.get(windowKey(node, client));
    const known = own?.find(timestamp) ?? this.elsewhere(node, client, timestamp, leaf);
    if (known !== undefined) return known;
    if (own?.isStale(timestamp) === true) return "stale_timestamp";
    const isFull = own === undefined && this.quota(node).clients >= this.bounds.maxNodeClients;
    return isFull ? "too_many_clients" : undefined;
  }

  /**
   * Whether {@link lookUp} would find an earlier execution. Unlike `lookUp`, it never changes the replicated state, so
   * a replica may call it outside the execution of a batch.
   */
  has(node: ReplicaId, client: Client, timestamp: number, leaf: Uint8Array): boolean {
    const own = this.windows.get(windowKey(node, client));
    return (own?.find(timestamp) ?? this.elsewhere(node, client, timestamp, leaf)) !== undefined;
  }

  private elsewhere(node: ReplicaId, client: Client, timestamp: number, leaf: Uint8Array): Remembered | undefined {
    if (client.type === "signed") return undefined;
    for (let other = 0; other < this.nodes; other++) {
      const found = other === node ? undefined : this.windows.get(windowKey(other, client))?.find(timestamp);
      if (found !== undefined && areEqual(found.leaf, leaf)) return found;
    }
    return undefined;
  }

  /** Records an executed request, for which `lookUp` must have returned undefined. */
  remember(node: ReplicaId, client: Client, remembered: Remembered): void {
    if (isNameless(client)) return;
    const key = windowKey(node, client);
    const quota = this.quota(node);
    let window = this.windows.get(key);
    if (window === undefined) {
      window = new ClientWindow();
      this.windows.set(key, window);
      quota.clients++;
    }
    window.add(remembered, this.bounds.maxClientTimestamps);
    quota.remembered.push({ window, timestamp: remembered.timestamp });
    this.forgetOldest(quota);
  }

  private forgetOldest(quota: Quota): void {
    const { remembered } = quota;
    while (remembered.length - quota.first > this.bounds.maxNodeTimestamps) {
      const oldest = remembered[quota.first++];
      oldest?.window.forget(oldest.timestamp);
    }
    if (quota.first > this.bounds.maxNodeTimestamps) quota.first -= remembered.splice(0, quota.first).length;
  }

  write(writer: ByteWriter): void {
    const places = new Map<ClientWindow, number>();
    writer.varint(this.windows.size);
    for (const [key, window] of this.windows) {
      places.set(window, places.size);
      writer.string(key);
      window.write(writer);
    }
    writer.varint(this.quotas.size);
    for (const [node, { clients, remembered, first }] of this.quotas) {
      writer.varint(node);
      writer.varint(clients);
      writer.varint(remembered.length - first);
      for (let i = first; i < remembered.length; i++) {
        const { window, timestamp } = remembered[i] as Quota["remembered"][number];
        writer.varint(places.get(window) ?? 0);
        writer.varint(timestamp);
      }
    }
  }

  /** Restores into an empty instance. @throws {DecodeError} */
  read(reader: ByteReader): void {
    const windows: ClientWindow[] = [];
    for (let left = reader.varint(); left > 0; left--) {
      const key = reader.string();
      const window = ClientWindow.read(reader);
      this.windows.set(key, window);
      windows.push(window);
    }
    for (let left = reader.varint(); left > 0; left--) {
      const quota = this.quota(reader.varint());
      quota.clients = reader.varint();
      for (let more = reader.varint(); more > 0; more--) {
        const window = windows[reader.varint()];
        demand(window !== undefined, "timestamp refers to an unknown client");
        quota.remembered.push({ window, timestamp: reader.varint() });
      }
    }
  }

  private quota(node: ReplicaId): Quota {
    let quota = this.quotas.get(node);
    if (quota === undefined) {
      quota = { clients: 0, remembered: [], first: 0 };
      this.quotas.set(node, quota);
    }
    return quota;
  }
}

function isNameless(client: Client): boolean {
  return client.type === "vouched" && client.name === "";
}

function areEqual(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, i) => byte === other[i]);
}

/** @param node the node's index among all nodes that were ever validators */
export function windowKey(node: ReplicaId, client: Client): string {
  return client.type === "signed" ? client.publicKey.toHex() : `${node}/${client.name}`;
}
