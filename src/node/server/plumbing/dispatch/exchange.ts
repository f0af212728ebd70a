import type { ApiError } from "../../../../api/errors.ts";
import type { Operation } from "../../../../api/operation.ts";
import type { Sender } from "../../../../core/kernel/interrupt.ts";
import type { TransportLoad } from "../../../admission.ts";
import type { RouteStatistics } from "../telemetry/http-statistics.ts";
import type { Attributes } from "../telemetry/tracing/trace.ts";
import type { Stalls } from "./stalls.ts";
import type { Requester, Run, RunContext, TokenProof } from "../handlers/handler.ts";
import type { RawInput } from "./validate.ts";

/** An operation as one transport offers it. */
export interface Endpoint {
  readonly operation: Operation;
  readonly statistics: RouteStatistics;
  /** The attributes of its spans. */
  readonly attributes: Attributes;
}

/**
 * One request and its reply, as a transport presents them to the dispatcher. The dispatcher calls the methods in the
 * order of this list, and any of them may refuse the request by throwing an `ApiError`. The same object is the
 * handler's context, so a request needs no other allocation.
 */
export interface Exchange<Reply extends { readonly status: number }> extends RunContext, TransportLoad {
  readonly endpoint: Endpoint;
  /** When the request arrived, by `performance.now()`. */
  readonly startMs: number;
  /** Names the request in the node's log. It never contains the client's input. */
  readonly label: string;
  readonly traceparent: unknown;
  readonly tracestate: unknown;
  readonly token: string | undefined;
  /** A request signature, which authenticates the request instead of `token`. */
  readonly proof?: TokenProof | undefined;
  readonly hasTls: boolean;
  /** The client's IP address. Absent if the transport authenticates once for all requests, and sets `requester`. */
  address?(): string | undefined;
  requester: Requester | undefined;
  /** Whether the client has stopped waiting for the reply. */
  readonly isAbandoned: boolean;
  /**
   * Whether the request waits on purpose, so that the metrics must not count its duration as latency. The dispatcher
   * sets this for a long poll, and `onWaiting` sets it for a request that joins a wait queue.
   */
  isWaiting: boolean;
  /** Set if the request may have been sent before the end of the node's last stall (a pause or a loss of contact). */
  readonly isOld?: boolean;
  /**
   * Set by the dispatcher for a write that could overwrite a newer one. It tells whether the write is late, meaning
   * that its client may have timed out and written again.
   */
  sender?: Sender | undefined;
  /**
   * Whether a fast path serves the request, which then gets no trace span. `read` may reset this if the request turns
   * out to need the ordinary path.
   */
  readonly isShortcut?: boolean;
  /** The input, if the transport has already proven it valid by the end of `read`. */
  readonly validInput?: unknown;
  /** Answers in place of the operation's handler, with a reply that only this transport can build. */
  readonly handler?: Run | undefined;

  /** Runs the transport's checks that come before authentication, such as those of `Host` and `Origin`. */
  screen?(): void;
  /** Runs the transport's checks that come after authentication, and before the node's limit on requests. */
  check(): void;
  /** Collects the fields of the input. */
  read(): RawInput | Promise<RawInput>;
  /**
   * Delays a write until the node has had time to read a cancel or a disconnect that may follow it (rule Q5).
   *
   * @param overwrites whether the request could overwrite a newer write
   * @returns undefined if the request may run at once
   */
  hold?(stalls: Stalls, overwrites: boolean): Promise<void> | undefined;
  /** Passes the valid input to `run`, which authorizes and executes it. @returns the output, or a promise of it */
  execute(input: unknown, run: Run): unknown;
  succeed(output: unknown): Reply;
  /** Must not throw. */
  fail(error: ApiError, traceId: string | undefined): Reply;
  /** Releases the memory that the node's `Intake` has counted for this request. Must not throw. */
  end(): void;
}
