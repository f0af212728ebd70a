import { ApiError } from "../../../../api/errors.ts";
import { ByteWriter } from "../../../../core/kernel/bytes.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import type { GroupId, ReplicaId, Snapshot } from "../../../../core/raft/types.ts";
import { BACKUP_FORMAT, type BackupPart, BackupWriter, PARTIAL } from "../../../../core/wal/backup-format.ts";
import { apiErrorOf, GroupError } from "../../plumbing/groups/control-group.ts";
import { MemberError } from "../../plumbing/groups/member-requests.ts";
import { type DialMember, dialPlainly } from "../../plumbing/outgoing/http-request.ts";
import { version } from "../../plumbing/base/version.ts";
import type { PartSources } from "./part-sources.ts";
import { type HeldGroupsDependencies, type HeldGroup, HeldGroups } from "./held-groups.ts";
import { type HeldParts, holdParts, type PartName } from "./held-parts.ts";
import { fetchFrom, type Peer, probe, type Reach } from "./peer-downloads.ts";

const PIECE_BYTES = 64 * 1024;

export interface BackupsDependencies extends HeldGroupsDependencies {
  readonly log: Pick<Logger, "warn">;
  readonly dial?: DialMember;
  readonly cluster: () => { readonly clusterName: string; readonly clusterId: string };
  readonly wallMs: () => number;
  /** The sources of the ledger and the audit logs. */
  readonly parts: PartSources;
}

export interface GroupRequest {
  readonly group: GroupId;
  /** The id of the consistent snapshot that the other node's backup is based on. */
  readonly snapshotId: number;
}

export interface BackupRequest {
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal;
  /**
   * Requests only one local Raft group, ledger or audit log, which another node needs for its backup. Such a request is
   * served even while this node makes a whole backup.
   */
  readonly only?: GroupRequest | PartName | undefined;
  /** The client's bearer token, which is passed on in the requests to other nodes. */
  readonly token?: string | undefined;
}

export interface OpenBackup {
  /** The backup's bytes, which are produced only as fast as the client reads them. */
  readonly stream: ReadableStream<Uint8Array>;
  /** The nodes whose audit logs the backup lacks. */
  readonly unaudited: readonly string[];
}

/** What a backup will consist of. */
interface Contents extends Partial<HeldParts> {
  readonly groups: readonly HeldGroup[];
}

/**
 * Streams cluster backups, one at a time. A backup holds an ordinary snapshot of each Raft group, and all of them show
 * the same moment (rule M3). They are followed by the *parts*: the ledger (rule M4) and the audit logs of all reachable
 * nodes.
 *
 * A backup is made in two phases. First `open` *holds* the contents: it pins each local snapshot, and finds a reachable
 * node for everything that this node lacks (`held-groups.ts`, `held-parts.ts`). An error in this phase still reaches
 * the client. Then the contents are streamed, and those of other nodes are downloaded on the way.
 */
export class Backups {
  private inProgress = false;

  constructor(private readonly deps: BackupsDependencies) {}

  /** @throws {ApiError} if no backup can be made now */
  async open(request: BackupRequest): Promise<OpenBackup> {
    const { deps } = this;
    const isWhole = request.only === undefined;
    if (isWhole && this.inProgress) throw new ApiError("backup_under_way");
    if (isWhole) this.inProgress = true;
    const lifetime = new AbortController();
    const end = (): void => {
      if (isWhole && !lifetime.signal.aborted) this.inProgress = false;
      lifetime.abort(new GroupError("aborted"));
    };
    if (request.signal.aborted) end();
    request.signal.addEventListener("abort", end);
    try {
      const wallMs = deps.wallMs();
      const reach: Reach = (replica) => this.reach(replica, request.token);
      const groups = new HeldGroups(deps, reach, lifetime.signal);
      const contents = await this.hold(request, groups, reach);
      lifetime.signal.throwIfAborted();
      const { unaudited = [] } = contents;
      for (const { why } of unaudited) deps.log.warn({}, `a backup lacks an audit log: ${why}`);
      const stream = streamOf(this.pieces(contents, wallMs, isWhole), request.signal, end);
      return { stream, unaudited: unaudited.map(({ nodeId }) => nodeId) };
    } catch (error) {
      end();
      throw error instanceof MemberError ? this.failed(error) : apiErrorOf(error, deps.group);
    }
  }

