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
  /** The fields that HTTP takes from the path. */
  readonly segments: readonly string[];
  /** @param isBinary the client takes binary frames */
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
  readonly doubt: OldFrameDetector | undefined;
  /** @throws {ApiError} if the connection refuses the call */
  check(call: Call, name: string): void;
  /** Sends the final reply, or the interim one if the call has no status yet. */
  reply(call: Call): void;
  /** Returns the call's `workBytes` to the node's intake. */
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
  /** The request had an attachment, so its reply gets one. */
  readonly hasAttachment: boolean;
  sender: Sender | undefined;
  /** What a call that stores data counts towards the node's intake. */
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
    this.isOld = deps.doubt?.isOld === true;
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
    // The dispatcher drops a held write that has been cancelled.
    if (overwrites && this.isAbandoned) return Promise.resolve();
    return this.deps.doubt?.hold(overwrites, this);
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

  /** Ends a wait, and makes a write late once it has waited (rule Q5). Other operations finish and reply as usual. */
  cancel(): void {
    this.isAbandoned = true;
    (this.interrupt ??= new Interrupt()).abort();
  }

  /** Ends a call whose reply will never be written, and takes back what it was granted (rule L7). */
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
    // Otherwise the unread replies of a slow client would keep their whole requests in memory.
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
