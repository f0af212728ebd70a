import type { LockMode } from "../../../../src/core/locks/types.ts";
import {
  type Ask,
  conflict,
  type ModelEnd,
  type ModelHold,
  type ModelKey,
  type ModelPermits,
  type ModelWait,
  type ModelRequest,
  same,
  wants,
  type ClaimantId,
} from "./model-records.ts";

const KEY_KEEP_MS = 600_000;
const GRANT_KEEP_MS = 5_000;

/**
 * A reference model of rules L1–L8, Q1 and T2. It uses plain lists and linear scans, and detects deadlocks by reducing
 * the whole state.
 */
export class LockModel {
  holds: ModelHold[] = [];
  permits: ModelPermits[] = [];
  waits: ModelWait[] = [];
  sessions = new Map<string, { ttlMs: number; endsMs: number; readonly created: number; readonly name: string }>();
  readonly values = new Map<string, string>();
  readonly revisions = new Map<string, number>();
  readonly keys = new Map<string, ModelKey>();
  /** How each operation ended. */
  readonly ends = new Map<number, ModelEnd>();
  /** Operations that ended since this was last emptied. */
  readonly ended = new Set<number>();
  private readonly keyOf = new Map<number, string>();
  nowMs = 0;
  /** The index of the current entry. */
  index = 0;
  private tokens = 0;
  private created = 0;
  private opened = 0;
  /** Resources that lost a hold or position, in the order in which their waiters are served. */
  private readonly freed = new Set<string>();

  /** @param corrected whether to model CORRECTIONS_LEVEL, where a key gets at most one grant */
  constructor(private readonly corrected: boolean) {}

  open(id: string, ttlMs: number): void {
    const known = this.sessions.get(id) ?? { created: this.created++, name: `session-${++this.opened}` };
    this.sessions.set(id, { ...known, ttlMs, endsMs: this.nowMs + ttlMs });
  }

  keepalive(id: string): void {
    const session = this.sessions.get(id);
    if (session !== undefined) session.endsMs = this.nowMs + session.ttlMs;
  }

  close(id: string, operation: number): void {
    const known = this.sessions.has(id);
    if (known) this.endSession(id);
    this.grantFreed();
    this.end(operation, { code: known ? "sessionClosed" : "session_expired" });
  }

  acquire(ask: Ask, request: ModelRequest, value: string | undefined): void {
    if (!this.begins(ask)) return;
    const { claimant, operation, ttlMs } = ask;
    const hold = this.holdOf(claimant, request.lock);
    if (hold !== undefined) return this.reenter(hold, request.mode, ttlMs, value, [operation]);
    if (!this.isInTheWay(request, claimant, this.waits)) {
      this.addHold(request, claimant, ttlMs, value, operation);
      return this.end(operation, { code: "granted", tokens: [this.tokenOf(request.lock)] });
    }
    this.enqueue(ask, { requests: [request], all: false, value });
  }

  acquireAll(ask: Ask, requests: readonly ModelRequest[]): void {
    if (!this.begins(ask)) return;
    const { claimant, operation, ttlMs } = ask;
    const conflict = requests.find(({ lock, mode }) => {
      const hold = this.holdOf(claimant, lock);
      return hold?.mode === "shared" && mode === "exclusive" && this.holdersOf(lock).length > 1;
    });
    if (conflict !== undefined) return this.end(operation, { code: "upgrade_conflict", lock: conflict.lock });
    const free = requests.every(
      (request) => this.holdOf(claimant, request.lock) || !this.isInTheWay(request, claimant, this.waits),
    );
    if (!free) return this.enqueue(ask, { requests, all: true });
    const upgraded = requests.flatMap((request) =>
      request.mode === "exclusive" ? (this.holdOf(claimant, request.lock) ?? []) : [],
    );
    const stuck = this.stuckAfterUpgrade(upgraded);
    if (stuck.length > 0) return this.end(operation, { code: "deadlock", stuck });
    this.holdAll(claimant, requests, () => ttlMs, ttlMs, [operation]);
  }

