import { CacheNode } from "../../../src/core/cache/cache-node.ts";
import type { Change as ValueChange, Outcome } from "../../../src/core/cache/line.ts";
import type { CacheBounds } from "../../../src/core/cache/lines.ts";
import type { CacheMessage, Condition } from "../../../src/core/cache/messages.ts";
import type { CacheEffect, CacheOptions } from "../../../src/core/cache/cache-context.ts";
import { changedRoster, emptyRoster, type Roster } from "../../../src/core/control/roster.ts";

const utf8 = new TextEncoder();
/** Lines are packed at once, because most lines of a real cache are packed. */
const ROOMY: CacheBounds = { maxEntries: 1_000, maxBytes: 10_000_000, maxUnpacked: 0 };

type Change = Parameters<typeof changedRoster>[1][number];

export interface Stored {
  readonly value: ValueChange["value"];
  readonly version: string;
}

/** Cache nodes on a fault-free network that delivers messages at once and in order. */
export class CacheCluster {
  readonly nodes: CacheNode[];
  nowMs = 0;
  /** The type of each message sent between nodes. */
  readonly messages: CacheMessage["type"][] = [];
  /** The id of each poll that a node has answered. */
  readonly answeredPolls: number[] = [];
  /** The backing store, if the cache has one. */
  readonly store = new Map<string, Stored>();
  private roster: Roster = emptyRoster;
  private readonly outcomes = new Map<number, Outcome>();
  private lastId = 0;

  /** A key's first character names its home node. */
  constructor(count: number, bounds: CacheBounds = ROOMY, backing: CacheOptions["backing"] = "none") {
    const place: CacheOptions["place"] = (key, nodes) => {
      const named = Number(key[0]);
      return nodes.includes(named) ? named : (nodes[0] ?? 0);
    };
    this.nodes = Array.from({ length: count }, (_, i) => new CacheNode({ self: i + 1, bounds, place, backing }));
    this.change(this.nodes.map((_, i) => ({ type: "join", node: i + 1, identity: i + 1 })));
  }

  /** @param settle how each node enters the epoch */
  change(change: Change | readonly Change[], settle = (node: CacheNode): void => void node.settle(Infinity)): void {
    this.roster = changedRoster(this.roster, [change].flat());
    for (const [i, node] of this.nodes.entries()) {
      node.begin(this.nowMs, true);
      if (this.roster.members.some((member) => member.node === i + 1)) node.enter(this.roster);
      else if (node.epoch > 0) node.leave();
    }
    for (const node of this.nodes) settle(node);
    this.pump();
  }

  write(node: number, key: string, text: string, options: Partial<ValueChange> = {}): Outcome | undefined {
    const value = { body: utf8.encode(text), contentType: "text/plain" };
    return this.ask(node, (each, id) =>
      each.change(key, { id, condition: undefined, value, ttlMs: undefined, ...options }),
    );
  }

  remove(node: number, key: string, condition?: Condition): Outcome | undefined {
    return this.ask(node, (each, id) => each.change(key, { id, condition, value: undefined, ttlMs: undefined }));
  }

  /** Returns the value as text, or the reason why there is none. */
  read(node: number, key: string): string {
    return shownOutcome(this.ask(node, (each, id) => each.read(id, key)));
  }

  /** Starts a write and reads the key before the write completes. */
  readBehindWrite(node: number, key: string, text: string): string {
    const value = { body: utf8.encode(text), contentType: "text/plain" };
    this.at(node).change(key, { id: ++this.lastId, condition: undefined, value, ttlMs: undefined });
    return this.read(node, key);
  }

  giveUp(node: number, key: string): boolean {
    const each = this.at(node);
    const wasThere = each.giveUp(key);
    this.pump();
    return wasThere;
  }

  /** Returns the key's state on each node. */
  states(key: string): string {
    return this.nodes.map((node) => node.lines.get(key)?.state ?? "I").join(" ");
  }

  at(node: number): CacheNode {
    const each = this.nodes[node - 1]!;
    each.begin(this.nowMs, true);
    return each;
  }

  private ask(node: number, work: (node: CacheNode, id: number) => void): Outcome | undefined {
    const id = ++this.lastId;
    work(this.at(node), id);
    this.pump();
    return this.outcomes.get(id);
  }

  /** Delivers all messages in flight. */
  settle(): void {
    this.pump();
  }

  /** Delivers the messages in `effects` and returns the outcomes of requests that the test gave the node directly. */
  outcomesOf(node: number, effects: readonly CacheEffect[], ids: readonly number[]): (Outcome | undefined)[] {
    for (const effect of effects) {
      if (effect.type === "send") this.at(effect.to).receive(node, effect.epoch, effect.message);
    }
    this.pump();
    return ids.map((id) => this.outcomes.get(id));
  }

  private pump(): void {
    for (let isBusy = true; isBusy;) {
      isBusy = false;
      for (const [i, node] of this.nodes.entries()) {
        for (const effect of node.takeEffects()) {
          isBusy = true;
          if (effect.type === "answer") this.outcomes.set(effect.id, effect.outcome);
          else if (effect.type === "polled") this.answeredPolls.push(effect.id);
          else if (effect.type === "send") {
            this.messages.push(effect.message.type);
            this.at(effect.to).receive(i + 1, effect.epoch, effect.message);
          } else if (effect.type === "save") {
            this.store.set(effect.key, { value: effect.change.value, version: effect.version });
            node.saved(effect.change.id, "saved");
          } else if (effect.type === "load") this.load(node, effect.id, effect.key);
        }
      }
    }
  }

  private load(node: CacheNode, id: number, key: string): void {
    const { value, version } = this.store.get(key) ?? {};
    if (value === undefined || version === undefined) node.loaded(id, { type: "nothing" });
    else node.loaded(id, { type: "value", copy: { value, version, expiresInMs: undefined }, by: "store" });
  }
}

function shownOutcome(outcome: Outcome | undefined): string {
  if (outcome?.type === "hit") return new TextDecoder().decode(outcome.copy.value.body);
  return outcome?.type === "absent" && outcome.isLost ? "lost" : (outcome?.type ?? "no answer");
}