  private async hold(request: BackupRequest, groups: HeldGroups, reach: Reach): Promise<Contents> {
    const { parts, group } = this.deps;
    const { only } = request;
    if (typeof only === "object") return { groups: [await groups.snapshot(only.group, only.snapshotId)] };
    if (only === "audit") return { groups: [], parts: [parts.audit?.() ?? []] };
    if (only === "ledger") {
      if (parts.ledger !== undefined) return { groups: [], parts: [await parts.ledger()] };
      throw new ApiError("backup_failed", { message: "This node runs no ledger.", details: { reason: "ledger" } });
    }
    const snapshots = await groups.fix();
    // Building the snapshots can take long. Choose the ledger's last batch before waiting for them, so that the ledger
    // is close in time to the state of the groups.
    const held = await holdParts(parts, group, reach);
    return { groups: await snapshots(), ...held };
  }

  /** Logs a failure, because the client learns no cause once the stream has begun. */
  private failed(error: unknown): ApiError {
    const why = messageOf(error);
    this.deps.log.warn({}, `a backup failed: ${why}`);
    const isPeer = error instanceof MemberError;
    const message = `The backup failed${isPeer ? ", because it needs data from another node" : ""}: ${why}`;
    return new ApiError("backup_failed", { message, details: { reason: isPeer ? "peer" : "unreadable" } });
  }

  private reach(replica: ReplicaId, token: string | undefined): Promise<Peer> {
    const { dial = dialPlainly, group } = this.deps;
    const { nodeId = "the node", address } = group.status().members.find((each) => each.replica === replica) ?? {};
    if (address !== undefined) return probe(dial, { nodeId, url: `http://${address}` }, token);
    return Promise.reject(new MemberError({ nodeId, url: "an unknown address" }, "it has not announced its port"));
  }

  private async *pieces(
    { groups, parts }: Contents,
    wallMs: number,
    isWhole: boolean,
  ): AsyncGenerator<Uint8Array, void> {
    const { clusterName, clusterId } = this.deps.cluster();
    const writer = new BackupWriter();
    yield writer.head({
      format: BACKUP_FORMAT,
      clusterName,
      clusterId,
      version: isWhole ? version : version + PARTIAL,
      wallMs,
      groups: groups.length,
    });
    try {
      for (const held of groups) {
        if ("peer" in held) {
          yield* fetchFrom(held.peer, held.query, writer);
          continue;
        }
        yield writer.group(held.group, held.snapshot);
        for (const bytes of this.content(held.group, held.snapshot)) yield writer.content(bytes);
      }
      for (const held of parts ?? []) {
        yield* "peer" in held ? fetchFrom(held.peer, `part=${held.name}`, writer) : joined(held, writer);
      }
    } catch (error) {
      throw this.failed(error);
    }
    yield writer.end();
  }

  private *content(group: GroupId, snapshot: Snapshot): Generator<Uint8Array, void> {
    for (let at = 0; at < snapshot.totalBytes; at += limits.maxSnapshotChunkBytes) {
      const length = Math.min(limits.maxSnapshotChunkBytes, snapshot.totalBytes - at);
      const bytes = this.deps.store.read(group, snapshot, at, length);
      if (bytes?.length !== length) throw new Error("a snapshot read for a backup is truncated");
      yield bytes;
    }
  }
}

/** Joins small records into larger chunks, because each chunk of the stream costs a turn of the event loop. */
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
        await new Promise((resolve) => setImmediate(resolve));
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
