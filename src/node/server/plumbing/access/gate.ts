import { ApiError } from "../../../../api/errors.ts";
import type { Operation } from "../../../../api/operation.ts";
import {
  checkUnverifiedBytes,
  LOOKUP_RATE_EXCEEDED,
  PAGE_RATE_EXCEEDED,
  tokenRateExceeded,
} from "../../../admission.ts";
import { nodeLimits } from "../../../limits.ts";
import type { Requester, Run, TokenProof } from "../handlers/handler.ts";
import { AddressRate, TokenlessSockets } from "./addresses.ts";
import { guardedRun, type RunGate } from "./guarded-run.ts";
import { type AccessObserver, DENIAL_REASONS, type DenialReason } from "./observer.ts";
import {
  badSignature,
  badToken,
  expired,
  lacksGrant,
  lacksRole,
  restricted,
  unknownToken,
  unverified,
} from "./refusals.ts";
import type { Rights } from "../handlers/rights.ts";
import { hashToken, isWellFormed } from "./secret.ts";
import type { TokenQuota } from "../handlers/token-quota.ts";
import type { TokenStore, TokenStoreDependencies } from "./token-store.ts";
import { Watches } from "./watches.ts";

/** Each body counts as at least this size, so that `maxUnverifiedBytes` also bounds the number of requests. */
const MIN_UNVERIFIED_BYTES = 64 * 1024;

/**
 * Allows or denies each request, according to the `access` that its operation declares. The dispatcher calls
 * {@link authenticate} before any input is read, and runs the operation through {@link guard}, which checks the token
 * again together with the names in the input. A node with `--tokens off` has no gate.
 */
export class AccessGate implements RunGate {
  observer: AccessObserver | undefined;
  readonly denials = new Map<DenialReason, number>(DENIAL_REASONS.map((reason) => [reason, 0]));
  readonly watches: Watches = new Watches();
  /**
   * Counts the requests with a token that continued a hold, a wait or a retry that began without one (see
   * `predatesToken`). A node that requires tokens would not allow that.
   */
  unlabelledRequests = 0;
  private lookups = 0;
  private readonly lookupRate = new AddressRate(nodeLimits.maxAddressLookups);
  private readonly pageRate = new AddressRate(nodeLimits.maxAddressPageRequests);
  private readonly sockets = new TokenlessSockets();

  /** @param isRequired false to serve requests without a token too */
  constructor(
    readonly store: TokenStore,
    readonly isRequired: boolean,
    private readonly clock: TokenStoreDependencies["clock"],
  ) {
    store.onAdopted = (id) => {
      const node = { tokenId: undefined, label: undefined, address: undefined };
      void this.observer?.acted({ ...node, operation: "tokens.adopt", input: { id }, result: "ok" });
    };
  }

  /**
   * Checks the token and its role.
   *
   * @returns a promise only for a token that this node does not know
   * @throws {ApiError}
   */
  authenticate(
    operation: Operation,
    token: string | undefined,
    address: Requester["address"],
  ): Requester | Promise<Requester> {
    if (token === undefined || operation.access.role === "none") {
      if (operation.access.isPage === true && !this.knows(token) && !this.isWithin(this.pageRate, address)) {
        throw new ApiError("limit", PAGE_RATE_EXCEEDED);
      }
      return this.recheck(operation, { token: undefined, rights: undefined, address });
    }
    const hash = hashToken(token);
    const requester = { token, rights: this.store.find(hash), address };
    if (requester.rights !== undefined) return this.recheck(operation, requester);
    if (!isWellFormed(token)) throw this.denied(operation, requester, badToken("malformed"));
    const isUnadopted = (): boolean => this.store.unadopted?.hash === hash;
    return this.lookUp(operation, requester, () => this.store.find(hash), isUnadopted).then((rights) =>
      this.recheck(operation, { ...requester, rights }),
    );
  }

