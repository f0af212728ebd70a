import { readiness } from "../../../../api/cluster.ts";
import { ApiError } from "../../../../api/errors.ts";
import { listLocks } from "../../../../api/locks.ts";
import { type Operation, waitMsOf } from "../../../../api/operation.ts";
import { listQueues } from "../../../../api/queues/views.ts";
import { listSemaphores } from "../../../../api/semaphores.ts";
import { renewSession } from "../../../../api/sessions.ts";
import { listStores } from "../../../../api/stores/views.ts";
import { listTopics } from "../../../../api/topics.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import { checkToken, type Refusal, tokenRateExceeded } from "../../../admission.ts";
import type { Requester, Run, RunContext } from "../handlers/handler.ts";
import { reportIfAdministrative } from "./acts.ts";
import {
  grantedCycle,
  grantedLocks,
  grantedQueues,
  grantedSemaphores,
  grantedStores,
  grantedTopics,
} from "./listings.ts";
import { type Fields, ownInput, ownKey, predatesToken } from "./namespaces.ts";
import type { AccessObserver } from "./observer.ts";
import type { Rights } from "../handlers/rights.ts";
import type { TokenStore } from "./token-store.ts";
import type { Watch, Watches } from "./watches.ts";
import { listJobQueues } from "../../../../api/jobs.ts";

/** The part of `AccessGate` that {@link guardedRun} uses. */
export interface RunGate {
  readonly store: TokenStore;
  readonly isRequired: boolean;
  readonly observer: AccessObserver | undefined;
  readonly watches: Watches;
  unlabelledRequests: number;
  authorize(operation: Operation, requester: Requester, input: unknown): boolean;
  denied(operation: Operation, requester: Requester, refusal: ApiError): ApiError;
}

/** Wraps `run`, so that each operation is authorized, confined to the names that its token grants, and reported. */
export function guardedRun(gate: RunGate, run: Run): Run {
  const guarded = async (operation: Operation, input: Fields, context: RunContext): Promise<unknown> => {
    const { requester } = context;
    assert(requester !== undefined, "the dispatcher authenticates each request");
    const isWithinRate = gate.authorize(operation, requester, input);
    if (operation === readiness) return checkReadiness(gate, run, context);
    const { rights } = requester;
    const execute = (): Promise<unknown> =>
      rights === undefined
        ? run(operation, input, context)
        : runConfined(
            gate,
            run,
            operation,
            input,
            new TokenContext(operation, requester, rights, isWithinRate, context),
          );
    return await reportIfAdministrative(gate.observer, operation, requester, input, execute);
  };
  // The cast is safe: every path returns the output of the operation that it was given.
  return guarded as Run;
}

/**
 * A node with `--tokens require` is not ready until tokens work. With `--tokens accept` it is ready regardless, because
 * it still serves clients without a token.
 */
async function checkReadiness({ isRequired, store }: RunGate, run: Run, context: RunContext): Promise<unknown> {
  const output = await run(readiness, {}, context);
  const obstacle = isRequired ? store.obstacle : undefined;
  if (obstacle !== undefined) throw new ApiError("not_ready", { details: { reasons: [obstacle] } });
  return output;
}

async function runConfined(
  gate: RunGate,
  run: Run,
  operation: Operation,
  input: Fields,
  context: TokenContext,
): Promise<unknown> {
  const { rights } = context;
  if (rights.isRestricted && operation === listLocks) return grantedLocks(run, rights, input as never, context);
  if (rights.isRestricted && operation === listSemaphores) {
    return grantedSemaphores(run, rights, input as never, context);
  }
  if (rights.isRestricted && (operation === listQueues || operation === listJobQueues)) {
    return grantedQueues(run, operation as typeof listQueues, rights, input as never, context);
  }
  if (rights.isRestricted && operation === listTopics) return grantedTopics(run, rights, input as never, context);
  if (rights.isRestricted && operation === listStores) return grantedStores(run, rights, input as never, context);
  const mayWait = waitMsOf(input) > 0;
  if (mayWait) gate.watches.add(context);
  try {
    if (!gate.isRequired && changesLocks(operation)) await context.findNamespace(gate, input);
    return await run(operation, context.predatesToken ? input : ownInput(rights, input), context);
  } catch (error) {
    throw error instanceof ApiError ? explained(gate, context, error) : error;
  } finally {
    if (mayWait) gate.watches.delete(context);
  }
}

function changesLocks(operation: Operation): boolean {
  const { scope, role } = operation.access;
  return scope === "locks" && role === "writer" && operation !== renewSession;
}

function explained(gate: RunGate, context: TokenContext, error: ApiError): ApiError {
  const { operation, requester, rights, refusal } = context;
  if (error.code === "deadlock") return grantedCycle(rights, error);
  if (error.details?.["limit"] === "tokenRate") return gate.denied(operation, requester, error);
  if (error.code !== "outcome_unknown" || refusal === undefined) return error;
  gate.denied(operation, requester, refusal);
  if (operation.access.role === "reader") return refusal;
  // A 401 would claim that the request had no effect, but it may have renewed a hold or acked messages (rule Q2).
  const why = refusal.code === "unauthorized" ? refusal.message : "This node has lost its leader: try another node.";
  return new ApiError("outcome_unknown", { message: `The wait was cancelled. ${why}`, details: refusal.details ?? {} });
}

/**
 * Wraps the transport's context for a request that has a token. It uses getters, so that the fields which the transport
 * creates lazily, such as `signal`, are still created only when they are read.
 */
class TokenContext implements RunContext, Watch {
  /** Set if the access gate has ended this request while it was waiting: the error that says why. */
  refusal: ApiError | undefined;
  /** Set if the request exceeds its token's rate or quota. Only renewals and acks are then served (rule R9). */
  private readonly tokenOverload: Refusal | undefined;
  /**
   * Set if the request continues work that began without a token. Its owner and idempotency key then stay as the client
   * sent them, instead of moving into the token's namespace.
   */
  predatesToken = false;

  constructor(
    readonly operation: Operation,
    readonly requester: Requester,
    readonly rights: Rights,
    isWithinRate: boolean,
    private readonly transport: RunContext,
  ) {
    this.tokenOverload = isWithinRate
      ? checkToken(rights.quota.requests, "ordinary")
      : tokenRateExceeded(rights.token.rate);
  }

  get idempotencyKey(): string | undefined {
    const key = this.transport.idempotencyKey;
    return key === undefined || this.predatesToken ? key : ownKey(this.rights, key);
  }

  async findNamespace(gate: RunGate, input: Fields): Promise<void> {
    this.predatesToken = await predatesToken(gate.store, this.rights, input, this.transport.idempotencyKey);
    if (this.predatesToken) gate.unlabelledRequests++;
  }

  get overload(): Refusal | undefined {
    return this.tokenOverload ?? this.transport.overload;
  }

  get signal(): RunContext["signal"] {
    return this.transport.signal;
  }

  get sender(): RunContext["sender"] {
    return this.transport.sender;
  }

  get request(): RunContext["request"] {
    return this.transport.request;
  }

  get onWaiting(): RunContext["onWaiting"] {
    return this.transport.onWaiting;
  }

  get onGranted(): RunContext["onGranted"] {
    return this.transport.onGranted;
  }

  end(refusal: ApiError): void {
    this.refusal = refusal;
    this.transport.cancel?.();
  }
}
