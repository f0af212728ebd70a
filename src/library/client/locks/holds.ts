import { ChurnMap, ChurnSet } from "../../../core/kernel/churn.ts";
import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import { type Caller, CLOSING_WAIT_MS } from "../caller.ts";
import { randomId } from "../clock.ts";
import { bindContext } from "../context.ts";
import { abortError, closedError, inRange, MufakatError } from "../errors.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { warn } from "../warnings.ts";
import { refuseGenerator } from "../values.ts";
import { type LeaseTarget, lockTarget, type LockRequest } from "./lease-target.ts";
import { Hold, type Owner, type Part } from "./hold.ts";
import { Lease, type LeaseDependencies } from "./lease.ts";
import type { ClaimOptions, HandlerOptions, HoldOptions, LockOptions } from "./types.ts";

const DEFAULT_WAIT_MS = 10_000;
/** How many lock names one owner may track. Beyond that, further nested locks get owners of their own. */
const MAX_OWNER_NAMES = 1_000;
/** How many code points (up to four bytes each) of a name `privateName` keeps, which leaves room for the hold's id. */
const KEPT_NAME_LENGTH = 100;

/** The locks and permits of one client: it chooses their owners, runs their handlers and releases them on close. */
export class Holds implements LeaseDependencies {
  generation = 0;
  /** Chosen at the first use, because workerd forbids random numbers at module scope. */
  private prefix: string | undefined;
  private count = 0;
  private readonly leases = new ChurnSet<Lease>();
  private readonly handlers = new Set<Lease>();
  /** The background releases under way, by name. */
  private readonly releases = new ChurnMap<string, Promise<void>>();
  private onHandlersDone: (() => void) | undefined;
  private stopClosingTimer: (() => void) | undefined;
  private isClosed = false;
  private isOverdue = false;

  constructor(readonly caller: Caller) {
    caller.closers.leases.add(() => this.close());
    caller.on("replaced", () => {
      this.generation++;
      // End only the granted leases. Those that still wait for their lock go on waiting in the new cluster.
      for (const lease of this.leases) if (lease.validSinceMs !== undefined) lease.check();
    });
    caller.on("closing", () => {
      const waiters = this.waiters();
      for (const lease of waiters) if (lease.isLeadership) revoke(lease, closedError());
      this.stopClosingTimer = caller.clock.after(CLOSING_WAIT_MS, () => {
        for (const lease of waiters) if (lease.validSinceMs === undefined) revoke(lease, closedError());
      });
    });
    caller.on("closeTimedOut", () => {
      this.isOverdue = true;
      this.onHandlersDone?.();
    });
  }

  /**
   * Acquires locks. The cluster does not count re-entries, so a lock that an enclosing hold already has is not
   * requested again. The nested call locks a name private to that hold instead, which also makes concurrent nested
   * calls take turns.
   */
  async lock(requests: readonly LockRequest[], options: LockOptions = {}, isLeadership?: boolean): Promise<Hold> {
    const outer = this.outerOf(options);
    const parts = outer ? requests.map((request) => nestedPart(request, outer, options)) : requests;
    const sent = parts.map((part: Part) =>
      part.outerHold ? { name: privateName(part.name, part.outerHold), shared: part.shared } : part,
    );
    return await this.acquire(lockTarget(this.caller, sent, options.value), parts, options, isLeadership);
  }

