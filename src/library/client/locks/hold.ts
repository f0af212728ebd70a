import { MufakatError } from "../errors.ts";
import type { LockRequest } from "./lease-target.ts";
import type { Lease } from "./lease.ts";
import type { Lock, LockSet, Permits } from "./types.ts";

/** The owner id of an outer lock. Its nested locks use the same id, so that the cluster can detect their deadlocks. */
export interface Owner {
  readonly id: string;
  /** The lock names that this owner is using, or for which a late request may still arrive. */
  readonly names: string[];
}

export interface Part extends LockRequest {
  /** The enclosing hold that already has this lock, and the lock's position in it. */
  readonly outerHold?: readonly [hold: Hold, at: number];
}

/** The user's handle on a lease. */
export class Hold implements Lock, LockSet, Permits {
  private hasThrown = false;

  constructor(
    readonly id: string,
    readonly name: string,
    /** Empty for permits. */
    readonly parts: readonly Part[],
    readonly lease: Lease,
    readonly principal: Owner,
    public outer: Hold | undefined,
  ) {}

  get owner(): string {
    return this.lease.answer.grants[0]?.owner ?? this.principal.id;
  }

  get fencingToken(): number {
    return this.tokenAt(0);
  }

  get fencingTokens(): Record<string, number> {
    return Object.fromEntries(this.parts.map(({ name }, at) => [name, this.tokenAt(at)]));
  }

  get slots(): number[] {
    return this.lease.answer.grants.flatMap(({ slot }) => slot ?? []);
  }

  get signal(): AbortSignal {
    this.check();
    return this.lease.signal;
  }

  readonly assertHeld = (): void => {
    if (this.check()) return;
    this.hasThrown = true;
    throw this.lease.reason();
  };

  readonly release = (): Promise<boolean> => {
    this.check();
    return this.lease.releaseInTime();
  };

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
    // If `assertHeld` has reported the loss, a second error would hide the first inside a `SuppressedError`.
    // A program that has closed its client has given the lock up itself.
    if (!this.hasThrown && this.lease.loss?.code !== "closed") this.throwIfLost();
  }

  /** Reports a loss after the work has run, so the error's outcome is unknown. @param failure is that of the work */
  throwIfLost(failure?: { readonly cause: unknown }): void {
    const { loss } = this.lease;
    if (loss) throw new MufakatError(loss.code, loss.message, { cause: loss.cause, ...failure, outcome: "unknown" });
  }

  /** Returns only a summary, because a logger must not serialize the client, whose options include its token. */
  toJSON(): unknown {
    return { name: this.name, owner: this.owner, fencingToken: this.fencingToken };
  }

  [Symbol.for("nodejs.util.inspect.custom")](): unknown {
    return this.toJSON();
  }

  /**
   * Whether the hold is still valid. The enclosing holds that have its locks are checked first, because the end of one
   * of them also ends this lease.
   */
  check(): boolean {
    for (const { outerHold } of this.parts) outerHold?.[0].check();
    return this.lease.check();
  }

  /** Finds the innermost valid hold of the lock, starting with this one. */
  find(name: string): Part["outerHold"] {
    const at = this.parts.findIndex((part) => part.name === name);
    // Unlink the outer holds that have ended. Hand-over-hand locking would otherwise build an unbounded chain of
    // released holds.
    while (this.outer?.check() === false) this.outer = this.outer.outer;
    return at >= 0 ? [this, at] : this.outer?.find(name);
  }

  private tokenAt(at: number): number {
    const outerHold = this.parts[at]?.outerHold;
    return outerHold?.[0].tokenAt(outerHold[1]) ?? this.lease.answer.grants[at]?.token ?? 0;
  }
}
