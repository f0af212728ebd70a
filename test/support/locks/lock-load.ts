import { Prng } from "../../../src/core/kernel/prng.ts";
import type { Credentials } from "../../../src/node/server/plumbing/outgoing/credentials.ts";
import type { Hold } from "./lock-history.ts";
import { NodeChoice } from "../cluster/node-choice.ts";
import { NodeClient, type Reply } from "../cluster/node-client.ts";

export interface LoadOptions {
  readonly urls: readonly string[];
  readonly credentials?: Credentials;
  readonly clients: number;
  readonly locks: readonly string[];
  readonly seed: number;
  /** How long a client waits before it tries another node. Defaults to 20 s. */
  readonly timeoutMs?: number;
  /** How long an acquire waits for the lock. Defaults to 2 s. */
  readonly waitSeconds?: number;
  /** A client's pause after each cycle. Defaults to none. */
  readonly pauseMs?: number;
}

const CALL_TIMEOUT_MS = 20_000;
/** The TTL is far longer than any hold, so no lease expires. */
const TTL_SECONDS = 300;
const WAIT_SECONDS = 2;

/**
 * Clients that acquire a lock, write through a fence and release it, through random nodes. They retry an unknown
 * outcome (504 or a broken connection) with the same `Idempotency-Key`, and a definite refusal (503) with a new one.
 */
export class LockLoad {
  readonly holds: Hold[] = [];
  /** Replies that no client should get, such as a successful second release or a fence that rejects the holder. */
  readonly surprises: string[] = [];
  /** Requests that were retried because their outcome was unknown, each with the cause. */
  readonly unknown: string[] = [];
  /** For each of those whose connection was reset, how long it had been under way. */
  readonly resetsAfterMs: number[] = [];
  /** Requests that found no leader, each with the time, the node and its error. */
  readonly refusals: string[] = [];
  /** Requests that were retried elsewhere because the node was stopping, not ready or down. */
  turnedAway = 0;
  /** The longest wait for a definite answer, including retries. */
  longestMs = 0;
  private stopping = false;
  private readonly running: Promise<void>[] = [];
  private readonly nodes: NodeChoice<NodeClient>;

  constructor(private readonly options: LoadOptions) {
    const { token, ca } = options.credentials ?? {};
    this.nodes = new NodeChoice(options.urls.map((url) => new NodeClient(url, token, ca)));
    for (let i = 0; i < options.clients; i++) this.running.push(this.client(i));
  }

  /** Waits for every client to finish its cycle. */
  async stop(): Promise<void> {
    this.stopping = true;
    await Promise.all(this.running);
  }

  private async client(number: number): Promise<void> {
    const prng = new Prng(this.options.seed * 1_000 + number);
    for (let round = 0; !this.stopping; round++) {
      await this.cycle(prng, `c${number}-${round}`);
      if (this.options.pauseMs !== undefined) await Bun.sleep(this.options.pauseMs);
    }
  }

  /** Acquires, writes, releases and releases again. The second release must fail. */
  private async cycle(prng: Prng, name: string): Promise<void> {
    const { locks, waitSeconds = WAIT_SECONDS } = this.options;
    const lock = prng.pick(locks);
    const mode = prng.chance(0.3) ? "shared" : "exclusive";
    const invokedMs = performance.now();
    const grant = await this.settle(prng, `${name} acquires`, [200, 423], (node, options, attempt) =>
      // Use a new owner after a 503. If the refused request was wrongly granted, its lock then stays visibly held.
      node.acquire(
        lock,
        { owner: `${name}-${attempt}`, lock_type: mode, ttl: TTL_SECONDS, timeout: waitSeconds },
        options,
      ),
    );
    if (grant?.status !== 200) return;
    const { fencing_token: token, owner } = grant.body;
    const grantedMs = performance.now();
    await this.settle(prng, `${owner} writes with ${token}`, [200], (node, options) =>
      node.fence(`of-${lock}`, token, options),
    );
    this.holds.push({ lock, mode, owner, token, invokedMs, grantedMs, releasedMs: performance.now() });
    const release = (node: NodeClient, options: object) => node.release(lock, { owner, fencing_token: token }, options);
    await this.settle(prng, `${owner} releases ${token}`, [200], release);
    await this.settle(prng, `${owner} releases ${token} once more`, [403, 404, 409], release);
  }

  private turnAway(node: NodeClient): void {
    this.turnedAway++;
    this.nodes.turnAway(node);
  }

  /** Retries until the answer is definite. @returns the reply, or undefined if its status is unexpected */
  private async settle<Body>(
    prng: Prng,
    what: string,
    expected: readonly number[],
    ask: (
      node: NodeClient,
      options: { headers: Record<string, string>; timeoutMs: number },
      attempt: number,
    ) => Promise<Reply<Body>>,
  ): Promise<Reply<Body> | undefined> {
    const startMs = performance.now();
    const deadlineMs = startMs + 60_000;
    for (let key = 1; performance.now() < deadlineMs;) {
      const headers = { "Idempotency-Key": `${what} ${key}` };
      let reply: Reply<Body> | undefined;
      let why = "504";
      const node = this.nodes.pick(prng);
      const requestedAtMs = performance.now();
      try {
        reply = await ask(node, { headers, timeoutMs: this.options.timeoutMs ?? CALL_TIMEOUT_MS }, key);
      } catch (error) {
        // The node is down, or died during the request. In the second case the outcome is unknown.
        why = error instanceof Error && "code" in error ? String(error.code) : String(error);
      }
      if (reply === undefined || reply.status === 504) {
        if (why === "ECONNREFUSED") this.turnAway(node);
        else this.unknown.push(`${what}: ${why}`);
        if (why === "ECONNRESET") this.resetsAfterMs.push(performance.now() - requestedAtMs);
        // A dead node's port refuses at once, so sleep to avoid spinning.
        await Bun.sleep(5);
      } else if (reply.status === 503) {
        const { code, details } = reply.body.error;
        if (details?.["reason"] === "stopping" || code === "not_ready") this.turnAway(node);
        else this.refusals.push(`${new Date().toISOString()} ${what} at ${node.url}: ${JSON.stringify(reply.body)}`);
        key++;
      } else if (expected.includes(reply.status)) {
        this.longestMs = Math.max(this.longestMs, performance.now() - startMs);
        return reply;
      } else {
        this.surprises.push(`${what}: ${reply.status} ${JSON.stringify(reply.body)}`);
        return undefined;
      }
    }
    this.surprises.push(`${what}: no definite answer within a minute`);
    return undefined;
  }
}
