import { limits } from "../../core/kernel/limits.ts";
import { decodeCommand } from "../../core/control/commands.ts";
import type { ControlMachine } from "../../core/control/control-machine.ts";
import type { LockOutcome } from "../../core/locks/state.ts";
import type { CommandEnvelope, ControlCommand, ControlResult } from "../../core/control/types.ts";
import type { LockGrant, PermitGrant } from "../../core/locks/results.ts";
import type { LockMode, LockView, Principal, ShownMode } from "../../core/locks/types.ts";
import type { Entry } from "../../core/raft/types.ts";
import { type AnyAcquire, isAcquire } from "../workloads/lock-client.ts";
import { check } from "./violation.ts";
import { answeredToo, type JudgedLease, type JudgedSession, takeOrphans } from "./judged.ts";
import { operationKey } from "./map-keys.ts";
import { PermitJudge } from "./permit-judge.ts";
import {
  type JudgedClaim,
  type JudgedResource,
  type WaiterPosition,
  WaitQueueJudge,
  claimantOf,
} from "./wait-queue-judge.ts";

interface JudgedHold extends JudgedLease {
  mode: LockMode;
  token: number;
}

/** An idempotency key, with its result and the number of operations waiting for it. */
interface JudgedKey {
  readonly position: WaiterPosition | undefined;
  result: ControlResult | undefined;
  waiting: number;
  /** The operation that got a grant. */
  first: number | undefined;
  /** Operations that were answered with the grant and have not been cancelled. */
  readonly told: Set<number>;
  /** Once every operation in `told` is cancelled: the lease time at which the grant is released. */
  keptUntilMs: number | undefined;
}

/** A lock that has been granted at least once. */
interface JudgedLock {
  holds: JudgedHold[];
  highestToken: number;
}

/**
 * An independent, simple model of the lock table, built from the applied commands and their outcomes. Checks every
 * grant (rules L1, L2, L5) and compares the machine's table with its own after each entry.
 */
export class LockJudge {
  private readonly locks = new Map<string, JudgedLock>();
  private readonly sessions = new Map<string, JudgedSession>();
  private readonly executed = new Map<number, CommandEnvelope>();
  private readonly finished = new Set<number>();
  private readonly refused = new Set<number>();
  private readonly cancelledOperations = new Set<number>();
  private readonly keys = new Map<string, JudgedKey>();
  private readonly permits = new PermitJudge();
  private readonly queues = new WaitQueueJudge();
  private readonly activeIngress = new Map<string, number>();
  private leaseMs = 0;
  /** When the current entry was appended, in real ms. */
  private appendedMs = 0;
  /** Whether the current entry registers a node's new process, which ends the requests of its previous process. */
  private ingressEnds = false;
  /** The current entry upgraded a shared hold. */
  private upgraded = false;
  grants = 0;
  readonly errors = new Map<string, number>();

  /** @param leaseEnded called for each expired lease with its promised and its real duration */
  constructor(private readonly leaseEnded: (lengthMs: number, lastedMs: number) => void) {}

  /**
   * @param machine the machine after applying the entry
   * @param appendedMs when the leader appended the entry, in real ms
   */
  apply(entry: Entry, outcomes: readonly LockOutcome[], machine: ControlMachine, appendedMs: number): void {
    this.appendedMs = appendedMs;
    this.leaseMs = Math.max(this.leaseMs, entry.leaseTimeMs);
    this.ingressEnds = false;
    if (entry.kind === "time") this.expire(machine);
    else if (entry.kind === "command") this.execute(decodeCommand(entry.payload), outcomes, machine);
    for (const outcome of outcomes) this.outcome(outcome);
    for (const [name, lock] of this.locks) this.compare(name, lock, machine);
    this.permits.compare(machine, this.sessions, appendedMs);
    this.queues.checkWaits(this.resource, this.upgraded);
    this.upgraded = false;
  }

  /** Whether an operation that its client abandoned has left no hold and no waiter behind (rule L7). */
  isCleared(operation: number): boolean {
    const isOpen = this.executed.has(operation) && !this.refused.has(operation);
    return !isOpen || this.cancelledOperations.has(operation);
  }

