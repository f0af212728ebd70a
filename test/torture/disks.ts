import { eventually } from "../support/eventually.ts";
import { call } from "../support/cluster/node-client.ts";
import type { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { SmallDisk } from "../support/cluster/small-disk.ts";

/** Enough for minutes of log, yet quick to fill. */
const FREE_MIB = 150;
/** How long to keep writing until the log needs a new segment. */
const WRITING_MS = 25_000;
const WRITERS = 8;
const NAMES = 63;
const NAME_BYTES = 400;
const BALLAST_PATH = "/queue/ballast/schedules/leap-day";
const BALLAST = { body: { cron: "0 0 29 2 *", data: "x".repeat(50_000) }, timeoutMs: 2_000 };

/** Mounts a small file system at each node's data directory, so that it can be filled and freed. */
export class Disks implements Disposable {
  private readonly byNode = new Map<string, SmallDisk>();

  /** @param cluster must not have started yet */
  constructor(private readonly cluster: ProcessCluster) {
    for (const { id, dataDirectory } of cluster.nodes) {
      this.byNode.set(id, new SmallDisk(dataDirectory, FREE_MIB));
    }
  }

  /** Fills the disks and writes until a node notices. @returns whether one did */
  async fill(ids: readonly string[]): Promise<boolean> {
    for (const id of ids) this.byNode.get(id)?.fill();
    const writing = new AbortController();
    const writers = Array.from({ length: WRITERS }, (_, i) => this.write(i, writing.signal));
    const noticed = await eventually(async () => (await Promise.all(ids.map((id) => this.isFull(id)))).includes(true), {
      deadlineMs: WRITING_MS,
      intervalMs: 200,
      what: "a full disk",
    }).catch(() => false);
    writing.abort();
    await Promise.all(writers);
    return noticed;
  }

  clear(ids: readonly string[]): void {
    for (const id of ids) {
      this.byNode.get(id)?.clear();
      this.byNode.get(id)?.leave(FREE_MIB);
    }
  }

  [Symbol.dispose](): void {
    for (const disk of this.byNode.values()) disk[Symbol.dispose]();
  }

  /**
   * Requests many long-named locks together with a sentinel lock that is always held. Each request makes a large log
   * entry but changes nothing, so it stays out of the history.
   */
  private async write(writer: number, signal: AbortSignal): Promise<void> {
    const ids = this.cluster.ids;
    const free = Array.from({ length: NAMES }, (_, i) => ({ name: `${writer}-${i}`.padEnd(NAME_BYTES, "-") }));
    const body = { owner: `writer-${writer}`, timeout: 0, locks: [...free, { name: "sentinel-owned" }] };
    for (let n = writer; !signal.aborted; n++) {
      const url = this.cluster.url(ids[n % ids.length] ?? "");
      const reply = await call("POST", `${url}/locks`, { body, timeoutMs: 2_000 }).catch(() => undefined);
      // A majority without its reserve refuses new locks long before its log is full, but still takes schedules.
      if (reply?.status === 507) await call("PUT", url + BALLAST_PATH, BALLAST).catch(() => undefined);
      if (reply?.status !== 423) await Bun.sleep(50);
    }
  }

  private async isFull(id: string): Promise<boolean> {
    const path = `${this.cluster.url(id)}/cluster?consistency=local`;
    const reply = await call<Members>("GET", path, { timeoutMs: 1_000 }).catch(() => undefined);
    if (reply?.status !== 200) return false;
    return reply.body.members.some(({ node_id, disk }) => node_id === id && (disk ?? "ok") !== "ok");
  }
}

interface Members {
  readonly members: readonly { readonly node_id: string; readonly disk: string | null }[];
}
