import { ChurnSet } from "../../kernel/churn.ts";
import type { Caller } from "../caller.ts";
import { randomId } from "../clock.ts";
import { abortError, closedError, inRange, MufakatError } from "../errors.ts";
import { type Claim, lockClaim, type LockRequest } from "./claims.ts";
import { Hold, type Owner, type Part } from "./hold.ts";
import { Lease } from "./lease.ts";
import type { HoldOptions, LockOptions } from "./types.ts";

const DEFAULT_WAIT_MS = 10_000;
/** Further nested locks get owners of their own. */
const MAX_OWNER_NAMES = 1_000;

/** The locks and permits of one client: it chooses their owners, runs their handlers and releases them on close. */
export class Holds {
  private readonly prefix = `${randomId().toString(36)}${randomId().toString(36)}-`;
  private count = 0;
  private readonly leases = new ChurnSet<Lease>();
  private readonly handlers = new Set<Lease>();
  private onHandlersDone: (() => void) | undefined;
  private isClosed = false;

  constructor(private readonly caller: Caller) {
    caller.closers.leases.add(() => this.close());
  }

  /**
   * The cluster does not count holds, so a lock that an enclosing hold has is not requested again. The nested call
   * locks a name private to that hold instead, which also makes concurrent nested calls take turns.
   */
  async lock(requests: readonly LockRequest[], options: LockOptions = {}): Promise<Hold> {
    const outer = this.outerOf(options);
    const parts = outer ? requests.map((request) => nestedPart(request, outer, options)) : requests;
    const sent = parts.map((part: Part) =>
      part.lender ? { name: `${part.lender[0].id}/${part.lender[1]}`, shared: part.shared } : part,
    );
    return await this.acquire(lockClaim(this.caller, sent, options.value), parts, options);
  }

  async acquire(claim: Claim, parts: readonly Part[], options: HoldOptions = {}): Promise<Hold> {
    const outer = this.outerOf(options);
    const { signal, waitMs = DEFAULT_WAIT_MS } = options;
    if (signal?.aborted === true) throw abortError(signal);
    const id = this.prefix + ++this.count;
    const owner = outer && canShare(outer.principal, claim) ? outer.principal : { id, names: [] };
    const lenders = outer ? parts.flatMap(({ lender }) => lender?.[0].signal ?? []) : [];
    const aborted = (): void => lease.waiting.abort(signal?.reason);
    const lenderEnded = (): void => revoke(lease, lenders.find((lender) => lender.aborted)?.reason as MufakatError);
    const onIdle = (isReleased: boolean): void => {
      this.leases.delete(lease);
      for (const lender of lenders) lender.removeEventListener("abort", lenderEnded);
      if (!isReleased || lease.unanswered > 0) return;
      for (const name of claim.names) owner.names.splice(owner.names.indexOf(name), 1);
    };
    const lease: Lease = new Lease(this.caller, claim, owner.id, onIdle, options.ttlMs);
    signal?.addEventListener("abort", aborted);
    for (const lender of lenders) lender.addEventListener("abort", lenderEnded);
    owner.names.push(...claim.names);
    this.leases.add(lease);
    try {
      for (const lender of lenders) lender.throwIfAborted();
      await lease.acquire(inRange("waitMs", waitMs, 0, Infinity), options.timeoutMs);
      const hold = new Hold(id, parts[0]?.name ?? claim.names.join(), parts, lease, owner, outer);
      outer?.assertHeld();
      hold.assertHeld();
      return hold;
    } catch (error) {
      void lease.release();
      throw lease.waiting.aborted && !signal?.aborted ? lease.waiting.reason : error;
    } finally {
      signal?.removeEventListener("abort", aborted);
    }
  }

  async run<Result>(acquire: () => Promise<Hold>, handler: (hold: Hold) => Result): Promise<Awaited<Result>> {
    if (typeof handler !== "function") {
      throw new MufakatError("bad_request", "The handler must be a function, and the options come after it.");
    }
    const hold = await acquire();
    const { lease } = hold;
    let outcome: { readonly result: Awaited<Result> } | { readonly cause: unknown };
    this.handlers.add(lease);
    try {
      hold.assertHeld();
      outcome = { result: await handler(hold) };
    } catch (cause) {
      outcome = { cause };
    }
    await hold.release();
    this.handlers.delete(lease);
    if (this.handlers.size === 0) this.onHandlersDone?.();
    const { loss } = lease;
    // The handler has run, so the call may have had an effect.
    if (loss) throw new MufakatError(loss.code, loss.message, { cause: loss.cause, ...outcome, outcome: "unknown" });
    if ("cause" in outcome) throw outcome.cause;
    return outcome.result;
  }

  private outerOf(options: HoldOptions): Hold | undefined {
    if (this.isClosed) throw closedError();
    if (typeof options !== "object" || options === null) {
      throw new MufakatError("bad_request", "The options must be an object, such as { ttlMs: 5000 }.");
    }
    const { within } = options;
    if (within === undefined) return undefined;
    if (!(within instanceof Hold) || !within.id.startsWith(this.prefix)) {
      throw new MufakatError("bad_request", "within must be a lock or permits of the same client.");
    }
    within.assertHeld();
    return within;
  }

  /** The lock of a handler that ignores its signal is left to expire, because its work is still running. */
  private async close(): Promise<void> {
    this.isClosed = true;
    const { clock, timeoutMs } = this.caller;
    const leases = [...this.leases];
    const waiters = leases.filter((lease) => lease.validSinceMs === undefined);
    for (const lease of [...waiters, ...leases]) revoke(lease, closedError());
    // Waiters leave first, or the releases below would grant them the locks.
    await Promise.all(waiters.map((lease) => lease.release()));
    if (this.handlers.size > 0) {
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
 * An owner takes each name only once. Otherwise two nested calls would both get the name, or a delayed copy of the
 * first call's release would free the second call's hold.
 */
function canShare({ names }: Owner, claim: Claim): boolean {
  return names.length < MAX_OWNER_NAMES && !claim.names.some((name) => names.includes(name));
}

function nestedPart(request: LockRequest, outer: Hold, { value }: LockOptions): Part {
  const lender = outer.find(request.name);
  if (lender === undefined) return request;
  if (value !== undefined) throw new MufakatError("bad_request", "Only the outer lock of a name can have a value.");
  if (lender[0].parts[lender[1]]?.shared && !request.shared) {
    throw new MufakatError(
      "upgrade_conflict",
      `Release the shared lock "${request.name}" before locking it exclusively.`,
    );
  }
  return { ...request, lender };
}
