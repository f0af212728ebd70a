import { expect } from "bun:test";
import {
  type CacheMiss,
  CacheError,
  type CacheHit,
  type Precondition,
  type WriteOptions,
  type Written,
} from "../../../src/node/engine/cache/cache-backend.ts";
import { eventually } from "../../support/eventually.ts";
import type { TestedCache } from "./subject.ts";

/** Generous, so that a busy machine does not fail a test. */
export const TIMEOUT_MS = 20_000;

/** One test's private key on all nodes. Retries on `unreachable`, which the contract allows at any time. */
export class TestKey {
  constructor(
    readonly nodes: readonly TestedCache[],
    readonly name: string,
    readonly deadlineMs = TIMEOUT_MS,
  ) {}

  node(index: number): TestedCache {
    return this.nodes[index % this.nodes.length]!;
  }

  another(suffix: string): TestKey {
    return new TestKey(this.nodes, `${this.name}/${suffix}`, this.deadlineMs);
  }

  write(node: number, text: string, options?: WriteOptions): Promise<Written> {
    const value = { body: new TextEncoder().encode(text), contentType: "text/plain" };
    return this.reached(() => this.node(node).write(this.name, value, options));
  }

  remove(node: number, condition?: Precondition): Promise<boolean> {
    return this.reached(() => this.node(node).remove(this.name, { condition }));
  }

  invalidate(node: number): Promise<boolean> {
    return this.reached(() => this.node(node).invalidate(this.name));
  }

  async find(node: number): Promise<CacheHit | Exclude<CacheMiss, "unreachable">> {
    return eventually(
      async () => {
        const found = await this.node(node).read(this.name);
        return found !== "unreachable" && found;
      },
      { deadlineMs: this.deadlineMs, what: `${this.name} is reachable` },
    );
  }

  /** Reads the key and expects a hit. */
  async hit(node: number): Promise<CacheHit> {
    const found = await this.find(node);
    if (typeof found === "string") throw new Error(`${this.name} is ${found}`);
    return found;
  }

  /** The value as text, or the reason for the miss. */
  async text(node: number): Promise<string> {
    const found = await this.find(node);
    return typeof found === "string" ? `(${found})` : textOf(found);
  }

  /** Reads the key on every node. */
  texts(): Promise<string[]> {
    return Promise.all(this.nodes.map((_, node) => this.text(node)));
  }

  /** Expects every node to return this text immediately. */
  async isEverywhere(text: string): Promise<void> {
    expect(await this.texts()).toEqual(this.nodes.map(() => text));
  }

  private reached<Result>(change: () => Result | Promise<Result>): Promise<Result> {
    const attempt = async (): Promise<{ readonly result: Result } | undefined> => {
      try {
        return { result: await change() };
      } catch (error) {
        if (error instanceof CacheError && error.code === "unreachable") return undefined;
        throw new Refused(error);
      }
    };
    const deadlineMs = performance.now() + this.deadlineMs;
    const untilReached = async (): Promise<Result> => {
      for (;;) {
        const reached = await attempt();
        if (reached !== undefined) return reached.result;
        if (performance.now() > deadlineMs) throw new Error(`${this.name} cannot be changed`);
        await Bun.sleep(20);
      }
    };
    return untilReached().catch((error: unknown) => {
      throw error instanceof Refused ? error.cause : error;
    });
  }
}

class Refused extends Error {
  constructor(cause: unknown) {
    super("refused", { cause });
  }
}

export function textOf({ value }: CacheHit): string {
  return new TextDecoder().decode(value.body);
}

/** Expects the change to fail, and returns its error. */
export async function refusalOf(change: Promise<unknown>): Promise<CacheError> {
  const error = await change.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (error instanceof CacheError) return error;
  throw new Error("the change was not refused", { cause: error });
}
