import type { LockMode } from "../../../core/locks/types.ts";
import type { LockShown, ReadRequest, Refused, ReleaseRequest } from "./client-operation.ts";
import type { ModelOperation } from "./model.ts";

export type LockOperation = ModelOperation<LockInput, LockOutput>;
export type LockInput = LockAcquire | LockRelease | ReadRequest | SessionEnd;

export interface LockAcquire {
  readonly type: "acquire";
  readonly principal: string;
  readonly mode: LockMode;
  readonly shown: string | undefined;
  /** The earliest time at which the granted or renewed hold may expire. */
  readonly untilUs: number;
  /** The request may have queued after a multi-lock, so it can be refused although the lock is free. */
  readonly behindJoint: boolean;
}

export type LockRelease = Omit<ReleaseRequest, "lock">;

/** The session is closed or reported expired, which ends its hold. */
export interface SessionEnd {
  readonly type: "endSession";
  readonly principal: string;
}

export type LockOutput =
  | LockGranted
  | { readonly type: "done" }
  | Refused
  | LockShown
  /** The session has ended. `held` is undefined if the answer does not say whether it held this lock. */
  | { readonly type: "ended"; readonly held: boolean | undefined };

export interface LockGranted {
  readonly type: "granted";
  readonly mode: LockMode;
  readonly token: number;
}