  /**
   * {@link authenticate} for a signed request. A token's id is public, so the request counts towards neither the
   * token's rate limit nor its quota, and learns nothing of the token's rights, until the signature has matched.
   */
  async authenticateProof(operation: Operation, proof: TokenProof, address: Requester["address"]): Promise<Requester> {
    const unproven = { token: undefined, rights: undefined, address };
    if ("fault" in proof) throw this.denied(operation, unproven, badSignature(proof.fault));
    const find = (): Rights | undefined => this.store.findById(proof.id);
    const rights = find() ?? (await this.lookUp(operation, unproven, find, () => false));
    const { quota } = rights;
    const bytes = Math.max(proof.maxBytes, MIN_UNVERIFIED_BYTES);
    const refusal = checkUnverifiedBytes(quota.unverifiedBytes + bytes);
    if (refusal !== undefined) throw this.denied(operation, unproven, new ApiError("limit", refusal));
    quota.unverifiedBytes += bytes;
    const fault = await proof.verify(rights.token).finally(() => (quota.unverifiedBytes -= bytes));
    if (fault !== undefined) throw this.denied(operation, unproven, badSignature(fault));
    return this.recheck(operation, { token: undefined, rights, address });
  }

  /** Repeats the checks of {@link authenticate}. @throws {ApiError} */
  recheck(operation: Operation, requester: Requester): Requester {
    const refusal = this.refusalOf(operation, requester.rights, this.clock.monotonicMs());
    if (refusal !== undefined) throw this.denied(operation, requester, refusal);
    return requester;
  }

  /**
   * Checks the token, its role and its grants for this input, and charges the request to the token's rate limit.
   *
   * @returns false if the rate is exceeded, and the request may go on only as a renewal or an ack
   * @throws {ApiError}
   */
  authorize(operation: Operation, requester: Requester, input: unknown): boolean {
    const { rights } = requester;
    const nowMs = this.clock.monotonicMs();
    const refusal = this.refusalOf(operation, rights, nowMs, input);
    if (refusal !== undefined) throw this.denied(operation, requester, refusal);
    if (rights === undefined || rights.token.rate === 0) return true;
    const { spared, role } = operation.access;
    if (spared === true || role === "none" || rights.spend(nowMs)) return true;
    if (spared === "renewals") return false;
    throw this.denied(operation, requester, new ApiError("limit", tokenRateExceeded(rights.token.rate)));
  }

  /**
   * The access check for a fast path, which bypasses the dispatcher. If it returns false, the request must go through
   * the dispatcher, which reports any denial.
   */
  admits(operation: Operation, token: string | undefined, input?: unknown): boolean {
    const rights = token === undefined ? undefined : this.store.find(hashToken(token));
    return (token === undefined || rights !== undefined) && this.allows(operation, rights, input);
  }

  /**
   * Like {@link admits}, for rights that are already looked up. If `input` is given, this also checks the grants and
   * charges the request to the token's rate limit, so no further check is needed.
   */
  allows(operation: Operation, rights: Rights | undefined, input?: unknown): boolean {
    const nowMs = this.clock.monotonicMs();
    if (this.refusalOf(operation, rights, nowMs, input) !== undefined) return false;
    return input === undefined || rights?.spend(nowMs) !== false;
  }

  /**
   * Whether the token exists and has not expired. Without a token, whether the node accepts requests that have none.
   */
  knows(token: string | undefined): boolean {
    return token === undefined ? !this.isRequired : this.quotaOf(token) !== undefined;
  }

  /** @returns undefined unless the token exists and has not expired */
  quotaOf(token: string | undefined): TokenQuota | undefined {
    const rights = token === undefined ? undefined : this.store.find(hashToken(token));
    return rights === undefined || this.store.isExpired(rights.token) ? undefined : rights.quota;
  }

  /** Whether an HTTP socket may stay open after a request without a valid token. */
  keepsSocket(address: string, port: number): boolean {
    return this.sockets.keep(address, port, this.clock.monotonicMs());
  }

  /** Wraps `run`, so that each operation is authorized, confined to its token's names, and reported. */
  guard(run: Run): Run {
    return guardedRun(this, run);
  }

