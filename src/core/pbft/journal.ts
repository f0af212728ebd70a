import type { Core } from "./core.ts";
import type { LedgerRecord } from "./records.ts";
import type { Bundle, ViewChange } from "./types.ts";

/**
 * Yields the records that are still needed. Once these are appended to the log again, all earlier records can be
 * deleted (rule D6), so the log does not grow with the ledger. This is cheap, because few batches are in flight at a
 * stable checkpoint.
 */
export function* liveRecords(core: Core, ownViewChange: ViewChange | undefined): Generator<LedgerRecord> {
  const { window, views, pool, options, conflicts, signer } = core;
  yield { type: "renewal" };
  if (options.start) yield { type: "set", number: options.realm.validatorSet, start: options.start };
  if (signer.isSilenced) yield { type: "silenced" };
  for (const evidence of conflicts.all.values()) yield { type: "evidence", evidence };
  if (window.checkpoint !== undefined) yield { type: "stable", certificate: window.checkpoint };
  if (views.newView !== undefined) yield { type: "entered", newView: views.newView };
  if (views.isChanging && ownViewChange !== undefined) yield { type: "viewChange", viewChange: ownViewChange };
  for (const bundle of pool.of(options.self)) yield { type: "bundle", bundle };
  for (const { batch, bodies, recorded, proposal, isAccepted, prepared, decided } of window.all()) {
    for (const digest of recorded) {
      const body = bodies.get(digest);
      if (body !== undefined) yield { type: "body", batch, body };
    }
    if (proposal !== undefined && isAccepted) {
      const { view, digest, signature } = proposal;
      yield { type: "accepted", view, batch, digest, signature };
    }
    if (prepared !== undefined) yield { type: "prepared", certificate: prepared };
    if (decided !== undefined) yield { type: "decided", certificate: decided };
  }
}

/**
 * The newest validator set in the log, and its records. The log may still hold records of the previous set, which the
 * result leaves out.
 */
export function newestSet(records: readonly LedgerRecord[]): {
  readonly number: number;
  readonly start: number;
  readonly records: readonly LedgerRecord[];
} {
  const { number, start } = records.findLast((record) => record.type === "set") ?? { number: 1, start: 0 };
  const first = records.findIndex((record) => record.type === "set" && record.number === number);
  return { number, start, records: records.slice(Math.max(0, first)) };
}

/**
 * This replica's own bundles, in order. Add them to the pool only after re-executing the committed batches, because
 * only then is it known which bundles are still pending.
 */
export function ownBundles(records: readonly LedgerRecord[]): Bundle[] {
  return records.flatMap((record) => (record.type === "bundle" ? [record.bundle] : []));
}

/**
 * Restores a replica's state from its durable records, without sending anything. A `renewal` (a rewrite of all live
 * records) can be followed in the log by records that are older than it, so no record may move the state backwards.
 */
export function restoreFrom(
  core: Core,
  records: readonly LedgerRecord[],
  restoreViewChange: (viewChange: ViewChange) => void,
): void {
  const start = records.findLastIndex(({ type }) => type === "renewal") + 1;
  for (const record of records.slice(start)) restoreRecord(core, record, restoreViewChange);
}

function restoreRecord(core: Core, record: LedgerRecord, restoreViewChange: (viewChange: ViewChange) => void): void {
  const { window, views, conflicts, signer } = core;
  switch (record.type) {
    case "renewal":
    case "set":
      return;
    case "silenced":
      signer.isSilenced = true;
      return;
    case "evidence":
      conflicts.convict(record.evidence);
      return;
    case "stable":
      if (record.certificate.batch <= window.stable) return;
      window.checkpoint = record.certificate;
      window.trim();
      return;
    case "entered":
      if (record.newView.view <= views.entered) return;
      views.enter(record.newView);
      for (const slot of window.values()) slot.reset();
      return;
    case "viewChange":
      if (record.viewChange.view > views.view) restoreViewChange(record.viewChange);
      return;
    case "bundle":
    case "certified":
      return;
    case "body":
    case "accepted":
    case "prepared":
    case "decided":
      restoreSlot(core, record);
      return;
  }
}

type SlotRecord = Extract<LedgerRecord, { type: "body" | "accepted" | "prepared" | "decided" }>;

function restoreSlot(core: Core, record: SlotRecord): void {
  const { window } = core;
  const batch = "certificate" in record ? record.certificate.batch : record.batch;
  // The batch has left the window, and is already in the store of executed batches.
  if (!window.takes(batch)) return;
  const slot = window.open(batch);
  switch (record.type) {
    case "body":
      slot.bodies.set(record.body.digest, record.body);
      slot.recorded.add(record.body.digest);
      slot.durable.add(record.body.digest);
      return;
    case "accepted": {
      const { view, digest, signature } = record;
      if (view < core.views.entered) return;
      slot.proposal = { view, batch, digest, signature, header: undefined, isChosen: true };
      slot.isAccepted = true;
      return;
    }
    case "prepared":
      if (record.certificate.view >= (slot.prepared?.view ?? 0)) slot.prepared = record.certificate;
      return;
    case "decided":
      slot.decided = record.certificate;
      return;
  }
}

/**
 * The last batch that the node must replay from its batch store before it starts a replica with these records. The
 * store may hold later batches too, but those still have log records: the replica re-executes them and resends their
 * outcomes.
 */
export function settledBefore(records: readonly LedgerRecord[]): number {
  const start = records.findLastIndex(({ type }) => type === "renewal") + 1;
  const stable = records.slice(start).flatMap((record) => (record.type === "stable" ? [record.certificate.batch] : []));
  return Math.max(0, ...stable);
}
