import type { HostPort } from "../../../api/text/addresses.ts";
import type { Logger } from "../../../core/kernel/logger.ts";
import type { NodeConfiguration } from "./configuration.ts";

/** The result of a reload, as names of settings. */
export interface Reloaded {
  readonly reloaded: readonly string[];
  /** The settings that have changed, but take effect only at the next start. */
  readonly needsRestart: readonly string[];
  /** The settings whose files are unusable. The node has logged why. */
  readonly failed: readonly string[];
}

/** A node that serves requests. */
export interface RunningNode {
  /** The client address, with the actual port if 0 was requested. */
  readonly address: HostPort;
  readonly peerAddress: HostPort;
  /** Reads the certificate files again. */
  reload(): Reloaded;
  /**
   * Keeps serving while stopping now would lose a quorum, for at most `limitMs`. Call {@link stop} afterwards, or
   * earlier to end the wait.
   */
  waitToStop(limitMs: number): Promise<void>;
  /** Rejects new requests, lets those in flight finish, and releases ports and files. Idempotent. */
  stop(): Promise<void>;
  /** Resolves with a fatal error: a disk failure, a rejection by a peer or a broken invariant. It never rejects. */
  readonly failed: Promise<Error>;
}

/**
 * Starts a node. The caller handles signals and the exit code.
 *
 * @throws {StartError} with one sentence that tells the operator what to change
 */
export type StartNode = (
  configuration: NodeConfiguration,
  log: Logger,
  /** Aborts a start that is loading data or waiting to join. The promise then rejects with the abort reason. */
  signal?: AbortSignal,
) => Promise<RunningNode>;
