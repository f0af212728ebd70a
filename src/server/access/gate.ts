import type { ApiError } from "../../api/errors.ts";
import { assert } from "../../kernel/assert.ts";
import { limits } from "../../kernel/limits.ts";
import type { Run } from "../dispatch/handler.ts";
import { reportIfAdministrative } from "./acts.ts";
import { AddressRate, TokenlessSockets } from "./addresses.ts";
import { guardedRun } from "./guarded-run.ts";
import { type AccessObserver, DENIAL_REASONS, type DenialReason } from "./observer.ts";
import { type Fields, policy, type Rule } from "./policy.ts";
import {
  badToken,
  expired,
  lacksGrant,
  lacksRole,
  lacksRule,
  overLimit,
  overRate,
  restricted,
  unknownToken,
  unverified,
} from "./refusals.ts";
import type { Rights } from "./rights.ts";
import { hashToken, isWellFormed } from "./secret.ts";
import type { TokenShare } from "./token-share.ts";
import type { TokenStore, TokenStoreOptions } from "./token-store.ts";
import { Watches } from "./watches.ts";

/** These need no token, and have large replies. */
const PAGES: ReadonlySet<string> = new Set(["node.docs", "node.dashboard"]);

/** The sender of an HTTP request, or the client of a connection. */
export interface Requester {
  readonly token: string | undefined;
  /** Undefined without a token. */
  readonly rights: Rights | undefined;
  readonly address: () => string | undefined;
}

/** A wait or a connection that must not outlive its token. */
export interface Watch {
  readonly operation: string;
  readonly rights: Rights;
  end(refusal: ApiError): void;
}

/**
 * Decides requests by the policy table. A transport calls {@link authenticate} before it reads any input, and runs the
 * operation through {@link guard}, which checks the token again together with the names in the input. A node with
 * `--tokens off` has no gate.
 */
export class AccessGate {
  observer: AccessObserver | undefined;
  readonly denials = new Map<DenialReason, number>(DENIAL_REASONS.map((reason) => [reason, 0]));
  readonly watches: Watches = new Watches();
  /** Requests with a token that continued work from before it, which a node that requires tokens would not allow. */
  unlabelledRequests = 0;
  private lookups = 0;
  private readonly lookupRate = new AddressRate(limits.maxAddressLookups);
  private readonly pageRate = new AddressRate(limits.maxAddressPageRequests);
  private readonly sockets = new TokenlessSockets();

  /** @param isRequired false to serve requests without a token too */
  constructor(
    readonly store: TokenStore,
    readonly isRequired: boolean,
    private readonly clock: TokenStoreOptions["clock"],
  ) {
    store.onAdopted = (id) => {
      const node = { tokenId: undefined, label: undefined, address: undefined };
      void this.observer?.acted({ ...node, operation: "tokens.adopt", input: { id }, result: "ok" });
    };
  }

  /** Checks the token and its role. @returns a promise only for a token that this node does not know @throws {ApiError} */
  authenticate(
    operation: string,
    token: string | undefined,
    address: Requester["address"],
  ): Requester | Promise<Requester> {
    if (token === undefined || policy.get(operation)?.role === "none") {
      if (PAGES.has(operation) && !this.knows(token) && !this.isWithin(this.pageRate, address)) {
        throw overLimit("maxAddressPageRequests");
      }
      return this.recheck(operation, { token: undefined, rights: undefined, address });
    }
    const hash = hashToken(token);
    const requester = { token, rights: this.store.find(hash), address };
    if (requester.rights !== undefined) return this.recheck(operation, requester);
    if (!isWellFormed(token)) throw this.denied(operation, requester, badToken("malformed"));
    if (!this.isWithin(this.lookupRate, address)) {
      throw this.denied(operation, requester, overLimit("maxAddressLookups", "unverified"));
    }
    return this.lookUp(operation, requester, hash);
  }

  /** Repeats the checks of {@link authenticate}. @throws {ApiError} */
  recheck(operation: string, requester: Requester): Requester {
    const refusal = this.refusalOf(operation, requester.rights, this.clock.monotonicMs());
    if (refusal !== undefined) throw this.denied(operation, requester, refusal);
    return requester;
  }

  /** Checks everything, and counts the request. @returns false if it may only renew or acknowledge @throws {ApiError} */
  authorize(operation: string, requester: Requester, input: Fields): boolean {
    const { rights } = requester;
    const nowMs = this.clock.monotonicMs();
    const refusal = this.refusalOf(operation, rights, nowMs, input);
    if (refusal !== undefined) throw this.denied(operation, requester, refusal);
    if (rights === undefined || rights.token.rate === 0) return true;
    const { spared, role } = policy.get(operation) ?? {};
    if (spared === true || role === "none" || rights.spend(nowMs)) return true;
    if (spared === "renewals") return false;
    throw this.denied(operation, requester, overRate(rights.token));
  }