  private expire(machine: ControlMachine): void {
    for (const [id, session] of this.sessions) {
      if (session.deadlineMs > this.leaseMs) continue;
      this.leaseEnded(session.ttlMs, this.appendedMs - session.sinceMs);
      this.endSession(id);
    }
    this.endHolds((hold) => {
      if (hold.session !== undefined || hold.deadlineMs > this.leaseMs) return false;
      this.leaseEnded(hold.lengthMs, this.appendedMs - hold.sinceMs);
      return true;
    });
    for (const [name, key] of this.keys) {
      if ((key.keptUntilMs ?? Number.POSITIVE_INFINITY) > this.leaseMs) continue;
      key.keptUntilMs = undefined;
      this.endHolds((hold) => hold.key === name && !this.staysAsOrphan(hold, machine));
    }
  }

  /** @returns whether any hold ended */
  private endHolds(isOver: (hold: JudgedLease) => boolean): boolean {
    let ended = false;
    const over = (hold: JudgedLease): boolean => {
      const end = isOver(hold);
      ended ||= end;
      return end;
    };
    for (const lock of this.locks.values()) lock.holds = lock.holds.filter((hold) => !over(hold));
    this.permits.end(over);
    return ended;
  }

  /** Runs before the outcomes are read, so the command's releases precede the grants that they cause. */
  private execute(envelope: CommandEnvelope, outcomes: readonly LockOutcome[], machine: ControlMachine): void {
    const key = operationKey(envelope.ingress, envelope.sequence);
    if (this.executed.has(key)) return;
    const own = outcomes.find(
      ({ ingress, sequence }) => ingress === envelope.ingress && sequence === envelope.sequence,
    );
    if (own === undefined || (own.result?.type === "error" && own.result.code === "stale_operation")) return;
    const { command } = envelope;
    this.checkIngress(envelope);
    this.executed.set(key, envelope);
    // Keepalives ignore their idempotency key.
    const idempotencyKey = command.type === "keepalive" ? undefined : envelope.idempotencyKey;
    const known = idempotencyKey === undefined ? undefined : this.keys.get(idempotencyKey);
    if (known !== undefined && idempotencyKey !== undefined) {
      this.repeated(key, command, own.result, known, idempotencyKey);
      return;
    }
    const waits = own.result === undefined;
    if (isAcquire(command)) this.checkAnswer(command, own.result);
    const position = waits ? this.queues.waits(key, command) : undefined;
    if (idempotencyKey !== undefined)
      this.keys.set(idempotencyKey, {
        position,
        result: undefined,
        waiting: waits ? 1 : 0,
        first: undefined,
        told: new Set(),
        keptUntilMs: undefined,
      });
    if (isAcquire(command)) this.renew(command.principal);
    if (own.result?.type !== "error") this.effect(envelope.ingress, command, machine);
  }

  /** Only operations of a node's most recently registered process may be executed (rule Q1). */
  private checkIngress({ ingress, sequence, command }: CommandEnvelope): void {
    if (command.type === "registerIngress") return;
    check(this.isActive(ingress), "Q1 operations of an unknown process are refused", () => {
      return `${ingress}:${sequence} is executed: ${JSON.stringify(command)}`;
    });
  }

  private isActive(ingress: number): boolean {
    for (const active of this.activeIngress.values()) if (active === ingress) return true;
    return false;
  }

  /** Checks that a decision to wait, or to refuse as a deadlock, fits the holds and waiters before the command. */
  private checkAnswer(command: AnyAcquire, result: ControlResult | undefined): void {
    const claimant = claimantOf(command.principal);
    if (result === undefined && command.type === "acquire") {
      const holds = this.lock(command.lock).holds.some(({ holder }) => holder === claimant);
      check(
        !holds,
        "L5 a re-entry bypasses all waiters",
        () => `${claimant} waits for ${command.lock}, which it holds`,
      );
    }
    if (result?.type !== "error" || result.code !== "deadlock") return;
    this.queues.checkDeadlock(command, this.resource, (name, mode) => {
      const { holds, limit } = this.resource(name, mode);
      const isUpgraded = mode !== "semaphore" && wantedOf(command).some((wanted) => wanted.name === name);
      const upgraded = (hold: JudgedClaim): JudgedClaim => ({ ...hold, mode: "exclusive" });
      return { limit, holds: holds.map((hold) => (isUpgraded && hold.holder === claimant ? upgraded(hold) : hold)) };
    });
  }

  private readonly resource = (name: string, mode: ShownMode): JudgedResource => {
    if (mode === "semaphore") return this.permits.resource(name);
    return { limit: 0, holds: this.lock(name).holds.map((hold) => ({ ...hold, permits: 0 })) };
  };

