import { Prng } from "../../../src/core/kernel/prng.ts";
import { utf8Length, writeUtf8 } from "../../../src/core/kernel/utf8.ts";
import { type BatchExecution, Ledger } from "../../../src/core/ledger/ledger.ts";
import { type SignatureCheck, RequiredSignatures } from "../../../src/core/pbft/required-signatures.ts";
import { decodeMessage, writeMessage } from "../../../src/core/pbft/codec.ts";
import { settledBefore } from "../../../src/core/pbft/journal.ts";
import type { Bounds, Timing } from "../../../src/core/pbft/options.ts";
import { type Effects, NO_EFFECTS, type SettledBatch } from "../../../src/core/pbft/outbox.ts";
import type { LedgerRecord } from "../../../src/core/pbft/records.ts";
import { Replica } from "../../../src/core/pbft/replica.ts";
import type { ExecutedCertificate, Message, ReplicaId, PbftRequest } from "../../../src/core/pbft/types.ts";
import { Validators } from "../../../src/core/pbft/validators.ts";
import { ByteWriter } from "../../../src/core/kernel/bytes.ts";
import { SimKeys, simSha256 } from "../../../src/sim/ledger/sim-keys.ts";
import { simProgram } from "../../../src/sim/ledger/sim-program.ts";
import { initialValidators } from "./initial-validators.ts";

export const testRealm = { clusterId: simSha256(new Uint8Array(1)).toHex(), validatorSet: 1 };
const TICK_MS = 10;

export const testBounds: Bounds = {
  checkpointEvery: 4,
  maxBatchesAhead: 16,
  maxBatchesInFlight: 4,
  maxBatchBytes: 10_000,
  maxPendingBundles: 4,
};

export interface PbftMessage {
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  readonly message: Message;
}

export interface PbftNode {
  replica: Replica;
  readonly executions: BatchExecution[];
  readonly certified: ExecutedCertificate[];
  records: LedgerRecord[];
  readonly settled: SettledBatch[];
  isUp: boolean;
}

/** Creates and verifies the replicas' signatures. */
export interface PbftKeys {
  signerOf(replica: ReplicaId): (bytes: Uint8Array) => Uint8Array;
  holds(claim: SignatureCheck): boolean;
}

/** Replicas in one process. Each message arrives at once, unless `passes` rejects it. */
export class PbftCluster {
  readonly nodes: PbftNode[] = [];
  readonly claims: RequiredSignatures;
  nowMs = 1_000;
  /** How far all wall clocks are ahead of `nowMs`. */
  wallAheadMs = 0;
  passes: (message: PbftMessage) => boolean = () => true;
  /** Every message sent, including dropped ones. */
  readonly sent: PbftMessage[] = [];
  private queue: PbftMessage[] = [];
  private lastTimestamp = 0;
  private readonly timing: Timing = { requestTimeoutMs: 1_000, toleratedWaitMs: 125, statusIntervalMs: 100 };

  constructor(
    readonly count: number,
    private readonly bounds: Partial<Bounds> = {},
    readonly keys: PbftKeys = new SimKeys(new Prng(1)),
  ) {
    this.claims = new RequiredSignatures(testRealm, new Validators(count), simSha256);
    for (let self = 0; self < count; self++) {
      const executions: BatchExecution[] = [];
      const settled: SettledBatch[] = [];
      const replica = this.make(self, [], settled, executions, false);
      this.nodes.push({ replica, executions, certified: [], records: [], settled, isUp: true });
    }
  }

