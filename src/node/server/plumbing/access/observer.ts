import type { ErrorCode } from "../../../../api/errors.ts";

export const DENIAL_REASONS = [
  "missing",
  "malformed",
  "unknown",
  "expired",
  "signature",
  "role",
  "grant",
  "rate",
  "unverified",
] as const;
export type DenialReason = (typeof DENIAL_REASONS)[number];

interface AccessEvent {
  /** Undefined if the request had no known token. */
  readonly tokenId: string | undefined;
  readonly label: string | undefined;
  /** The client's IP address. */
  readonly address: string | undefined;
  /** The name of an operation, or `tokens.adopt`. */
  readonly operation: string;
}

/** A request that only an operator or admin may make. `input` has only the fields in the operation's `audit` list. */
export interface AdministrativeAct extends AccessEvent {
  readonly input: unknown;
  /** An act that needs an admin, or streams its reply, is reported twice: first as `started`, then with its outcome. */
  readonly result: "started" | "ok" | ErrorCode;
  readonly output?: unknown;
}

export interface Denial extends AccessEvent {
  readonly reason: DenialReason;
}

/** Learns of each administrative act and each denial before the client does. It must not throw or reject. */
export interface AccessObserver {
  acted(act: AdministrativeAct): void | Promise<void>;
  denied(denial: Denial): void;
}