  acquirePermits(ask: Ask, semaphore: string, permits: number, limit: number): void {
    if (!this.begins(ask)) return;
    const { claimant, operation, ttlMs } = ask;
    const known = [...this.permits, ...this.waits].find((other) => other.semaphore === semaphore)?.limit;
    if (known !== undefined && known !== limit) return this.end(operation, { code: "semaphore_limit" });
    const hold = this.permits.find((other) => other.semaphore === semaphore && other.claimant === claimant);
    if (hold !== undefined) {
      if (hold.slots.length !== permits) return this.end(operation, { code: "permits_conflict" });
      if (hold.endsMs !== undefined) hold.endsMs = this.nowMs + ttlMs;
      hold.operation = undefined;
      return this.end(operation, { code: "permitsGranted", tokens: [hold.token], slots: hold.slots });
    }
    const queued = this.waits.some((other) => other.semaphore === semaphore);
    if (!queued && permits <= this.freeSlots(semaphore, limit).length) {
      return this.addPermits(claimant, semaphore, permits, limit, ttlMs, [operation]);
    }
    this.enqueue(ask, { requests: [], all: false, semaphore, permits, limit });
  }

  release(
    operation: number,
    what: "lock" | "semaphore",
    name: string,
    claimant: ClaimantId,
    token: number | undefined,
  ): void {
    if (this.isDead(claimant)) return this.end(operation, { code: "session_expired" });
    const holders = what === "lock" ? this.holdersOf(name) : this.permits.filter((hold) => hold.semaphore === name);
    const hold = holders.find((other) => other.claimant === claimant);
    if (holders.length === 0) return this.end(operation, { code: "not_held" });
    if (hold === undefined) return this.end(operation, { code: "not_owner" });
    if (token !== undefined && token !== hold.token) {
      return this.end(operation, { code: "stale_token", tokens: [hold.token] });
    }
    this.endHold(hold);
    this.grantFreed();
    this.end(operation, { code: what === "lock" ? "released" : "permitsReleased" });
  }

  cancel(target: number): void {
    const wait = this.waits.find((other) => other.operations.includes(target));
    if (wait !== undefined) {
      wait.operations = wait.operations.filter((other) => other !== target);
      this.end(target, { code: "cancelled" });
      if (wait.operations.length === 0) this.endWait(wait, { code: "cancelled" });
    }
    const name = this.keyOf.get(target);
    const known = name === undefined ? undefined : this.keys.get(name);
    if (this.corrected && name !== undefined && known !== undefined) return this.leave(target, name, known);
    const given = [...this.holds, ...this.permits].filter((other) => other.operation === target);
    if (given.length > 0 && name !== undefined) this.keys.delete(name);
    for (const hold of given) this.endHold(hold);
    this.grantFreed();
  }

  /** Cancels one attempt with this key. After the last one, the grant is kept briefly. */
  private leave(operation: number, name: string, key: ModelKey): void {
    const at = key.told.indexOf(operation);
    if (at >= 0) key.told.splice(at, 1);
    if (at >= 0 && key.told.length === 0 && this.ownOf(name).length > 0) {
      Object.assign(key, { kept: true, endsMs: this.nowMs + GRANT_KEEP_MS });
    }
    this.grantFreed();
  }

  /** The key's holds that no other request was answered with. */
  private ownOf(name: string): (ModelHold | ModelPermits)[] {
    return [...this.holds, ...this.permits].filter(({ operation }) => {
      return operation !== undefined && this.keyOf.get(operation) === name;
    });
  }

  private endKey(name: string, key: ModelKey): void {
    if (!key.kept) return void this.keys.delete(name);
    for (const hold of this.ownOf(name)) this.endHold(hold);
    Object.assign(key, { kept: false, endsMs: this.nowMs + KEY_KEEP_MS });
  }

  /** Restarts the node's process. */
  restart(): void {
    // A wait ends with its last operation.
    const waits = [...this.waits].sort((a, b) => (a.operations.at(-1) ?? 0) - (b.operations.at(-1) ?? 0));
    for (const wait of waits) {
      const operations = wait.operations;
      wait.operations = [];
      for (const operation of operations) this.end(operation, { code: "cancelled" });
      if (!wait.claimant.startsWith("session:")) this.endWait(wait, { code: "cancelled" });
    }
    this.grantFreed();
  }

