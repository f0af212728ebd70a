import type { Digest } from "../../core/kernel/digest.ts";
import type { BatchExecution } from "../../core/ledger/ledger.ts";
import type { Term } from "../../core/ledger/term.ts";
import { changeIn, changeResult, type InitialValidators, type Members } from "../../core/ledger/validator-sets.ts";
import type { Effects } from "../../core/pbft/outbox.ts";
import type { LedgerRecord } from "../../core/pbft/records.ts";
import type { Message, PreparedCertificate, ReplicaId, PbftRequest, Signature } from "../../core/pbft/types.ts";
import { check } from "../checks/violation.ts";
import type { LedgerProfile } from "./ledger-profile.ts";
import { nodeIndex } from "./ledger-world.ts";

/** The protocol messages that one replica has signed. */
interface SignedStatements {
  /** The digest that the replica sent, by message type, view and sequence number. */
  readonly sent: Map<string, string>;
  /** The signed messages whose records are durable. */
  readonly written: Set<string>;
}

/** The ledger's safety checks. They follow the PBFT papers and are independent of the implementation. */
export class LedgerChecks {
  /** The first honest execution of each batch. */
  readonly history: BatchExecution[] = [];
  /** The validator sets. Each orders the batches after batch number `start`. */
  readonly sets: (Members & { readonly start: number })[];
  entries = 0;
  /** Pairs of an honest replica and a replica that it holds evidence against. */
  readonly proofs = new Set<string>();
  highestView = 0;
  private readonly once = new Set<string>();
  private readonly statements: readonly SignedStatements[];
  private readonly asked = new Map<Digest, PbftRequest>();

  constructor(
    private readonly profile: LedgerProfile,
    private readonly initialValidators: InitialValidators,
    private readonly digestOf: (operation: Uint8Array) => Digest,
  ) {
    this.statements = Array.from({ length: profile.machines }, () => ({ sent: new Map(), written: new Set() }));
    this.sets = [{ ...initialValidators, start: 0 }];
  }

  private isHonest({ nodes }: Members, replica: ReplicaId): boolean {
    return this.profile.adversaries[nodeIndex(nodes[replica] ?? "")] === undefined;
  }

  private setOf(batch: number): Members {
    return this.sets.findLast(({ start }) => start < batch) ?? this.initialValidators;
  }

  /** Records a client's request. */
  asks(request: PbftRequest): void {
    this.asked.set(this.digestOf(request.operation), request);
  }

  /** Called when an honest replica has executed a batch. */
  executed(replica: ReplicaId, execution: BatchExecution): void {
    const { batch, digest, resultRoot, entries } = execution;
    const first = this.history[batch - 1];
    if (first === undefined) {
      check(
        this.history.length === batch - 1,
        "total order",
        () => `replica ${replica} executes batch ${batch} too early`,
      );
      this.history.push(execution);
      const isNext = execution.firstSequence === this.entries + 1;
      check(isNext, "P9 entries have no gaps", () => `batch ${batch} begins with entry ${execution.firstSequence}`);
      this.entries += entries;
      this.judgeEntries(execution);
      return;
    }
    check(first.digest === digest, "agreement", () => `replica ${replica} executes a different batch ${batch}`);
    check(
      first.resultRoot === resultRoot,
      "equal results",
      () => `replica ${replica} gets different results in batch ${batch}`,
    );
  }

  private judgeEntries({ batch, results, body, firstSequence }: BatchExecution): void {
    const set = this.setOf(batch);
    for (const [i, { sequence, bundle: place, request: at, result }] of results.entries()) {
      check(sequence === firstSequence + i, "P9 entries have no gaps", () => `entry ${sequence}`);
      const bundle = body.bundles[place];
      const request = bundle?.requests[at];
      if (bundle === undefined || request === undefined) continue;
      const { client, timestamp, operation } = request;
      if (result.toHex() === changeResult(this.sets.length + 1).toHex()) {
        const change = changeIn(request, this.initialValidators.operatorKey);
        const isValid = change?.replaces === this.sets.length && set === this.sets.at(-1);
        check(isValid, "P6 only the operator changes the validators, once for each set", () => `entry ${sequence}`);
        if (change !== undefined) this.sets.push({ ...change, start: batch });
      }
      const digest = this.digestOf(operation);
      const name = client.type === "signed" ? client.publicKey.toHex() : `${set.nodes[bundle.replica]}/${client.name}`;
      const isNew = !this.once.has(`${name} ${timestamp}`) && !this.once.has(`${digest} ${timestamp}`);
      check(isNew, "P8 a request is executed once", () => `entry ${sequence}: ${name} at ${timestamp}`);
      this.once.add(`${name} ${timestamp}`);
      // The same operation and timestamp sent through another node is the same request.
      const isOwn = client.type === "signed" || this.isHonest(set, bundle.replica);
      if (!isOwn) continue;
      this.once.add(`${digest} ${timestamp}`);
      const asked = this.asked.get(digest);
      check(asked?.timestamp === timestamp, "validity", () => `entry ${sequence}: no client sent this request`);
    }
  }

