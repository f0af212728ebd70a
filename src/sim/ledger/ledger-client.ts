import type { Prng } from "../../core/kernel/prng.ts";
import { encodeUtf8 } from "../../core/kernel/utf8.ts";
import { requestBytes } from "../../core/pbft/statement.ts";
import type { Client, PbftRequest } from "../../core/pbft/types.ts";
import { check } from "../checks/violation.ts";
import type { LedgerNode } from "./ledger-node.ts";
import type { LedgerWorld } from "./ledger-world.ts";

/** Mean timeout before a client retries on a random node. */
const TIMEOUT_MS = 2_000;

/** The delay before a request that a non-signing node has refused is sent again, to a random node. */
const FORWARD_MS = 100;

/** More requests than any client has in flight. */
const MANY_TIMESTAMPS = 1_000;

/** Sends concurrent requests and retries each until it is answered. */
export class LedgerClient {
  readonly open = new Set<PbftRequest>();
  answered = 0;
  private timestamp = 0;
  private stopped = false;
  private readonly key: Uint8Array | undefined;

  constructor(
    private readonly world: LedgerWorld,
    private readonly nodes: readonly LedgerNode[],
    private readonly random: Prng,
    private readonly name: string,
    private readonly atOnce: number,
  ) {
    this.key = random.chance(0.4) ? world.keys.newClientKey() : undefined;
    this.think();
  }

  stop(): void {
    this.stopped = true;
  }

  /** Sends one extra request, even after `stop`. */
  demand(): void {
    this.sendRequest(this.next());
  }

  private think(): void {
    if (this.stopped) return;
    this.world.scheduler.after(this.world.profile.base.thinkMs * 2 * this.random.next(), 0, () => {
      if (this.open.size < this.atOnce) this.sendRequest(this.next());
      this.think();
    });
  }

  private next(): PbftRequest {
    const timestamp = (this.timestamp += 1 + this.random.int(2));
    const operation = encodeUtf8(`${this.name}/${timestamp}`);
    const request = { client: this.clientFor(timestamp, operation), timestamp, operation };
    this.world.checks.asks(request);
    this.open.add(request);
    return request;
  }

  private clientFor(timestamp: number, operation: Uint8Array): Client {
    const { key: publicKey } = this;
    if (publicKey === undefined) return { type: "vouched", name: this.name };
    const sign = this.world.keys.signerOf(publicKey);
    return {
      type: "signed",
      publicKey,
      signature: sign(requestBytes(this.world.genesis.clusterId, timestamp, operation)),
    };
  }

  private sendRequest(request: PbftRequest): void {
    this.offer(request);
    this.world.scheduler.after(TIMEOUT_MS * (0.5 + this.random.next()), 0, () => {
      if (this.open.has(request)) this.sendRequest(request);
    });
  }

  private offer(request: PbftRequest): void {
    const node = this.random.pick(this.nodes);
    node.submit(request, {
      answer: (end, batch) => {
        if (end.type === "refused" && end.reason === "not_signing") {
          this.world.scheduler.after(FORWARD_MS, 0, () => this.open.has(request) && this.offer(request));
          return;
        }
        // A real client verifies the certificate. The simulated client ignores answers from Byzantine nodes instead.
        if (!node.isHonest || !this.open.delete(request)) return;
        this.answered++;
        this.judge(request, end, batch);
      },
    });
  }

  private judge(
    request: PbftRequest,
    end: Parameters<Parameters<LedgerNode["submit"]>[1]["answer"]>[0],
    batch: number,
  ): void {
    if (end.type === "refused") {
      const isLate = this.world.profile.clientBounds.maxClientTimestamps < MANY_TIMESTAMPS;
      check(
        isLate,
        "P8 a reordered request is still executed",
        () => `${this.name} at ${request.timestamp}: ${end.reason}`,
      );
      return;
    }
    const { history } = this.world.checks;
    const known =
      end.type === "executed"
        ? history[batch - 1]
        : history.find(({ firstSequence, entries }) => {
            return firstSequence <= end.sequence && end.sequence < firstSequence + entries;
          });
    const entry = known?.results[end.sequence - known.firstSequence];
    const executed = entry === undefined ? undefined : known?.body.bundles[entry.bundle]?.requests[entry.request];
    const isRight = executed?.operation.toHex() === request.operation.toHex();
    check(isRight, "answers match the ledger", () => `${this.name} at ${request.timestamp}`);
  }
}
