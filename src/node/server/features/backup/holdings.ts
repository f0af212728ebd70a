/** Queries other nodes for their *holdings*: the ledger entries and the audit log that they could add to a backup. */
import { z } from "zod";
import type { Engine } from "../../../engine/engine.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";
import { nodeLimits } from "../../../limits.ts";

const HeldLedger = z.object({
  /** The ledger's genesis id, preceded by those of the earlier ledgers that it continues, oldest first. */
  chain: z.array(z.string()).min(1),
  /** The last entry of each ledger in `chain`. */
  ends: z.array(z.int()),
  /** The ids in `chain` whose entries the node has not received. */
  missing: z.array(z.string()),
  /** The ids in `missing` whose entries no validator has. */
  lost: z.array(z.string()),
  /** Whether a restore or recovery has closed the ledger, so that it cannot grow. */
  isClosed: z.boolean(),
  /** The last batch that the node can prove. `prepared` is the last batch that it has voted to commit. */
  certified: z.int(),
  prepared: z.int(),
  /** The size and the quorum of the present set of validators, and whether this node signs in it. */
  validators: z.int(),
  quorum: z.int(),
  signs: z.boolean(),
});
const Holdings = z.object({
  hasAudit: z.boolean(),
  /** `locked`: the data directory has ledger entries, but the node runs without its keys. */
  ledger: z.union([HeldLedger, z.enum(["none", "locked"])]),
  /** The peers that may have ledger entries which the node lacks. */
  ledgerPeers: z.array(z.int()),
});
/** A message without `holdings` is a query. A message with them is the answer to the query with the same `id`. */
const Message = z.object({ id: z.string(), holdings: Holdings.optional() });

export type HeldLedger = z.infer<typeof HeldLedger>;
export type Holdings = z.infer<typeof Holdings>;

type ExchangeEngine = Pick<Engine, "send" | "wake" | "isConnected">;

const POLL_MS = 5;

export class HoldingsExchange {
  /** The answers to each open query. */
  private readonly surveys = new Map<string, Map<ReplicaId, Holdings>>();

  constructor(
    private readonly engine: ExchangeEngine,
    private readonly own: () => Holdings,
  ) {}

  /** Asks the peers what ledger and audit log they could add to a backup. Those that answer too late are left out. */
  async query(peers: readonly ReplicaId[]): Promise<Map<ReplicaId, Holdings>> {
    const { engine } = this;
    const id = crypto.randomUUID();
    const answers = new Map<ReplicaId, Holdings>();
    this.surveys.set(id, answers);
    const queried = peers.filter((peer) => this.send(peer, { id }));
    const untilMs = performance.now() + nodeLimits.backupLedgerMs;
    const isAwaited = (peer: ReplicaId): boolean => !answers.has(peer) && engine.isConnected(peer);
    while (queried.some(isAwaited) && performance.now() < untilMs) await Bun.sleep(POLL_MS);
    this.surveys.delete(id);
    return answers;
  }

  receive(peer: ReplicaId, payload: Uint8Array): void {
    const message = decode(payload);
    if (message === undefined) return;
    if (message.holdings === undefined) this.send(peer, { id: message.id, holdings: this.own() });
    else this.surveys.get(message.id)?.set(peer, message.holdings);
  }

  private send(peer: ReplicaId, message: z.infer<typeof Message>): boolean {
    const { engine } = this;
    if (!engine.isConnected(peer)) return false;
    engine.send(peer, { type: "holdings", payload: Buffer.from(JSON.stringify(message)) });
    engine.wake();
    return true;
  }
}

function decode(payload: Uint8Array): z.infer<typeof Message> | undefined {
  try {
    return Message.parse(JSON.parse(new TextDecoder().decode(payload)));
  } catch {
    return undefined;
  }
}
