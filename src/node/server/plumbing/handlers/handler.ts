import type { z } from "zod";
import type { CancelSignal, Sender } from "../../../../core/kernel/interrupt.ts";
import type { Operation, OperationInput, OperationOutput } from "../../../../api/operation.ts";
import type { AccessToken } from "../../../../core/control/access/table.ts";
import type { Refusal } from "../../../admission.ts";
import type { Rights } from "./rights.ts";

// The transports, the gate and every handler import these types, so this file imports none of them.

/** The sender of an HTTP request, or the client of a connection. */
export interface Requester {
  /** Undefined if the request has no token, or carries a signature instead of the token itself. */
  readonly token: string | undefined;
  /** Undefined without a token. */
  readonly rights: Rights | undefined;
  readonly address: () => string | undefined;
}

/**
 * A request signature, as SQS clients send it. It proves that the client has a token without sending the token. A
 * malformed signature has only a `fault`: a message with the cause and the remedy.
 */
export type TokenProof =
  | { readonly fault: string }
  | {
      /** The token's public id. */
      readonly id: string;
      /** The most bytes that `verify` reads. */
      readonly maxBytes: number;
      /** Reads the body. @returns the fault, if there is one */
      verify(token: AccessToken): Promise<string | undefined>;
    };

/** What the transport knows about a request besides its input. `signal` may be created lazily. */
export interface RunContext {
  readonly idempotencyKey?: string | undefined;
  /** Aborts when the client disconnects. */
  readonly signal?: CancelSignal | undefined;
  /**
   * Aborts `signal`. A transport must provide it for a request that may wait, so that revoking the token ends the wait.
   */
  cancel?(): void;
  /**
   * Set if the request could overwrite a newer write (see `Operation.overwrites`). The handler passes it on with the
   * change, so that later stages can refuse the write if its client may have timed out and written again.
   */
  readonly sender?: Sender | undefined;
  /** Undefined if the node does not check tokens. */
  readonly requester?: Requester | undefined;
  /** Set if only reserved capacity is left (rule R9). The handler throws it unless the request renews or releases. */
  readonly overload?: Refusal | undefined;
  /**
   * Tells the client that the request was applied and now waits, for example for a lock or for a subscription's
   * messages. Absent if the transport has only final replies.
   */
  readonly onWaiting?: (() => void) | undefined;
  /** Called with a function that revokes the grant. A transport uses it if it cannot deliver the reply (rule L7). */
  readonly onGranted?: ((revoke: () => void) => void) | undefined;
  /** The HTTP request, if there is one. Its body has been consumed. */
  readonly request?: Request | undefined;
}

/**
 * Executes an operation whose input has been validated.
 *
 * @throws {ApiError} for every expected failure
 */
export type Run = <O extends Operation>(
  operation: O,
  input: OperationInput<O>,
  context: RunContext,
) => Promise<OperationOutput<O>>;

/** Registers the handler of an operation, typed by its schemas. */
export type Register = <Input extends z.ZodType, Output extends z.ZodType>(
  operation: Operation<Input, Output>,
  handler: (input: z.output<Input>, context: RunContext) => Promise<z.input<Output>>,
) => void;

/** The operations of one subsystem. */
export interface Handlers {
  /** @param run runs another operation on the node's own behalf */
  handlers(register: Register, run: Run): void;
  /** Converts the subsystem's own errors to an `ApiError`, and returns any other error as it is. */
  apiError?(error: unknown): unknown;
}