  /** Called after each turn of an honest replica. */
  took(replica: number, term: Term, { records, certified, executed: batches }: Effects, mayBeSilenced: boolean): void {
    const { replica: state, set } = term;
    const replicas = set.nodes.length;
    for (const batch of batches) {
      const isOwn = this.setOf(batch) === this.sets[set.number - 1];
      check(
        isOwn,
        "P6 a set orders nothing after its change",
        () => `replica ${replica}: batch ${batch} in set ${set.number}`,
      );
    }
    for (const record of records) this.judgeRecord(replica, replicas, record);
    for (const { batch, executed } of certified) {
      const isTrue = new Set(executed.map((each) => each.replica)).size > faultsOf(replicas);
      check(isTrue, "P7 a certified result has an honest signer", () => `replica ${replica}: batch ${batch}`);
    }
    check(
      !state.isSilenced || mayBeSilenced,
      "P5 a replica with all its records keeps signing",
      () => `replica ${replica}`,
    );
    this.highestView = Math.max(this.highestView, state.view);
    for (const [liar, { first }] of state.evidence) {
      check(
        !this.isHonest(set, liar),
        "P4 evidence never accuses an honest replica",
        () => `replica ${replica}: ${JSON.stringify(first)}`,
      );
      this.proofs.add(`${replica} ${set.nodes[liar]}`);
    }
    const { maxBatchesAhead, maxPendingBundles } = this.profile.bounds;
    const { slots, bundles, early } = state.kept;
    const isBounded =
      slots <= 2 * maxBatchesAhead &&
      bundles <= 2 * replicas * maxPendingBundles &&
      early <= replicas * 8 * maxBatchesAhead;
    check(isBounded, "memory is bounded", () => `replica ${replica} keeps ${JSON.stringify(state.kept)}`);
  }

  /** Checks that every certificate that an honest replica accepts has enough distinct signers. */
  private judgeRecord(replica: number, replicas: number, record: LedgerRecord): void {
    const quorum = quorumOf(replicas);
    const enough = (signatures: readonly Signature[], needed: number): void => {
      const distinct = new Set(signatures.map((each) => each.replica)).size;
      const what = (): string => `replica ${replica} accepts ${record.type} with ${distinct} distinct signers`;
      check(distinct >= needed, "a certificate has a quorum of signers", what);
    };
    const prepared = ({ prepares, view }: PreparedCertificate): void => {
      const backups = prepares.filter((each) => each.replica !== view % replicas);
      enough(backups, quorum - 1);
    };
    if (record.type === "decided") enough(record.certificate.commits, quorum);
    if (record.type === "stable") enough(record.certificate.executed, quorum);
    if (record.type === "prepared") prepared(record.certificate);
    if (record.type !== "entered") return;
    enough(record.newView.viewChanges, quorum);
    for (const viewChange of record.newView.viewChanges) viewChange.prepared.forEach(prepared);
  }

  /** Called when an honest replica's records are durable. */
  wrote(replica: number, { set }: Term, records: readonly LedgerRecord[]): void {
    const written = this.statements[replica]?.written;
    for (const record of records)
      for (const key of statementsOfRecord(record)) written?.add(`set ${set.number} ${key}`);
  }

  /** Checks that an honest replica persists each message that it signs before sending it, and never contradicts one. */
  said(replica: number, { set, self }: Term, message: Message): void {
    const statement = statementOf(self, message, set.nodes.length);
    const statements = this.statements[replica];
    if (statement === undefined || statements === undefined) return;
    const key = `set ${set.number} ${statement.key}`;
    const { digest } = statement;
    check(
      statements.written.has(`${key} ${digest}`),
      "D3 statements are durable before they are sent",
      () => `replica ${replica}: ${key}`,
    );
    const before = statements.sent.get(key) ?? digest;
    statements.sent.set(key, digest);
    check(before === digest, "P4 an honest replica never contradicts itself", () => `replica ${replica}: ${key}`);
  }
}

function faultsOf(replicas: number): number {
  return Math.floor((replicas - 1) / 3);
}

/** The quorum size, computed from its definition: any two quorums share f+1 replicas (rule P1). */
function quorumOf(replicas: number): number {
  let quorum = 1;
  while (2 * quorum - replicas <= faultsOf(replicas)) quorum++;
  return quorum;
}

interface SignedStatement {
  readonly key: string;
  readonly digest: string;
}

function statementOf(self: ReplicaId, message: Message, replicas: number): SignedStatement | undefined {
  switch (message.type) {
    case "prePrepare":
      if (message.view % replicas !== self) return undefined;
      return { key: `proposal ${message.view}/${message.batch}`, digest: message.digest };
    case "prepare":
      return { key: `proposal ${message.view}/${message.batch}`, digest: message.digest };
    case "commit":
      return { key: `commit ${message.view}/${message.batch}`, digest: message.digest };
    case "viewChange":
      return { key: `viewChange ${message.view}`, digest: message.signature.toHex() };
    case "newView":
      if (message.view % replicas !== self) return undefined;
      return { key: `newView ${message.view}`, digest: message.signature.toHex() };
    case "bundle":
      if (message.bundle.replica !== self) return undefined;
      return { key: `bundle ${message.bundle.number}`, digest: message.bundle.digest };
    default:
      return undefined;
  }
}

function statementsOfRecord(record: LedgerRecord): string[] {
  switch (record.type) {
    case "accepted":
      return [`proposal ${record.view}/${record.batch} ${record.digest}`];
    case "prepared": {
      const { view, batch, digest } = record.certificate;
      return [`commit ${view}/${batch} ${digest}`];
    }
    case "viewChange":
      return [`viewChange ${record.viewChange.view} ${record.viewChange.signature.toHex()}`];
    case "entered":
      return [`newView ${record.newView.view} ${record.newView.signature.toHex()}`];
    case "bundle":
      return [`bundle ${record.bundle.number} ${record.bundle.digest}`];
    default:
      return [];
  }
}