  time(): void {
    const due = [
      ...[...this.holds, ...this.permits].map((hold) => ({ ...hold, end: () => this.endHold(hold) })),
      ...this.waits.map((wait) => ({ ...wait, end: () => this.endWait(wait, this.heldEnd(wait)) })),
      ...[...this.sessions].map(([id, session]) => ({ ...session, end: () => this.endSession(id) })),
      ...[...this.keys].map(([name, key]) => ({ ...key, end: () => this.endKey(name, key) })),
    ].filter((item) => item.endsMs !== undefined && item.endsMs <= this.nowMs);
    due.sort((a, b) => (a.endsMs ?? 0) - (b.endsMs ?? 0) || a.created - b.created);
    for (const item of due) item.end();
    this.grantFreed();
  }

  /**
   * The deadlocked claimants (rule L4). Starts with all waiters and repeatedly removes those that could proceed once
   * all claimants outside the set have finished.
   */
  stuck(): ClaimantId[] {
    let stuck = [...new Set(this.waits.map((wait) => wait.claimant))];
    for (;;) {
      const left = stuck.filter((claimant) =>
        this.waits.some((wait) => wait.claimant === claimant && !this.canGoOn(wait, stuck)),
      );
      if (left.length === stuck.length) return stuck;
      stuck = left;
    }
  }

  /** Whether a grantable request is still waiting. */
  get isLazy(): boolean {
    return this.waits.some((wait) => this.isGrantable(wait));
  }

  shown(claimant: ClaimantId): string {
    const [kind, id = ""] = claimant.split(":");
    if (kind === "session") return this.sessions.get(id)?.name ?? "none";
    return kind === "owner" ? id : `node${id}`;
  }

  holdersOf(lock: string): ModelHold[] {
    return this.holds.filter((hold) => hold.lock === lock);
  }

  private canGoOn(wait: ModelWait, stuck: readonly ClaimantId[]): boolean {
    const isFree = (other: { claimant: ClaimantId }): boolean =>
      other.claimant === wait.claimant || !stuck.includes(other.claimant);
    const ahead = this.waits.slice(0, this.waits.indexOf(wait));
    if (wait.semaphore !== undefined) {
      const lost = this.permits.filter((hold) => hold.semaphore === wait.semaphore && !isFree(hold));
      const left = wait.limit - lost.reduce((sum, hold) => sum + hold.slots.length, 0);
      return left >= wait.permits && ahead.every((other) => other.semaphore !== wait.semaphore || isFree(other));
    }
    return wait.requests.every((request) => {
      const holders = this.holdersOf(request.lock).filter((hold) => conflict(hold.mode, request.mode));
      return holders.every(isFree) && ahead.filter((other) => wants(other, request)).every(isFree);
    });
  }

  /** Handles retries and ended sessions. @returns whether the request executes */
  private begins({ operation, claimant, key, ttlMs, waitMs }: Ask): boolean {
    const known = key === undefined ? undefined : this.keys.get(key);
    if (this.corrected && key !== undefined && known?.end !== undefined) {
      this.end(operation, this.endNow(operation, key, known, known.end));
      return false;
    }
    if (known?.end !== undefined) {
      const { tokens = [] } = known.end;
      for (const hold of [...this.holds, ...this.permits]) {
        if (
          hold.claimant === known.claimant &&
          known.end.code.toLowerCase().includes("granted") &&
          tokens.includes(hold.token)
        )
          hold.operation = undefined;
      }
      this.end(operation, known.end);
      return false;
    }
    if (key !== undefined) this.keyOf.set(operation, key);
    const wait = this.waits.find((other) =>
      other.operations.some((one) => one !== operation && this.keyOf.get(one) === key),
    );
    if (known !== undefined && wait !== undefined) {
      this.join(wait, { operation, ttlMs, waitMs });
      return false;
    }
    const noAttempts = { told: [], kept: false };
    if (key !== undefined) {
      this.keys.set(key, { end: undefined, claimant, endsMs: undefined, created: this.created++, ...noAttempts });
    }
    if (this.isDead(claimant)) this.end(operation, { code: "session_expired" });
    else if (claimant.startsWith("session:")) this.keepalive(claimant.slice("session:".length));
    return !this.ends.has(operation);
  }

  /** The up-to-date result for a retry. */
  private endNow(operation: number, name: string, key: ModelKey, end: ModelEnd): ModelEnd {
    if (!end.code.toLowerCase().includes("granted")) return end;
    const stands = (token: number): boolean =>
      [...this.holds, ...this.permits].some((hold) => hold.claimant === key.claimant && hold.token === token);
    if (!(end.tokens ?? []).every(stands)) return { code: this.isDead(key.claimant) ? "session_expired" : "not_held" };
    if (this.ownOf(name).length === 0) return end;
    this.keyOf.set(operation, name);
    key.told.push(operation);
    if (key.kept) Object.assign(key, { kept: false, endsMs: this.nowMs + KEY_KEEP_MS });
    return end;
  }