  async acquire(
    target: LeaseTarget,
    parts: readonly Part[],
    options: HoldOptions = {},
    isLeadership = false,
  ): Promise<Hold> {
    const { caller } = this;
    const outer = this.outerOf(options);
    const { signal, waitMs = DEFAULT_WAIT_MS } = options;
    if (signal?.aborted === true) throw abortError(signal);
    if (isLeadership && caller.isClosing) throw closedError();
    const id = this.newId();
    // An owner is `NAME~ID`. The client's name is only for operators, and need not be unique. The separator is not a
    // slash, which would look like the end of an access token's label. Nodes recognize this form, and never drop such
    // an owner's release as late (see `mayFreeLaterHold`).
    const owner =
      outer && canShare(outer.principal, target) ? outer.principal : { id: `${caller.name}~${id}`, names: [] };
    const outerHolds = outer ? parts.flatMap(({ outerHold }) => outerHold?.[0].signal ?? []) : [];
    const outerHoldEnded = (): void =>
      revoke(lease, outerHolds.find((outerHold) => outerHold.aborted)?.reason as MufakatError);
    const onIdle = (isReleased: boolean): void => {
      this.leases.delete(lease);
      for (const stop of stopsFollowing) stop();
      if (!isReleased || lease.unanswered > 0) return;
      for (const name of target.names) owner.names.splice(owner.names.indexOf(name), 1);
    };
    const lease: Lease = new Lease(this, target, owner.id, onIdle, options.ttlMs, options.timeoutMs);
    const stopListening = onAbort(signal, () => lease.waiting.abort(signal?.reason));
    const stopsFollowing = outerHolds.map((outerHold) => onAbort(outerHold, outerHoldEnded));
    const isCutShort = caller.isClosing && waitMs > CLOSING_WAIT_MS;
    lease.isLeadership = isLeadership;
    owner.names.push(...target.names);
    this.leases.add(lease);
    try {
      for (const outerHold of outerHolds) outerHold.throwIfAborted();
      const releases = target.names.flatMap((name) => this.releases.get(name) ?? []);
      await lease.acquire(isCutShort ? CLOSING_WAIT_MS : inRange("waitMs", waitMs, 0, Infinity), releases);
      const hold = new Hold(id, parts[0]?.name ?? target.names.join(), parts, lease, owner, outer);
      outer?.assertHeld();
      hold.assertHeld();
      return hold;
    } catch (error) {
      void lease.release();
      if (isCutShort && (error as MufakatError).code === "lock_held") throw closedError();
      throw lease.waiting.aborted && !signal?.aborted ? lease.waiting.reason : error;
    } finally {
      stopListening();
    }
  }

  async run<Result, Options extends HoldOptions & HandlerOptions>(
    method: string,
    acquire: (options: Options) => Promise<Hold>,
    handler: (hold: Hold) => Result,
    given: Options | undefined,
    known: OptionReaders<Options>,
  ): Promise<Awaited<Result>> {
    refuseGenerator(handler, "The handler");
    if (typeof handler !== "function") {
      throw new MufakatError("bad_request", "The handler must be a function, and the options come after it.");
    }
    const options = readOptions(method, given, known);
    const handle = bindContext(handler);
    const hold = await acquire(options);
    const { lease } = hold;
    let outcome: { readonly result: Awaited<Result> } | { readonly cause: unknown };
    this.handlers.add(lease);
    try {
      hold.assertHeld();
      outcome = { result: await handle(hold) };
    } catch (cause) {
      outcome = { cause };
    }
    hold.check();
    // A nested lock is never released in the background, because it shares its owner with the outer lock. If the
    // owner's next request overtook the release, it could look like a deadlock.
    if (options.backgroundRelease && !options.within) this.releaseInBackground(hold);
    else await lease.releaseInTime(options.signal);
    this.handlers.delete(lease);
    if (this.handlers.size === 0) this.onHandlersDone?.();
    hold.throwIfLost("cause" in outcome ? outcome : undefined);
    if ("cause" in outcome) throw outcome.cause;
    return outcome.result;
  }

  /** Takes a lock, and leaves it to expire. A retry has the same owner, so it succeeds if an earlier attempt did. */
  async claim(lock_name: string, { keepMs, signal, timeoutMs }: ClaimOptions): Promise<boolean> {
    const { caller } = this;
    const ttl = Math.ceil(inRange("keepMs", keepMs, limits.minTtlMs, limits.maxTtlMs)) / 1000;
    const holder = { lock_name, owner: `${caller.name}~${this.newId()}` };
    const startMs = caller.clock.monotonicMs();
    try {
      await caller.call("locks.acquire", { ...holder, ttl, timeout: 0 }, { signal, timeoutMs, repeatable: true });
    } catch (error) {
      const { code, outcome } = error as MufakatError;
      // The claim may have been granted, but the caller will not do the work. Release it so that another process can.
      if (outcome === "unknown") this.giveBackClaim(holder);
      if (code === "lock_held") return false;
      throw error;
    }
    if (caller.clock.monotonicMs() - startMs < keepMs) return true;
    const why = "took longer than keepMs, so another may have come and gone: raise keepMs";
    throw new MufakatError("lock_lost", `The claim of ${JSON.stringify(lock_name)} ${why}.`);
  }