  /** The whole check for a fast path. After `false`, the router must decide the request and report any denial. */
  admits(operation: string, token: string | undefined, input: Fields): boolean {
    const rights = token === undefined ? undefined : this.store.find(hashToken(token));
    if (token !== undefined && rights === undefined) return false;
    const nowMs = this.clock.monotonicMs();
    return this.refusalOf(operation, rights, nowMs, input) === undefined && rights?.spend(nowMs) !== false;
  }

  /** Whether the token exists and has not expired, or none is sent and none is needed. */
  knows(token: string | undefined): boolean {
    return token === undefined ? !this.isRequired : this.shareOf(token) !== undefined;
  }

  /** @returns undefined unless the token exists and has not expired */
  shareOf(token: string | undefined): TokenShare | undefined {
    const rights = token === undefined ? undefined : this.store.find(hashToken(token));
    return rights === undefined || this.store.isExpired(rights.token) ? undefined : rights.share;
  }

  /** Whether an HTTP socket may stay open after a request without a valid token. */
  keepsSocket(address: string, port: number): boolean {
    return this.sockets.keep(address, port, this.clock.monotonicMs());
  }

  /** Wraps `run`, so that each operation is authorized, confined to its token's names, and reported. */
  guard(run: Run): Run {
    return guardedRun(this, run);
  }

  /** Authorizes and reports a request whose route builds its own response. */
  async serve(
    operation: string,
    requester: Requester | undefined,
    input: Fields,
    respond: () => Promise<Response>,
  ): Promise<Response> {
    assert(requester !== undefined, "a transport authenticates each request");
    this.authorize(operation, requester, input);
    return await reportIfAdministrative(this.observer, operation, requester, input, respond);
  }

  /** Counts and reports a refusal from refusals.ts. */
  denied(operation: string, { rights, address }: Requester, refusal: ApiError): ApiError {
    const reason = refusal.details?.["reason"] as DenialReason;
    this.denials.set(reason, (this.denials.get(reason) ?? 0) + 1);
    this.observer?.denied({
      tokenId: rights?.token.id,
      label: rights?.token.label,
      address: address(),
      operation,
      reason,
    });
    return refusal;
  }

  /** Ends the waits and connections whose token no longer allows them, and keeps the store current. */
  tick(): void {
    const nowMs = this.clock.monotonicMs();
    this.store.follow();
    this.watches.check((operation, rights) => this.refusalOf(operation, rights, nowMs));
    this.store.tick();
  }

  private isWithin(rate: AddressRate, address: Requester["address"]): boolean {
    return rate.spend(address() ?? "", this.clock.monotonicMs());
  }

  /** Another node may have created the token a moment ago, so only a read barrier proves that it is unknown. */
  private async lookUp(operation: string, requester: Requester, hash: string): Promise<Requester> {
    const { store } = this;
    if (this.lookups >= limits.maxTokenLookups) {
      throw this.denied(operation, requester, unverified("too many unknown tokens are being checked: retry shortly"));
    }
    this.lookups++;
    const isVerified = store.isCurrent(this.clock.monotonicMs()) && (await store.verify());
    this.lookups--;
    const rights = store.find(hash);
    if (rights !== undefined) return this.recheck(operation, { ...requester, rights });
    if (!isVerified) throw this.denied(operation, requester, unverified(store.fault));
    const isEarly = store.unadopted?.hash === hash;
    throw this.denied(operation, requester, isEarly ? unverified(store.obstacle) : unknownToken(store.hasAdmin));
  }

  private refusalOf(
    operation: string,
    rights: Rights | undefined,
    nowMs: number,
    input?: Fields,
  ): ApiError | undefined {
    const { store } = this;
    const rule = policy.get(operation);
    if (rule === undefined) return lacksRule(operation);
    if (rule.role === "none") return undefined;
    if (rights === undefined)
      return this.isRequired || operation.startsWith("tokens.") ? badToken("missing") : undefined;
    store.follow();
    if (rights.isRevoked) return unknownToken(store.hasAdmin);
    if (store.isExpired(rights.token)) return expired(rights.token, this.clock.wallMs(), store.hasAdmin);
    if (!rights.hasRole(rule.role)) return lacksRole(operation, rule.role, store.hasAdmin);
    if (rule.scope !== "status" && !store.isCurrent(nowMs)) return unverified(store.fault);
    if (rule.scope !== "status" && store.isProvisional) return unverified(store.obstacle);
    return input && inputRefusal(operation, rule, rights, input);
  }
}

function inputRefusal(operation: string, rule: Rule, rights: Rights, input: Fields): ApiError | undefined {
  const { raised, scope, names } = rule;
  if (raised?.when(input) === true && !rights.hasRole(raised.role)) return lacksRole(raised.what, raised.role);
  if (!rights.isRestricted || scope === "status") return undefined;
  if (scope === "all") return restricted(operation);
  for (const name of names?.(input) ?? []) {
    if (!rights.allows(scope, name)) return lacksGrant(operation, scope, name ?? "*");
  }
  return rights.rangesOf(scope).length === 0 ? lacksGrant(operation, scope) : undefined;
}
