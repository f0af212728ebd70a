import type { Operation } from "../../src/api/operation.ts";
import { type CancelSignal, Interrupt } from "../../src/kernel/interrupt.ts";
import type { HttpStatistics, RouteStatistics } from "../../src/server/telemetry/http-statistics.ts";
import type { RunContext } from "../../src/server/dispatch/handler.ts";
import { type RouteOptions, UNRESERVED_REQUESTS } from "../http/endpoint.ts";

/** An operation as connections serve it. */
export interface OfferedOperation {
  readonly operation: Operation;
  readonly options: RouteOptions;
  readonly statistics: RouteStatistics;
  readonly print: (output: unknown) => string;
}

/** One request of a connection, from its arrival until its reply is written. */
export class Call implements RunContext {
  idempotencyKey: string | undefined;
  requester: RunContext["requester"];
  timer: ReturnType<typeof setTimeout> | undefined;
  /** The reply. The status is 0 until there is one. */
  status = 0;
  body: unknown;
  isCancelled = false;
  private revoke: (() => void) | undefined;
  private interrupt: Interrupt | undefined;

  /** @param isCrowded only the connection's reserved capacity is left */
  constructor(
    readonly id: number,
    readonly offered: OfferedOperation | undefined,
    private readonly isCrowded: boolean,
    private readonly node: HttpStatistics,
    private readonly reportWaiting: (call: Call) => void,
  ) {}

  get isBusy(): boolean {
    return this.isCrowded || this.node.inFlight > UNRESERVED_REQUESTS;
  }

  /** Whether the call asks for locks or permits, and so may have a place in a wait queue. */
  get isAcquire(): boolean {
    return this.offered?.operation.name.includes(".acquire") === true;
  }

  /** Created lazily, since many operations never read it. */
  get signal(): CancelSignal {
    return (this.interrupt ??= new Interrupt());
  }

  get onWaiting(): () => void {
    return () => this.reportWaiting(this);
  }

  get onGranted(): (revoke: () => void) => void {
    return (revoke) => (this.revoke = revoke);
  }

  /** Ends a wait. Other operations finish and reply as usual. */
  cancel(): void {
    this.isCancelled = true;
    (this.interrupt ??= new Interrupt()).abort();
  }

  /** Ends a call whose reply will never be written, and takes back what it was granted (rule L7). */
  abandon(): void {
    this.cancel();
    this.revoke?.();
    this.revoke = undefined;
  }
}
