import type { FrameBuilder } from "../../src/api/binary-frame.ts";
import { RequestOptions } from "../../src/api/connection.ts";
import { type ApiError, badField, errorCodes, suggestsRetry } from "../../src/api/errors.ts";
import { printJsonParts, printJsonText } from "../../src/api/json-text.ts";
import { isObject } from "../../src/api/text/json.ts";
import { type CancelSignal, Interrupt, type Sender } from "../../src/core/kernel/interrupt.ts";
import type { Refusal } from "../../src/node/admission.ts";
import type { Stalls } from "../../src/node/server/plumbing/dispatch/stalls.ts";
import type { Requester, Run } from "../../src/node/server/plumbing/handlers/handler.ts";
import type { Dispatcher } from "../../src/node/server/plumbing/dispatch/dispatcher.ts";
import type { Endpoint, Exchange } from "../../src/node/server/plumbing/dispatch/exchange.ts";
import { type RawInput, validated } from "../../src/node/server/plumbing/dispatch/validate.ts";
import type { OldFrameDetector } from "./old-frame-detector.ts";
import type { RequestFrame } from "./frames.ts";

export type Printed = string | FrameBuilder;

/** Prints an output that holds the user's JSON. */
export function printPayload(output: unknown, isBinary: boolean): Printed {
  return isBinary ? printJsonParts(output) : printJsonText(output);
}

/** An operation as connections offer it. */
export interface CallEndpoint extends Endpoint {
  /** The input fields that the operation's HTTP route takes from the URL path. */
  readonly segments: readonly string[];
  /** Serializes the operation's output. @param isBinary whether the client accepts binary frames */
  readonly print: (output: unknown, isBinary: boolean) => Printed;
  /** Answers in place of the operation's handler. */
  readonly handler?: Run;
  /** The input is not an object, but the value of its only field, `key`. */
  readonly takesKeyAlone?: boolean;
}

/** What a call needs of its connection. */
export interface CallDependencies {
  readonly dispatcher: Dispatcher;
  readonly token: string | undefined;
  readonly requester: Requester | undefined;
  readonly hasTls: boolean;
  readonly oldFrames: OldFrameDetector | undefined;
  /** @throws {ApiError} if the connection refuses the call */
  check(call: Call, name: string): void;
  /**
   * Sends the call's final reply. If the call has no status yet, sends the interim reply that says the call is waiting,
   * as for a lock.
   */
  reply(call: Call): void;
  /** Releases the call's `workBytes` in the node's `Intake`. */
  ended(call: Call): void;
}

/** Translates one request of a connection, from its arrival until its reply is written. */
export class Call implements Exchange<Call> {
  idempotencyKey: string | undefined;
  requester: Requester | undefined;
  /** The reply. The status is 0 until there is one. */
  status = 0;
  body: unknown;
  isAbandoned = false;
  isWaiting = false;
  readonly isOld: boolean;
  /** Whether the request had a binary attachment. If so, its reply gets an attachment too. */
  readonly hasAttachment: boolean;
  sender: Sender | undefined;
  /** The bytes that the node's `Intake` counts for this call. It is 0 unless the call stores data. */
  workBytes = 0;
  /** Set if the call stores data, and the node has no memory for it. */
  shortage: Refusal | undefined;
  private options: unknown;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private revoke: (() => void) | undefined;
  private interrupt: Interrupt | undefined;

  /**
   * @param at the request's position in the frame
   * @param connectionRequests the connection's other calls that are under way
   */
  constructor(
    private readonly deps: CallDependencies,
    readonly endpoint: CallEndpoint,
    readonly id: number,
    private frame: RequestFrame | undefined,
    private readonly at: number,
    readonly startMs: number,
    readonly connectionRequests: number,
  ) {
    this.options = frame?.requests[at]?.[3] ?? undefined;
    this.hasAttachment = frame?.hasAttachment(at) === true;
    this.requester = deps.requester;
    this.isOld = deps.oldFrames?.isOld === true;
  }

  get label(): string {
    return this.endpoint.operation.name;
  }

  get handler(): Run | undefined {
    return this.endpoint.handler;
  }

  get traceparent(): unknown {
    return isObject(this.options) ? this.options["traceparent"] : undefined;
  }

  get tracestate(): unknown {
    return isObject(this.options) ? this.options["tracestate"] : undefined;
  }

  get token(): string | undefined {
    return this.deps.token;
  }

  get hasTls(): boolean {
    return this.deps.hasTls;
  }

  get overload(): Refusal | undefined {
    return this.deps.dispatcher.overloadOf(this);
  }

  /** Created lazily, since many operations never read it. */
  get signal(): CancelSignal {
    return (this.interrupt ??= new Interrupt());
  }

  get onWaiting(): () => void {
    return () => {
      this.isWaiting = true;
      if (this.status === 0) this.deps.reply(this);
    };
  }

  get onGranted(): (revoke: () => void) => void {
    return (revoke) => (this.revoke = revoke);
  }

  check(): void {
    this.deps.check(this, this.frame?.requests[this.at]?.[1] ?? "");
  }

  read(): RawInput {
    const { operation, segments, takesKeyAlone } = this.endpoint;
    return this.frame?.input(this.at, operation.payload, segments, takesKeyAlone) ?? {};
  }

  hold(_: Stalls, overwrites: boolean): Promise<void> | undefined {
    // The dispatcher checks for a cancel only if this returns a promise, so return a resolved one for a write that is
    // already cancelled.
    if (overwrites && this.isAbandoned) return Promise.resolve();
    return this.deps.oldFrames?.hold(overwrites, this);
  }

  execute(input: unknown, run: Run): unknown {
    if (this.options !== undefined) this.applyOptions();
    return run(this.endpoint.operation, input, this);
  }

  succeed(output: unknown): this {
    return this.finish(200, output);
  }

  fail(error: ApiError, traceId: string | undefined): this {
    return this.finish(error.status, errorReply(error, traceId));
  }

  end(): void {
    if (this.workBytes > 0) this.deps.ended(this);
  }

  /**
   * Marks the call as given up by its client. This ends a call that is waiting. A write that could overwrite a newer
   * one is refused as late if it has been delayed (rule Q5). Other operations finish and reply as usual.
   */
  cancel(): void {
    this.isAbandoned = true;
    (this.interrupt ??= new Interrupt()).abort();
  }

  /** Ends a call whose reply will never be written, and revokes any lock or permits that it was granted (rule L7). */
  abandon(): void {
    this.cancel();
    this.revoke?.();
    this.revoke = undefined;
  }

  private applyOptions(): void {
    const { timeoutMs, idempotencyKey } = validated(RequestOptions, this.options);
    const { retry } = this.endpoint.operation;
    if (idempotencyKey !== undefined && typeof retry === "object") {
      throw badField("idempotencyKey", `is not supported here; ${retry.insteadOfKey} make this request safe to retry`);
    }
    this.idempotencyKey = idempotencyKey;
    if (timeoutMs !== undefined) this.timer = setTimeout(() => this.cancel(), timeoutMs);
  }

  private finish(status: number, body: unknown): this {
    clearTimeout(this.timer);
    // Drop the request. Otherwise each reply that a slow client has not read would keep its request in memory.
    this.frame = this.options = undefined;
    this.status = status;
    this.body = body;
    this.deps.reply(this);
    return this;
  }
}

export function errorReply(error: ApiError, traceId?: string): object {
  return { ...error.body(traceId).error, outcome: errorCodes[error.code].outcome, retry: suggestsRetry(error) };
}
