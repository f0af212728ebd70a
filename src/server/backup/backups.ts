import { ApiError } from "../../api/errors.ts";
import { messageOf } from "../../client/errors.ts";
import type { SnapshotFailure, SnapshotMade } from "../../engine/snapshots/snapshot-maker.ts";
import { ByteWriter } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import type { GroupId, Snapshot } from "../../raft/types.ts";
import { BACKUP_FORMAT, type BackupPart, BackupWriter } from "../../wal/backup-format.ts";
import { BackupReader } from "../../wal/backup-reader.ts";
import type { SnapshotStore } from "../../wal/snapshot-store.ts";
import { apiErrorOf, type ControlGroup, GroupError } from "../cluster/control-group.ts";
import type { Credentials } from "../outgoing/credentials.ts";
import { type DialMember, dialPlainly, httpDownload, httpRequest, RefusedDownload } from "../outgoing/http-request.ts";
import { askMember, type Member, MemberError } from "../cluster/member-requests.ts";
import type { Logger } from "../running-node.ts";
import { version } from "../version.ts";
import type { PartSources } from "./backup-parts.ts";

/** One group's contribution to a backup. */
export interface BackupSource {
  readonly group: GroupId;
  /** Whether this node is a current replica of the group. */
  isHere(): boolean;
  /** The client URL of a node that replicates the group, if one is known. */
  remoteUrl(): string | undefined;
  /** Resolves when the local state covers all earlier acknowledged changes (rule R4). @throws {GroupError} */
  readBarrier(): Promise<unknown>;
  /** Takes a snapshot of the applied state. */
  take(done: SnapshotMade): void;
}

/** A group's state: a local snapshot, pinned until released, or the node to fetch it from. */
type Held =
  | { readonly group: GroupId; readonly snapshot: Snapshot; readonly release: () => void }
  | { readonly group: GroupId; readonly peer: Peer; readonly release: () => void };

type PartName = "ledger" | "audit";

/** Parts that this node reads itself, or the node to fetch them from. */
type HeldParts = Iterable<BackupPart> | { readonly name: PartName; readonly peer: Peer };

/** A member that has answered at this URL with these credentials. */
interface Peer extends Member, Credentials {}

/** How long a node may take to show that it can be reached. */
const PROBE_MS = 5_000;
/** The idle timeout for fetching a group. The other node has to take a snapshot first. */
const SILENCE_MS = 120_000;
const PIECE_BYTES = 64 * 1024;

export interface BackupsOptions {
  readonly log: Pick<Logger, "warn">;
  readonly dial?: DialMember;
  readonly group: ControlGroup;
  /** All groups, by number. */
  readonly sources: readonly BackupSource[];
  readonly store: Pick<SnapshotStore, "pin" | "read">;
  readonly cluster: () => { readonly clusterName: string; readonly clusterId: string };
  readonly wallMs: () => number;
  /** Without them, backups have the first format. */
  readonly parts?: PartSources;
}

/**
 * Streams cluster backups, one at a time. A backup holds an ordinary snapshot of each group that covers all changes
 * acknowledged before the request. It is consistent per group, not across groups (rule M2). Groups that this node does
 * not replicate are fetched from other nodes. The ledger and the audit logs of all reachable nodes follow.
 */
export class Backups {
  private inProgress = false;
  /** The latest snapshot request per group, for running them one at a time. */
  private readonly asked = new Map<GroupId, Promise<unknown>>();

  constructor(private readonly options: BackupsOptions) {}

  /**
   * @param signal aborts when the client disconnects
   * @param only a single local group or part, requested for another node's backup; allowed while a full backup is in progress
   * @param token the client's token, with which the other nodes are asked
   * @param readsParts whether the client can read the format with parts
   * @returns a stream that is produced as fast as it is read
   * @throws {ApiError} if no backup can be made now
   */
  async open(
    signal: AbortSignal,
    only?: GroupId | PartName,
    token?: string,
    readsParts = true,
  ): Promise<ReadableStream<Uint8Array>> {
    const isWhole = only === undefined;
    if (isWhole && this.inProgress) throw new ApiError("backup_under_way");
    if (isWhole) this.inProgress = true;
    const held: Held[] = [];
    const end = (): void => {
      for (const { release } of held) release();
      if (isWhole) this.inProgress = false;
    };
    try {
      const askedAtMs = this.options.wallMs();
      const sources = this.options.sources.filter(({ group }) => isWhole || group === only);
      if (typeof only === "number" && sources[0]?.isHere() !== true) throw elsewhere(only);
      for (const source of sources) {
        held.push(await this.hold(source, token));
        if (signal.aborted) throw new GroupError("aborted");
      }
      const parts = readsParts && typeof only !== "number" ? await this.holdParts(only, token) : undefined;
      if (signal.aborted) throw new GroupError("aborted");
      return streamOf(this.pieces(held, parts, askedAtMs), signal, end);
    } catch (error) {
      end();
      throw error instanceof MemberError ? this.failed(error) : apiErrorOf(error, this.options.group);
    }
  }