  /** The only request answered with a hold, not counting its retries. */
  private onlyOf(operations: readonly number[]): number | undefined {
    const [first] = operations;
    if (first === undefined || operations.length === 1) return first;
    const name = this.keyOf.get(first);
    const isOne = this.corrected && name !== undefined && operations.every((other) => this.keyOf.get(other) === name);
    return isOne ? first : undefined;
  }

  private isDead(claimant: ClaimantId): boolean {
    return claimant.startsWith("session:") && !this.sessions.has(claimant.slice("session:".length));
  }

  private enqueue(
    ask: Ask,
    wanted: Pick<ModelWait, "requests" | "all"> & Partial<Pick<ModelWait, "semaphore" | "permits" | "limit" | "value">>,
  ): void {
    const { operation, claimant, ttlMs, waitMs } = ask;
    const draft = { semaphore: undefined, permits: 0, limit: 0, value: undefined, ...wanted };
    if (waitMs === 0) {
      const lock = draft.requests.find(
        (request) => !this.holdOf(claimant, request.lock) && this.isInTheWay(request, claimant, this.waits),
      );
      return this.end(operation, { code: "lock_held", lock: lock?.lock ?? draft.semaphore ?? "" });
    }
    const position = this.waits.find((other) => other.claimant === claimant && same(other, draft));
    if (position !== undefined) {
      position.value = draft.value ?? position.value;
      return this.join(position, ask);
    }
    const times = { endsMs: this.nowMs + waitMs, ttlMs, created: this.created };
    this.waits.push({ ...draft, claimant, ...times, operations: [operation] });
    const stuck = this.stuck();
    if (stuck.length === 0) return void this.created++;
    this.waits.pop();
    this.end(operation, { code: "deadlock", stuck: stuck.map((other) => this.shown(other)) });
  }

  private join(position: ModelWait, { operation, ttlMs, waitMs }: Pick<Ask, "operation" | "ttlMs" | "waitMs">): void {
    position.operations.push(operation);
    position.endsMs = Math.max(position.endsMs, this.nowMs + waitMs);
    position.ttlMs = Math.max(position.ttlMs, ttlMs);
  }

  private grantFreed(): void {
    for (const name of this.freed) {
      this.freed.delete(name);
      if (name.startsWith("lock:")) this.grantOn(name.slice("lock:".length));
      else this.grantPermitsOf(name.slice("semaphore:".length));
    }
  }

  private grantOn(lock: string): void {
    for (;;) {
      const queue = this.waits.filter((wait) => wait.requests.some((request) => request.lock === lock));
      const modes = queue.map((wait) => wait.requests.find((request) => request.lock === lock)?.mode);
      // One step: an exclusive position, or the shared ones in front.
      const readers = modes.indexOf("exclusive");
      const front = queue.slice(0, readers < 0 ? queue.length : Math.max(1, readers));
      const isNew = (wait: ModelWait): boolean => wait.all || this.holdOf(wait.claimant, lock) === undefined;
      const step = front.filter((wait) => this.isGrantable(wait) && isNew(wait) && this.grantWait(wait, lock));
      for (const { claimant, requests } of step)
        for (const request of requests) this.answerOtherWaits(request.lock, claimant);
      if (step.length === 0) return;
    }
  }

  private grantWait(wait: ModelWait, current: string): true {
    const { claimant, requests, ttlMs, operations } = wait;
    this.waits = this.waits.filter((other) => other !== wait);
    for (const { lock } of requests) if (lock !== current) this.freed.add(`lock:${lock}`);
    const leaseMs = (hold: ModelHold): number => Math.max(ttlMs, (hold.endsMs ?? 0) - this.nowMs);
    if (wait.all) this.holdAll(claimant, requests, leaseMs, ttlMs, operations);
    for (const request of wait.all ? [] : requests) {
      this.addHold(request, claimant, ttlMs, wait.value, this.onlyOf(operations));
      for (const operation of operations)
        this.end(operation, { code: "granted", tokens: [this.tokenOf(request.lock)] });
    }
    return true;
  }