  private effect(ingress: number, command: ControlCommand, machine: ControlMachine): void {
    switch (command.type) {
      case "registerIngress":
        this.activeIngress.set(command.node, ingress);
        this.ingressEnds = true;
        return;
      case "openSession":
        this.opened(command.session, command.ttlMs);
        return;
      case "keepalive":
        for (const id of command.sessions) this.renewSession(id);
        return;
      case "closeSession":
        this.endSession(command.session);
        return;
      case "release":
        this.released(command);
        return;
      case "releasePermits": {
        const { semaphore, holder, fencingToken } = command;
        const isByToken = holder.kind === "anonymous";
        this.permits.released(semaphore, (name) => isHeldBy(holder, name), fencingToken, isByToken);
        return;
      }
      case "cancel":
        this.cancelled(command.ingress, operationKey(command.ingress, command.sequence), machine);
        return;
      case "acquire":
      case "acquireAll":
      case "acquirePermits":
      case "fence":
      case "access":
      case "recordBackup":
      case "claimLedgerKey":
        return;
    }
  }

  /** A retry under an idempotency key must return the first result and have no effect (rule Q1). */
  private repeated(
    operation: number,
    command: ControlCommand,
    result: ControlResult | undefined,
    first: JudgedKey,
    name: string,
  ): void {
    if (result === undefined) {
      first.waiting++;
      if (first.position !== undefined) this.queues.joins(operation, first.position);
      return;
    }
    this.finished.add(operation);
    if (result.type === "error" && result.code === "idempotency_key_reused") return;
    this.retold(operation, command, result, first, name);
  }

  /** A retry must return the first result, brought up to date with the remaining lease or the end of the hold. */
  private retold(
    operation: number,
    command: ControlCommand,
    result: ControlResult,
    key: JudgedKey,
    name: string,
  ): void {
    const { result: first } = key;
    if (first === undefined) return;
    const text = (): string => `${JSON.stringify(result)} after ${JSON.stringify(first)}`;
    const isSecond = isGrant(first) && isGrant(result);
    const rule = isSecond ? "Q1 one key, one grant" : "Q1 a retry gets the first result";
    check(isSameAsOfNow(first, result), rule, text);
    if (!isAcquire(command) || !isGrant(first)) return;
    const holds = this.holdsOf(first, command.principal.kind);
    const isOver = holds.includes(undefined);
    check(isOver === !isGrant(result), "Q1 a retry reflects the current state", text);
    if (isOver) return;
    const left = holds.map((hold) => (hold === undefined ? 0 : Math.max(0, this.endOf(hold) - this.leaseMs)));
    check(String(left) === String(leftIn(result)), "Q1 a retry reflects the current state", () => {
      return `${text()}, with ${String(left)} ms left`;
    });
    this.tell(operation, key, name);
    key.keptUntilMs = undefined;
  }

  /** Records that a client may have received the grant. The grant stays unless that operation is cancelled. */
  private tell(operation: number, key: JudgedKey, name: string): void {
    key.first ??= operation;
    key.told.add(operation);
    const retries = key.told.size - (key.told.has(key.first) ? 1 : 0);
    if (retries > limits.maxToldRetries) this.forOwn(name, (hold) => (hold.key = undefined));
  }

  private forOwn(name: string, visit: (hold: JudgedLease) => unknown): void {
    const holds = [...this.locks.values()].flatMap((lock) => lock.holds);
    for (const hold of [...holds, ...this.permits.holds()]) if (hold.key === name) visit(hold);
  }

  /** The hold on each lock or semaphore in the grant, or undefined for a hold that has ended. */
  private holdsOf(grant: ControlResult, kind: Principal["kind"]): (JudgedLease | undefined)[] {
    if (grant.type === "permitsGranted") {
      return [this.permits.find(grant.semaphore, holderOf(kind, grant), grant.fencingToken)];
    }
    return grantsOf(grant).map((each) => {
      const holder = holderOf(kind, each);
      return this.lock(each.lock).holds.find((hold) => hold.holder === holder && hold.token === each.fencingToken);
    });
  }

  private endOf({ session, deadlineMs }: JudgedLease): number {
    return session === undefined ? deadlineMs : (this.sessions.get(session)?.deadlineMs ?? 0);
  }