  private make(
    self: ReplicaId,
    records: readonly LedgerRecord[],
    settled: readonly SettledBatch[],
    executions: BatchExecution[],
    observes: boolean,
  ): Replica {
    const onExecuted = (execution: BatchExecution): void => void (executions[execution.batch - 1] = execution);
    const application = new Ledger({
      sha256: simSha256,
      initialValidators: initialValidators(this.count),
      program: simProgram(),
      onExecuted,
    });
    for (const { body } of settled.slice(0, settledBefore(records))) application.execute(body);
    const options = {
      self,
      replicas: this.count,
      realm: testRealm,
      sha256: simSha256,
      sign: this.keys.signerOf(self),
      application,
      bounds: { ...testBounds, ...this.bounds },
      timing: this.timing,
      observes,
      history: { read: (batch: number) => settled[batch - 1] },
    };
    return new Replica(options, records, this.nowMs, this.nowMs + this.wallAheadMs);
  }

  node(replica: ReplicaId): PbftNode {
    return this.nodes[replica]!;
  }

  /** Restarts the replica from its durable state. */
  restart(self: ReplicaId, { observes = false, records = this.node(self).records } = {}): void {
    const node = this.node(self);
    node.replica = this.make(self, records, node.settled, node.executions, observes);
    node.isUp = true;
  }

  submit(node: ReplicaId, ...texts: readonly string[]): number | undefined {
    return this.node(node).replica.submit(texts.map((text) => requestOf(text, ++this.lastTimestamp)));
  }

  /** Advances time and delivers every message that `passes` accepts. */
  pass(ms = 100): void {
    this.settle();
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs;) {
      this.nowMs += TICK_MS;
      for (const { isUp, replica } of this.nodes) if (isUp) replica.tick(this.nowMs, this.nowMs + this.wallAheadMs);
      this.settle();
    }
  }

  settle(): void {
    for (let round = 0; round < 10_000; round++) {
      const turns = this.nodes.map((node, self) => (node.isUp ? this.turn(self, node) : NO_EFFECTS));
      const arriving = this.queue;
      this.queue = [];
      if (arriving.length === 0 && turns.every((effects) => effects === NO_EFFECTS)) return;
      for (const each of arriving) this.deliver(each);
    }
    throw new Error("the cluster does not become idle");
  }

  turn(self: ReplicaId, node: PbftNode): Effects {
    const effects = node.replica.takeEffects();
    for (const each of effects.settled) node.settled[each.batch - 1] = each;
    node.records.push(...effects.records);
    node.certified.push(...effects.certified);
    for (const { to, message } of effects.messages) {
      for (let peer = 0; peer < this.count; peer++) {
        if (peer !== self && (to === "all" || to === peer)) this.send({ from: self, to: peer, message });
      }
    }
    node.replica.persisted(effects);
    return effects;
  }

  /** Sends as any replica, so tests can inject messages that no honest replica would send. */
  send(message: PbftMessage): void {
    this.sent.push(message);
    if (this.passes(message)) this.queue.push(message);
  }

  /** Encodes, decodes, verifies and delivers a message. @returns false if it is rejected */
  deliver({ from, to, message }: PbftMessage): boolean {
    const writer = new ByteWriter();
    writeMessage(writer, message);
    const read = decodeMessage(writer.written(), simSha256);
    const { isUp, replica } = this.node(to);
    if (read !== undefined && isUp && replica.skipsVerification(from, read)) return true;
    if (read === undefined || !this.claims.of(read).every((claim) => this.keys.holds(claim))) return false;
    if (!isUp) return true;
    replica.step(from, read);
    for (const returned of replica.takeReturned()) this.deliver({ ...returned, to });
    return true;
  }

  /** Returns the operations that the replica executed, in order. */
  executed(replica: ReplicaId): string[] {
    return this.node(replica).executions.flatMap(({ results, body }) => {
      return results.map(({ bundle, request }) => textOf(body.bundles[bundle]!.requests[request]!));
    });
  }
}

export function requestOf(text: string, timestamp: number, name = "client"): PbftRequest {
  const operation = new Uint8Array(utf8Length(text));
  writeUtf8(operation, 0, text);
  return { client: { type: "vouched", name }, timestamp, operation };
}

function textOf({ operation }: PbftRequest): string {
  return new TextDecoder().decode(operation);
}