  private grantPermitsOf(semaphore: string): void {
    for (;;) {
      const head = this.waits.find((wait) => wait.semaphore === semaphore);
      if (head === undefined || head.permits > this.freeSlots(semaphore, head.limit).length) return;
      const { claimant, permits, limit, ttlMs, operations } = head;
      this.waits = this.waits.filter((other) => other !== head);
      this.addPermits(claimant, semaphore, permits, limit, ttlMs, operations);
      for (const wait of this.waits.filter((other) => other.semaphore === semaphore && other.claimant === claimant)) {
        this.endWait(wait, { code: "permits_conflict" });
        this.freed.delete(`semaphore:${semaphore}`);
      }
    }
  }

  private answerOtherWaits(lock: string, claimant: ClaimantId): void {
    for (const mode of ["exclusive", "shared"]) {
      const hold = this.holdOf(claimant, lock);
      const wait = this.waits.find(
        (other) =>
          !other.all &&
          other.claimant === claimant &&
          other.requests.some((request) => request.lock === lock && request.mode === mode),
      );
      if (hold === undefined || wait === undefined) continue;
      this.waits = this.waits.filter((other) => other !== wait);
      const leaseMs = Math.max(wait.ttlMs, (hold.endsMs ?? 0) - this.nowMs);
      this.reenter(hold, mode as LockMode, leaseMs, wait.value, wait.operations);
    }
  }

  private holdAll(
    claimant: ClaimantId,
    requests: readonly ModelRequest[],
    ownMs: (hold: ModelHold) => number,
    ttlMs: number,
    operations: readonly number[],
  ): void {
    for (const request of requests) {
      const own = this.holdOf(claimant, request.lock);
      if (own !== undefined) this.renew(own, request.mode, ownMs(own), undefined);
      else this.addHold(request, claimant, ttlMs, undefined, this.onlyOf(operations));
    }
    const tokens = requests.map((request) => this.tokenOf(request.lock));
    for (const operation of operations) this.end(operation, { code: "grantedAll", tokens });
  }

  private addHold(
    { lock, mode }: ModelRequest,
    claimant: ClaimantId,
    ttlMs: number,
    value: string | undefined,
    operation: number | undefined,
  ): void {
    const token = this.holdersOf(lock)[0]?.token ?? ++this.tokens;
    const endsMs = claimant.startsWith("session:") ? undefined : this.nowMs + ttlMs;
    this.holds.push({ lock, claimant, mode, token, endsMs, created: this.created++, operation });
    this.revisions.set(lock, this.index);
    if (value !== undefined) this.values.set(lock, value);
  }

  private addPermits(
    claimant: ClaimantId,
    semaphore: string,
    permits: number,
    limit: number,
    ttlMs: number,
    operations: readonly number[],
  ): void {
    const slots = this.freeSlots(semaphore, limit).slice(0, permits);
    const operation = this.onlyOf(operations);
    const endsMs = claimant.startsWith("session:") ? undefined : this.nowMs + ttlMs;
    const token = ++this.tokens;
    this.permits.push({ semaphore, limit, claimant, slots, token, endsMs, created: this.created++, operation });
    for (const one of operations) this.end(one, { code: "permitsGranted", tokens: [token], slots });
  }

  private reenter(
    hold: ModelHold,
    mode: LockMode,
    ttlMs: number,
    value: string | undefined,
    operations: readonly number[],
  ): void {
    let refusal: ModelEnd | undefined;
    if (mode === "exclusive" && hold.mode === "shared") {
      if (this.holdersOf(hold.lock).length > 1) refusal = { code: "upgrade_conflict", lock: hold.lock };
      else {
        const stuck = this.stuckAfterUpgrade([hold]);
        if (stuck.length > 0) refusal = { code: "deadlock", stuck };
      }
    }
    if (refusal === undefined) this.renew(hold, mode, ttlMs, value);
    for (const operation of operations) this.end(operation, refusal ?? { code: "granted", tokens: [hold.token] });
  }

  private stuckAfterUpgrade(holds: readonly ModelHold[]): string[] {
    const upgraded = holds.filter((hold) => hold.mode === "shared");
    for (const hold of upgraded) hold.mode = "exclusive";
    const stuck = this.stuck().map((claimant) => this.shown(claimant));
    for (const hold of upgraded) hold.mode = "shared";
    return stuck;
  }