  private outcome({ ingress, sequence, result }: LockOutcome): void {
    const key = operationKey(ingress, sequence);
    const envelope = this.executed.get(key);
    if (result === undefined || envelope === undefined || this.finished.has(key)) return;
    this.finished.add(key);
    if (result.type === "error") {
      this.errors.set(result.code, (this.errors.get(result.code) ?? 0) + 1);
      this.refused.add(key);
    }
    const { idempotencyKey, command } = envelope;
    if (idempotencyKey !== undefined) this.keyAnswered(key, idempotencyKey, result);
    if (result.type === "sessionOpened") this.session(result.session, (session) => (session.name = result.name));
    if (!isAcquire(command)) return;
    this.granted(key, command, result);
    // A node's new process cancels the old one's requests, but a session's waiter stays queued.
    const ended = this.ingressEnds && result.type === "error" && result.code === "cancelled";
    const orphan = ended && command.principal.kind === "session" ? command.principal.id : undefined;
    if (orphan !== undefined) {
      const wanted = wantedOf(command);
      const isMultiLock = wanted.length > 1;
      this.session(orphan, ({ orphans }) => orphans.push(...wanted.map((each) => ({ ...each, isMultiLock }))));
    }
    this.queues.ends(key, orphan !== undefined);
  }

  /** A multi-lock must be granted completely or not at all (rule L6). */
  private granted(operation: number, command: AnyAcquire, result: ControlResult): void {
    const { principal, ttlMs } = command;
    if (result.type === "permitsGranted") {
      this.grants++;
      const lease = this.leaseOf(operation, principal, ttlMs, result);
      const isNew = this.permits.granted(result, lease);
      if (isNew) this.queues.granted(operation, principal, { name: result.semaphore, mode: "semaphore" });
      return;
    }
    const grants = grantsOf(result);
    if (grants.length === 0) return;
    const got = grants.map(({ lock }) => lock).sort();
    check(
      got.join() ===
        wantedOf(command)
          .map(({ name }) => name)
          .sort()
          .join(),
      "L6 all or none",
      () => {
        return `${JSON.stringify(command)} got ${JSON.stringify(result)}`;
      },
    );
    for (const grant of grants) this.grantedLock(operation, command, grant);
  }

  private leaseOf(operation: number, principal: Principal, ttlMs: number, grant: LockGrant | PermitGrant): JudgedLease {
    const holder = holderOf(principal.kind, grant);
    const session = principal.kind === "session" ? principal.id : undefined;
    const text = (): string => `${holder} gets ${JSON.stringify(grant)}`;
    check(session === undefined || this.sessions.has(session), "L8 only live sessions get grants", text);
    const { expiresInMs: lengthMs } = grant;
    const key = this.executed.get(operation)?.idempotencyKey;
    check(session !== undefined || lengthMs >= ttlMs, "L1 a lease is as long as requested", text);
    const deadlineMs = this.leaseMs + lengthMs;
    return { holder, session, operation, key, lengthMs, deadlineMs, sinceMs: this.appendedMs };
  }

  private keyAnswered(operation: number, name: string, result: ControlResult): void {
    const key = this.keys.get(name);
    if (key === undefined) return;
    if (isGrant(result)) this.tell(operation, key, name);
    if (key.waiting > 0) key.waiting--;
    const forgotten = result.type === "error" && (result.code === "cancelled" || result.code === "limit");
    if (!forgotten) key.result ??= result;
    else if (key.waiting === 0 && key.result === undefined) this.keys.delete(name);
  }

  private grantedLock(operation: number, { principal, ttlMs }: AnyAcquire, grant: LockGrant): void {
    this.grants++;
    const lock = this.lock(grant.lock);
    const lease = this.leaseOf(operation, principal, ttlMs, grant);
    const { holder } = lease;
    const text = (): string => `${holder} gets ${grant.lock} ${grant.mode} with token ${grant.fencingToken}`;
    let own: JudgedHold | undefined;
    let reader = false;
    for (const hold of lock.holds) {
      if (hold.holder === holder) {
        own = hold;
        continue;
      }
      const together = hold.mode === "shared" && grant.mode === "shared";
      check(together, "lock safety", () => `${text()} while ${hold.holder} holds it ${hold.mode}`);
      check(
        hold.token === grant.fencingToken,
        "L2 one shared phase, one token",
        () => `${text()}, others ${hold.token}`,
      );
      reader = true;
    }
    const same = reader || own?.token === grant.fencingToken;
    check(
      same || grant.fencingToken > lock.highestToken,
      "L2 tokens rise",
      () => `${text()} after ${lock.highestToken}`,
    );
    lock.highestToken = Math.max(lock.highestToken, grant.fencingToken);
    const { mode, fencingToken: token } = grant;
    if (own === undefined) {
      // If the same step also granted a waiter that the session kept from an ended process, this grant is a re-entry.
      const session = this.sessions.get(lease.session ?? "");
      const orphaned = session !== undefined && takeOrphans(session, grant.lock, mode);
      if (!orphaned) this.queues.granted(operation, principal, { name: grant.lock, mode });
      lock.holds.push({ ...lease, mode, token, ...(orphaned && { orphanOf: grant.lock }) });
    } else {
      this.upgraded ||= own.mode === "shared" && mode === "exclusive";
      Object.assign(own, lease, { mode, token, ...answeredToo(own, lease) });
    }
  }