  /** Logs a failure, because the client learns no cause once the stream has begun. */
  private failed(error: unknown): ApiError {
    const why = messageOf(error);
    this.options.log.warn({}, `a backup failed: ${why}`);
    const isPeer = error instanceof MemberError;
    const message = `The backup failed${isPeer ? ", because it needs a shard from another node" : ""}: ${why}`;
    return new ApiError("backup_failed", { message, details: { reason: isPeer ? "peer" : "unreadable" } });
  }

  /**
   * Checks a node before the reply begins, while an error can still reach the client. The download starts only when its
   * turn comes, because the node would close it if it waited for too long.
   */
  private reach(plainUrl: string, token: string | undefined): Promise<Peer> {
    const { dial = dialPlainly, group } = this.options;
    const nodeId = group.status().members.find(({ address }) => `http://${address}` === plainUrl)?.nodeId ?? "the node";
    return askMember(dial, { nodeId, url: plainUrl }, async (url, ca) => {
      const answer = await httpRequest("GET", `${url}/healthz`, { timeoutMs: PROBE_MS, token, ca });
      if (answer.status !== 200) throw new RefusedDownload(answer);
      return { nodeId, url, token, ca };
    });
  }

  private async hold(source: BackupSource, token: string | undefined): Promise<Held> {
    const { group } = source;
    if (!source.isHere()) {
      const remoteUrl = source.remoteUrl();
      if (remoteUrl === undefined) throw elsewhere(group);
      return { group, peer: await this.reach(remoteUrl, token), release: () => {} };
    }
    try {
      await source.readBarrier();
    } catch (error) {
      if (source.isHere()) throw error;
      // The shard has moved away meanwhile.
      return this.hold(source, token);
    }
    const before = this.asked.get(group) ?? Promise.resolve();
    const pending = before.then(() => takeSnapshot(source));
    this.asked.set(
      group,
      pending.catch(() => {}),
    );
    const snapshot = await pending;
    return { group, snapshot, release: this.options.store.pin(group, snapshot) };
  }

  /**
   * The ledger comes first, so that every line that it anchors is in the audit logs.
   *
   * @returns undefined if the backup has the first format
   */
  private async holdParts(only: PartName | undefined, token: string | undefined): Promise<HeldParts[] | undefined> {
    const { parts, group } = this.options;
    if (only === "ledger") return [(await parts?.ledger?.()) ?? []];
    if (only === "audit") return [parts?.audit?.() ?? []];
    if (parts?.areKnown() !== true) return undefined;
    const { members, nodeId } = group.status();
    const others = members.filter((member) => member.nodeId !== nodeId);
    const from = async (name: PartName, { address }: (typeof others)[number]): Promise<HeldParts> => {
      return { name, peer: await this.reach(`http://${address}`, token) };
    };
    const validators = others.filter(({ replica, connected }) => connected && parts.validators.has(replica));
    const validator = validators.find(({ replica }) => parts.validators.get(replica)) ?? validators[0];
    const away = others.find(({ replica, connected }) => !connected && parts.pastValidators.has(replica));
    if (parts.ledger === undefined && validator === undefined && away !== undefined) throw withoutLedger(away.nodeId);
    const ledger = (await parts.ledger?.()) ?? (validator === undefined ? [] : await from("ledger", validator));
    if (parts.audit === undefined) return [ledger];
    const logs = others.map(async (member) => {
      if (!member.connected) return this.withoutAudit(`${member.nodeId} is not connected.`);
      return from("audit", member).catch((error: unknown) => this.withoutAudit(messageOf(error)));
    });
    return [ledger, parts.audit(), ...(await Promise.all(logs))];
  }

  /** A node that is down must not prevent a backup. */
  private withoutAudit(why: string): BackupPart[] {
    this.options.log.warn({}, `a backup lacks an audit log: ${why}`);
    return [];
  }

  private async *partPieces(held: HeldParts, writer: BackupWriter): AsyncGenerator<Uint8Array, void> {
    if (!("peer" in held)) return yield* joined(held, writer);
    try {
      yield* fetchFrom(held.peer, `part=${held.name}`, writer);
    } catch (error) {
      const isRefused = error instanceof MemberError && error.cause instanceof RefusedDownload;
      if (held.name !== "audit" || !isRefused) throw error;
      this.withoutAudit(error.message);
    }
  }

  private async *pieces(
    groups: readonly Held[],
    parts: readonly HeldParts[] | undefined,
    wallMs: number,
  ): AsyncGenerator<Uint8Array, void> {
    const { clusterName, clusterId } = this.options.cluster();
    const writer = new BackupWriter();
    yield writer.head({
      clusterName,
      clusterId,
      version,
      wallMs,
      groups: groups.length,
      ...(parts && { format: BACKUP_FORMAT }),
    });
    try {
      for (const held of groups) {
        if ("peer" in held) {
          yield* fetchFrom(held.peer, `group=${held.group}`, writer);
          continue;
        }
        yield writer.group(held.group, held.snapshot);
        for (const bytes of this.content(held.group, held.snapshot)) yield writer.content(bytes);
      }
      for (const held of parts ?? []) yield* this.partPieces(held, writer);
    } catch (error) {
      throw this.failed(error);
    }
    yield writer.end();
  }

