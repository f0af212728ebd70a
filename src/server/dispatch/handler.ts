import type { z } from "zod";
import type { CancelSignal } from "../../kernel/interrupt.ts";
import type { Operation } from "../../api/operation.ts";
import type { QueueBackend } from "../queues/backend.ts";
import type { Requester } from "../access/gate.ts";
import type { TokenStore } from "../access/token-store.ts";
import type { CacheApi } from "../cache/cache-api.ts";
import type { ControlGroup } from "../cluster/control-group.ts";
import type { DialMember } from "../outgoing/http-request.ts";
import type { Monitor } from "../telemetry/monitor/monitor.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";

/** What the transport knows about a request besides its input. `signal` may be created lazily. */
export interface RunContext {
  readonly idempotencyKey?: string | undefined;
  /** Aborts when the client disconnects. */
  readonly signal?: CancelSignal | undefined;
  /** Aborts `signal`. A request that has a token and may wait must have it. */
  cancel?(): void;
  /** Undefined if the node does not check tokens. */
  readonly requester?: Requester | undefined;
  /** Only reserved capacity is left: see `SubmitOptions`. */
  readonly isBusy?: boolean | undefined;
  /** Tells the client that the request was applied and now waits. Absent if the transport has only final replies. */
  readonly onWaiting?: (() => void) | undefined;
  /** Receives a function that takes the grant back, for a transport that then cannot deliver it (rule L7). */
  readonly onGranted?: ((revoke: () => void) => void) | undefined;
  /** The HTTP request, if there is one. Its body has been consumed. */
  readonly request?: Request | undefined;
}

/** Registers the handler of an operation, typed by its schemas. */
export type Register = <Input extends z.ZodType, Output extends z.ZodType>(
  operation: Operation<Input, Output>,
  handler: (input: z.output<Input>, context: RunContext) => Promise<z.input<Output>>,
) => void;

/** The dependencies of the handlers. */
export interface HandlerTools {
  readonly group: ControlGroup;
  /** Undefined if the node has no queues. */
  readonly queues?: QueueBackend | undefined;
  /** Undefined if the node has no cache. */
  readonly cache?: CacheApi | undefined;
  /** Returns the reason if queues cannot be served at present. */
  readonly queueConflict?: (() => string | undefined) | undefined;
  /** Undefined if the ledger is disabled. */
  readonly ledger?: LedgerService | undefined;
  /** Whether each peer signs, by replica id, if it is a validator. */
  readonly validators?: ReadonlyMap<number, boolean>;
  /** Undefined if the node does not check tokens. */
  readonly tokens?: TokenStore | undefined;
  /** Undefined without a running node. */
  readonly monitor?: Monitor | undefined;
  /** Returns 128 cryptographically random bits as URL-safe text. */
  readonly randomId: () => string;
  /** Reject members on other machines, because this node does not require TLS and tokens. */
  readonly loopbackOnly?: boolean;
  readonly dial?: DialMember;
}