  private released({ lock: name, holder, fencingToken }: Extract<ControlCommand, { type: "release" }>): void {
    const lock = this.lock(name);
    const own = lock.holds.findIndex((other) => isHeldBy(holder, other.holder));
    // A token alone identifies the hold only if there is a single holder.
    const isByToken = holder.kind === "anonymous" && fencingToken !== undefined;
    const index = own < 0 && isByToken && lock.holds.length === 1 ? 0 : own;
    const hold = lock.holds[index];
    const right = hold !== undefined && (fencingToken === undefined || hold.token === fencingToken);
    check(
      right,
      "a release matches the holder's grant",
      () => `${name} by ${JSON.stringify(holder)}, token ${fencingToken}`,
    );
    lock.holds.splice(index, 1);
  }

  private cancelled(ingress: number, operation: number, machine: ControlMachine): void {
    this.cancelledOperations.add(operation);
    if (!this.isActive(ingress)) return;
    const name = this.executed.get(operation)?.idempotencyKey;
    const key = name === undefined ? undefined : this.keys.get(name);
    if (name !== undefined && key !== undefined) {
      if (!key.told.delete(operation) || key.told.size > 0) return;
      this.forOwn(name, () => (key.keptUntilMs = this.leaseMs + limits.unheardGrantKeepMs));
      return;
    }
    if (!this.endHolds((hold) => hold.operation === operation && !this.staysAsOrphan(hold, machine))) return;
    if (name !== undefined) this.keys.delete(name);
  }

  private staysAsOrphan({ orphanOf, session = "" }: JudgedLease, machine: ControlMachine): boolean {
    const owner = this.sessions.get(session)?.name;
    return orphanOf !== undefined && machine.locks.view(orphanOf).holders.some((shown) => shown.owner === owner);
  }

  private opened(id: string, ttlMs: number): void {
    const deadlineMs = this.leaseMs + ttlMs;
    const known = this.sessions.get(id);
    const sinceMs = this.appendedMs;
    if (known === undefined) this.sessions.set(id, { name: "", ttlMs, deadlineMs, sinceMs, orphans: [] });
    else Object.assign(known, { ttlMs, deadlineMs, sinceMs });
  }

  private renew(principal: Principal): void {
    if (principal.kind === "session") this.renewSession(principal.id);
  }

  private renewSession(id: string): void {
    this.session(id, (session) => {
      session.deadlineMs = this.leaseMs + session.ttlMs;
      session.sinceMs = this.appendedMs;
    });
  }

  private session(id: string, change: (session: JudgedSession) => unknown): void {
    const session = this.sessions.get(id);
    if (session !== undefined) change(session);
  }

  private endSession(id: string): void {
    this.sessions.delete(id);
    this.endHolds((hold) => hold.session === id);
  }

  private lock(name: string): JudgedLock {
    let lock = this.locks.get(name);
    if (lock === undefined) {
      lock = { holds: [], highestToken: 0 };
      this.locks.set(name, lock);
    }
    return lock;
  }

  private compare(name: string, lock: JudgedLock, machine: ControlMachine): void {
    const view = machine.locks.view(name);
    if (view.holders.length > lock.holds.length) this.adoptOrphans(name, lock, view);
    if (view.fencingToken !== undefined && view.fencingToken !== lock.holds[0]?.token)
      this.upgradeOrphan(name, lock, view);
    const first = lock.holds[0];
    const same = view.holders.length === lock.holds.length && view.mode === first?.mode;
    check(same && (view.fencingToken ?? 0) === (first?.token ?? 0), "the lock table matches the log", () => {
      return `${name} is ${JSON.stringify(view)}, but the log implies ${JSON.stringify(lock.holds)}`;
    });
  }