  private *content(group: GroupId, snapshot: Snapshot): Generator<Uint8Array, void> {
    for (let at = 0; at < snapshot.totalBytes; at += limits.maxSnapshotChunkBytes) {
      const length = Math.min(limits.maxSnapshotChunkBytes, snapshot.totalBytes - at);
      const bytes = this.options.store.read(group, snapshot, at, length);
      if (bytes?.length !== length) throw new Error("a snapshot read for a backup is truncated");
      yield bytes;
    }
  }
}

/** Joins small parts, because each piece of the stream costs a turn of the event loop. */
function* joined(parts: Iterable<BackupPart>, writer: BackupWriter): Generator<Uint8Array, void> {
  const piece = new ByteWriter();
  for (const part of parts) {
    piece.raw(writer.part(part));
    if (piece.length < PIECE_BYTES) continue;
    yield piece.copy();
    piece.reset();
  }
  if (piece.length > 0) yield piece.copy();
}

function takeSnapshot(source: BackupSource): Promise<Snapshot> {
  const { promise, resolve, reject } = Promise.withResolvers<Snapshot>();
  source.take((failure, snapshot) => {
    if (snapshot !== undefined) resolve(snapshot);
    else reject(refusal(failure));
  });
  return promise;
}

/** Fails the whole backup, because one that lacks a group would look complete. */
function elsewhere(group: GroupId): ApiError {
  const message = `This node has no replica of group ${group} and does not know its leader: retry later.`;
  return new ApiError("backup_failed", { message, details: { reason: "elsewhere", group } });
}

/** Otherwise a night without validators would count as a success, and replace a backup that has the ledger. */
function withoutLedger(nodeId: string): ApiError {
  const message = `This node has no ledger and reaches no validator: start ${nodeId}, or remove it from the cluster.`;
  return new ApiError("backup_failed", { message, details: { reason: "peer" } });
}

function refusal(failure: SnapshotFailure | undefined): ApiError {
  if (failure?.reason === "noRoom") {
    const message = "This node has no disk space for a snapshot: free some space, or try another node.";
    return new ApiError("disk_full", { message });
  }
  const why = failure?.reason ?? "died";
  const message = `This node could not take a snapshot (${why}): check its log, and try another node.`;
  return new ApiError("backup_failed", { message, details: { reason: why } });
}

/**
 * Produces one chunk per event loop turn, on demand, so a fast client cannot stall the loop nor a slow one fill memory.
 */
function streamOf(
  pieces: AsyncGenerator<Uint8Array, void>,
  signal: AbortSignal,
  ended: () => void,
): ReadableStream<Uint8Array> {
  let isOpen = true;
  const end = (): void => {
    if (isOpen) ended();
    isOpen = false;
    // Cancels any download from another node.
    void pieces.return();
  };
  return new ReadableStream<Uint8Array>(
    {
      start(controller) {
        const abandon = (): void => {
          if (isOpen) controller.error(new ApiError("cancelled"));
          end();
        };
        signal.addEventListener("abort", abandon, { once: true });
      },
      async pull(controller) {
        await turn();
        if (!isOpen) return;
        try {
          const next = await pieces.next();
          if (!isOpen) return;
          if (next.done !== true) {
            controller.enqueue(next.value);
            return;
          }
          end();
          controller.close();
        } catch (error) {
          end();
          controller.error(error);
        }
      },
      cancel: end,
    },
    { highWaterMark: 0 },
  );
}

function turn(): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  setImmediate(resolve);
  return promise;
}

/**
 * Fetches a backup of one group or part from another node, verifies it while streaming, and re-encodes it as part of this
 * node's backup. It reads no faster than its consumer.
 *
 * @throws {MemberError} if the download fails or is incomplete
 */
async function* fetchFrom(peer: Peer, query: string, writer: BackupWriter): AsyncGenerator<Uint8Array, void> {
  const { url, token, ca } = peer;
  let pieces: Uint8Array[] = [];
  const reader = new BackupReader({
    group: (found, snapshot) => pieces.push(writer.group(found, snapshot)),
    content: (bytes) => pieces.push(writer.content(bytes.slice())),
    part: (part) => pieces.push(writer.part(part)),
  });
  try {
    for await (const bytes of httpDownload(`${url}/cluster/backup?${query}`, { token, ca }, SILENCE_MS)) {
      reader.take(bytes);
      yield* pieces;
      pieces = [];
    }
    reader.finish();
  } catch (error) {
    throw new MemberError(peer, error);
  }
}