  /** Counts a denied request, and reports it to the observer. `refusal` must come from refusals.ts. */
  denied(operation: Operation, { rights, address }: Requester, refusal: ApiError): ApiError {
    const reason = refusal.details?.["reason"] as DenialReason;
    this.denials.set(reason, (this.denials.get(reason) ?? 0) + 1);
    this.observer?.denied({
      tokenId: rights?.token.id,
      label: rights?.token.label,
      address: address(),
      operation: operation.name,
      reason,
    });
    return refusal;
  }

  /** Ends the waiting requests and connections that their token no longer allows, and refreshes the token store. */
  tick(): void {
    const nowMs = this.clock.monotonicMs();
    this.store.follow();
    this.watches.check((operation, rights) => this.refusalOf(operation, rights, nowMs));
    this.store.tick();
  }

  private isWithin(rate: AddressRate, address: Requester["address"]): boolean {
    return rate.spend(address() ?? "", this.clock.monotonicMs());
  }

  /**
   * Looks up a token that this node does not know. Another node may have created it a moment ago, so the token counts
   * as unknown only after a read barrier.
   */
  private async lookUp(
    operation: Operation,
    requester: Requester,
    find: () => Rights | undefined,
    isUnadopted: () => boolean,
  ): Promise<Rights> {
    const { store } = this;
    if (!this.isWithin(this.lookupRate, requester.address)) {
      throw this.denied(operation, requester, new ApiError("limit", LOOKUP_RATE_EXCEEDED));
    }
    if (this.lookups >= nodeLimits.maxTokenLookups) {
      throw this.denied(operation, requester, unverified("too many unknown tokens are being checked: retry shortly"));
    }
    this.lookups++;
    const isVerified = store.isCurrent(this.clock.monotonicMs()) && (await store.verify());
    this.lookups--;
    const rights = find();
    if (rights !== undefined) return rights;
    if (!isVerified) throw this.denied(operation, requester, unverified(store.fault));
    throw this.denied(operation, requester, isUnadopted() ? unverified(store.obstacle) : unknownToken(store.hasAdmin));
  }

  private refusalOf(
    operation: Operation,
    rights: Rights | undefined,
    nowMs: number,
    input?: unknown,
  ): ApiError | undefined {
    const { store } = this;
    const { role, scope, alwaysNeedsToken = false } = operation.access;
    if (role === "none") return undefined;
    if (rights === undefined) return this.isRequired || alwaysNeedsToken ? badToken("missing") : undefined;
    store.follow();
    if (rights.isRevoked) return unknownToken(store.hasAdmin);
    if (store.isExpired(rights.token)) return expired(rights.token, this.clock.wallMs(), store.hasAdmin);
    if (!rights.hasRole(role) && !(rights.token.role === "backup" && operation.access.forBackups === true)) {
      return lacksRole(operation.name, role, store.hasAdmin, operation.access.forBackups);
    }
    if (scope !== "status" && !store.isCurrent(nowMs)) return unverified(store.fault);
    if (scope !== "status" && store.isProvisional) return unverified(store.obstacle);
    return input === undefined ? undefined : inputRefusal(operation, rights, input);
  }
}

/** The casts are safe: `operation()` has checked these functions against the schema that the input has passed. */
function inputRefusal({ name: operation, access }: Operation, rights: Rights, input: unknown): ApiError | undefined {
  const { raised, scope, names, also } = access;
  if (raised?.when(input as never) === true && !rights.hasRole(raised.role)) return lacksRole(raised.what, raised.role);
  if (!rights.isRestricted || scope === "status") return undefined;
  if (scope === "all") return restricted(operation);
  for (const name of names?.(input as never) ?? []) {
    if (!rights.allows(scope, name)) return lacksGrant(operation, scope, name);
  }
  for (const other of also ?? []) {
    const foreign = other.names(input as never).find((name) => !rights.allows(other.scope, name));
    if (foreign !== undefined) return lacksGrant(operation, other.scope, foreign);
  }
  return rights.rangesOf(scope).length === 0 ? lacksGrant(operation, scope) : undefined;
}