  private adoptOrphans(name: string, lock: JudgedLock, { holders, fencingToken: token = 0 }: LockView): void {
    for (const [id, session] of this.sessions) {
      const holder = `session:${id}`;
      const shown = holders.find(({ owner }) => owner === session.name);
      if (
        shown === undefined ||
        lock.holds.some((hold) => hold.holder === holder) ||
        !takeOrphans(session, name, shown.mode)
      )
        continue;
      const reader = lock.holds.some((hold) => hold.token === token);
      check(reader || token > lock.highestToken, "L2 tokens rise", () => `${holder} has ${name} with ${token}`);
      lock.highestToken = Math.max(lock.highestToken, token);
      const lease = { lengthMs: 0, deadlineMs: 0, sinceMs: this.appendedMs };
      lock.holds.push({ holder, session: id, mode: shown.mode, token, operation: 0, ...lease });
    }
  }

  /** Upgrades a session's shared hold if the session also had an exclusive waiter from an ended process. */
  private upgradeOrphan(name: string, lock: JudgedLock, { mode, fencingToken: token = 0 }: LockView): void {
    const [hold] = lock.holds;
    const id = hold?.session;
    if (hold === undefined || id === undefined || lock.holds.length > 1 || mode !== "exclusive") return;
    const session = this.sessions.get(id);
    if (hold.mode !== "shared" || session === undefined || !takeOrphans(session, name, mode)) return;
    check(token > lock.highestToken, "L2 tokens rise", () => `${hold.holder} is upgraded on ${name} with ${token}`);
    lock.highestToken = token;
    Object.assign(hold, { mode, token, operation: 0, key: undefined });
  }
}

/**
 * The holder's name. Uses the id in the grant, not the one in the request, because a retried anonymous request joins
 * the first attempt's waiter.
 */
function holderOf(kind: Principal["kind"], { principalId }: LockGrant | PermitGrant): string {
  return kind === "owner" ? principalId : `${kind}:${principalId}`;
}

function isHeldBy(holder: Extract<ControlCommand, { type: "release" }>["holder"], name: string): boolean {
  if (holder.kind === "anonymous") return name.startsWith(`once:${holder.node}/`);
  if (holder.kind === "owner") return name === `owner:${holder.name}`;
  return name === (holder.kind === "session" ? `session:${holder.id}` : `once:${holder.id}`);
}

function grantsOf(result: ControlResult): readonly LockGrant[] {
  if (result.type === "granted") return [result];
  return result.type === "grantedAll" ? result.grants : [];
}

/** The resources that the command requests. Semaphore names get a prefix, because a lock may have the same name. */
function wantedOf(command: AnyAcquire): { name: string; mode: LockMode }[] {
  if (command.type === "acquire") return [{ name: command.lock, mode: command.mode }];
  if (command.type === "acquirePermits") return [{ name: `semaphore ${command.semaphore}`, mode: "exclusive" }];
  return command.locks.map(({ lock, mode }) => ({ name: lock, mode }));
}

function isGrant(result: ControlResult): boolean {
  return result.type === "granted" || result.type === "grantedAll" || result.type === "permitsGranted";
}

/** The remaining ms of each lease in the result. */
function leftIn(result: ControlResult): number[] {
  if (result.type === "grantedAll") return result.grants.map(({ expiresInMs }) => expiresInMs);
  return result.type === "granted" || result.type === "permitsGranted" ? [result.expiresInMs] : [];
}

/**
 * Whether `now` is a valid answer to a retry whose first result was `first`: the same result, or an error saying that
 * the first result no longer stands, for example because its hold or session has ended.
 */
function isSameAsOfNow(first: ControlResult, now: ControlResult): boolean {
  if (now.type !== "error") return timeless(first) === timeless(now);
  const { code } = now;
  if (first.type === "error") return code === first.code || (first.code === "not_owner" && code === "not_held");
  if (isGrant(first)) return code === "not_held" || code === "session_expired";
  if (first.type === "sessionOpened") return code === "session_expired";
  return first.type === "fenceAccepted" && code === "stale_token" && now.highest > first.highest;
}

function timeless(result: ControlResult): string {
  return JSON.stringify(result, (name, value: unknown) => (name === "expiresInMs" ? undefined : value));
}