  /** Releases twice, because the abandoned attempt may be granted after the first release. */
  private giveBackClaim(holder: { readonly lock_name: string; readonly owner: string }): void {
    const { caller } = this;
    const release = (): Promise<unknown> =>
      caller.call("locks.release", holder, { repeatable: true, retryMs: 0 }).catch(() => {});
    const released = release();
    const close = async (): Promise<unknown> => (stopTimer(), released);
    const stopTimer = caller.clock.after(limits.waiterGraceMs, () => {
      caller.closers.leases.delete(close);
      void release();
    });
    caller.closers.leases.add(close);
  }

  private newId(): string {
    return (this.prefix ??= `${randomId().toString(36)}${randomId().toString(36)}-`) + ++this.count;
  }

  private releaseInBackground({ name, lease }: Hold): void {
    const earlier = this.releases.get(name);
    const released = lease.release().then(async () => {
      if (lease.loss !== loss) warn(lease.reason().message);
      await earlier;
      if (this.releases.get(name) === released) this.releases.delete(name);
    });
    // A loss that is already known is thrown by `run`. Only a later loss needs the warning above.
    const { loss } = lease;
    this.releases.set(name, released);
  }

  private outerOf(options: HoldOptions): Hold | undefined {
    if (this.isClosed) throw closedError();
    const { within } = options;
    if (within === undefined) return undefined;
    if (!(within instanceof Hold) || within.lease.deps !== this) {
      throw new MufakatError("bad_request", "within must be a lock or permits of the same client.");
    }
    within.assertHeld();
    return within;
  }

  private waiters(): Lease[] {
    return [...this.leases].filter((lease) => lease.validSinceMs === undefined);
  }

  /**
   * Ends all leases and releases them. If a handler ignores its signal and keeps running, its lock is left to expire.
   */
  private async close(): Promise<void> {
    this.isClosed = true;
    const { clock, timeoutMs } = this.caller;
    const leases = [...this.leases];
    const waiters = this.waiters();
    this.stopClosingTimer?.();
    for (const lease of [...waiters, ...leases]) revoke(lease, closedError());
    // Withdraw the waiting acquires first, or the releases below would grant them the locks.
    await Promise.all(waiters.map((lease) => lease.release()));
    if (this.handlers.size > 0 && !this.isOverdue) {
      const longestMs = [...this.handlers].reduce((mostMs, lease) => Math.max(mostMs, lease.remainingMs), 0);
      const done = new Promise<void>((resolve) => (this.onHandlersDone = resolve));
      await done.then(clock.after(Math.min(timeoutMs, longestMs), () => this.onHandlersDone?.()));
    }
    await Promise.all(leases.filter((lease) => !this.handlers.has(lease)).map((lease) => lease.release()));
  }
}

function revoke(lease: Lease, error: MufakatError): void {
  if (lease.validSinceMs === undefined) lease.waiting.abort(error);
  else lease.lose(error);
}

/**
 * Whether a nested lock can use the outer lock's owner. An owner takes each name only once. Otherwise two nested calls
 * would both get the name, or a delayed copy of the first call's release would free the second call's hold.
 */
function canShare({ names }: Owner, target: LeaseTarget): boolean {
  return names.length < MAX_OWNER_NAMES && !target.names.some((name) => names.includes(name));
}

/**
 * The name that a nested call locks in place of one that an enclosing hold has. It starts with the original name,
 * because an access token may be limited to a prefix.
 */
function privateName(name: string, [hold, at]: NonNullable<Part["outerHold"]>): string {
  return `${Array.from(name).slice(0, KEPT_NAME_LENGTH).join("")}~${hold.id}/${at}`;
}

function nestedPart(request: LockRequest, outer: Hold, { value }: LockOptions): Part {
  const outerHold = outer.find(request.name);
  if (outerHold === undefined) return request;
  if (value !== undefined) throw new MufakatError("bad_request", "Only the outer lock of a name can have a value.");
  if (outerHold[0].parts[outerHold[1]]?.shared && !request.shared) {
    throw new MufakatError(
      "upgrade_conflict",
      `Release the shared lock "${request.name}" before locking it exclusively.`,
    );
  }
  return { ...request, outerHold };
}