  private renew(hold: ModelHold, mode: LockMode, ttlMs: number, value: string | undefined): void {
    if (mode === "exclusive" && hold.mode === "shared") {
      hold.mode = "exclusive";
      hold.token = ++this.tokens;
      this.revisions.set(hold.lock, this.index);
    }
    if (value !== undefined && this.values.get(hold.lock) !== value) {
      this.values.set(hold.lock, value);
      this.revisions.set(hold.lock, this.index);
    }
    if (hold.endsMs !== undefined) hold.endsMs = this.nowMs + ttlMs;
    hold.operation = undefined;
  }

  private isGrantable(wait: ModelWait): boolean {
    const ahead = this.waits.slice(0, this.waits.indexOf(wait));
    if (wait.semaphore !== undefined) {
      const first = ahead.every((other) => other.semaphore !== wait.semaphore);
      return first && wait.permits <= this.freeSlots(wait.semaphore, wait.limit).length;
    }
    return wait.requests.every((request) => !this.isInTheWay(request, wait.claimant, ahead));
  }

  private isInTheWay(request: ModelRequest, claimant: ClaimantId, ahead: readonly ModelWait[]): boolean {
    const held = this.holdersOf(request.lock).some(
      (hold) => hold.claimant !== claimant && conflict(hold.mode, request.mode),
    );
    return held || ahead.some((other) => wants(other, request));
  }

  private heldEnd(wait: ModelWait): ModelEnd {
    const ahead = this.waits.slice(0, this.waits.indexOf(wait));
    const way = wait.requests.find((request) => this.isInTheWay(request, wait.claimant, ahead)) ?? wait.requests[0];
    return { code: "lock_held", lock: way?.lock ?? wait.semaphore ?? "" };
  }

  private freeSlots(semaphore: string, limit: number): number[] {
    const taken = this.permits.filter((hold) => hold.semaphore === semaphore).flatMap((hold) => hold.slots);
    return Array.from({ length: limit }, (_, slot) => slot).filter((slot) => !taken.includes(slot));
  }

  private holdOf(claimant: ClaimantId, lock: string): ModelHold | undefined {
    return this.holds.find((hold) => hold.lock === lock && hold.claimant === claimant);
  }

  private tokenOf(lock: string): number {
    return this.holdersOf(lock)[0]?.token ?? 0;
  }

  private endSession(id: string): void {
    const own = <T extends { claimant: ClaimantId }>(items: T[]): T[] =>
      items.filter((item) => item.claimant === `session:${id}`);
    const [waits, holds, permits] = [own(this.waits), own(this.holds), own(this.permits)];
    for (const wait of waits) this.endWait(wait, { code: "session_expired" });
    for (const hold of [...holds, ...permits]) this.endHold(hold);
    this.sessions.delete(id);
  }

  private endHold(hold: ModelHold | ModelPermits): void {
    this.holds = this.holds.filter((other) => other !== hold);
    this.permits = this.permits.filter((other) => other !== hold);
    if ("semaphore" in hold) return void this.freed.add(`semaphore:${hold.semaphore}`);
    this.freed.add(`lock:${hold.lock}`);
    this.revisions.set(hold.lock, this.index);
    if (this.holdersOf(hold.lock).length === 0) this.values.delete(hold.lock);
  }

  private endWait(wait: ModelWait, end: ModelEnd): void {
    if (!this.waits.includes(wait)) return;
    this.waits = this.waits.filter((other) => other !== wait);
    for (const { lock } of wait.requests) this.freed.add(`lock:${lock}`);
    if (wait.semaphore !== undefined) this.freed.add(`semaphore:${wait.semaphore}`);
    for (const operation of wait.operations) this.end(operation, end);
  }

  private end(operation: number, end: ModelEnd): void {
    this.ends.set(operation, end);
    this.ended.add(operation);
    const name = this.keyOf.get(operation);
    const key = name === undefined ? undefined : this.keys.get(name);
    if (name === undefined || key === undefined) return;
    if (end.code.toLowerCase().includes("granted") && !key.told.includes(operation)) key.told.push(operation);
    if (key.end !== undefined) return;
    if (end.code !== "cancelled") Object.assign(key, { end, endsMs: this.nowMs + KEY_KEEP_MS });
    else if (!this.waits.some((wait) => wait.operations.some((one) => this.keyOf.get(one) === name))) {
      this.keys.delete(name);
    }
  }
}
