import { ApiError } from "../../../../api/errors.ts";
import { isServed } from "../../../../core/kernel/feature-level.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import {
  type AccessChange,
  type AccessToken,
  confirmedBy,
  hasSeen,
  isVoided,
} from "../../../../core/control/access/table.ts";
import type { ControlMachine } from "../../../../core/control/control-machine.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { nodeLimits } from "../../../limits.ts";
import { expectResult } from "../groups/control-errors.ts";
import { type ControlGroup, GroupError } from "../groups/control-group.ts";
import { sleep } from "../base/promises.ts";
import { Rights } from "../handlers/rights.ts";
import { loadTokens, type SavedTokens, saveTokens } from "./saved-tokens.ts";
import { generateToken } from "./secret.ts";

export interface TokenStoreDependencies {
  readonly group: Pick<ControlGroup, "nodeId" | "submit" | "readBarrier" | "status">;
  readonly machine: Pick<ControlMachine, "access" | "featureLevel" | "hasKey" | "locks">;
  readonly clock: { monotonicMs(): number; wallMs(): number };
  /** The first admin token, from the access file, if the node has that file. */
  readonly first: AccessToken | undefined;
  /** The data directory. */
  readonly directory: string;
  readonly log: Pick<Logger, "info" | "warn">;
}

interface TokenRequest extends Pick<AccessToken, "role" | "allow" | "rate"> {
  readonly label: string | undefined;
  readonly lifeMs: number | undefined;
}

const VERIFY_EVERY_MS = 1_000;
const POLL_MS = 10;
const FAULTS: Readonly<Record<string, string>> = {
  disk_full: "its disk is full: free some space, or try another node",
  group_stopped: "its control group has stopped: see `mufakat status`, and try another node",
};

/**
 * One node's view of the cluster's tokens.
 *
 * The view is *current* for ten seconds from the start of a successful read barrier, and the node runs one every
 * second. Heartbeats would not prove enough: a node may hear its leader and still be far behind. After each change to
 * the tokens, the node writes the revision that it has applied to the log. These confirmations show on which nodes a
 * revocation is in force.
 */
export class TokenStore {
  onAdopted: (id: string) => void = () => {};
  /** Why the last read barrier failed, if the cause is on this node. */
  fault: string | undefined;
  private byHash = new Map<string, Rights>();
  private byId = new Map<string, Rights>();
  private revision = 0;
  private savedRevision = 0;
  private verifiedAtMs = Number.NEGATIVE_INFINITY;
  private barrier: Promise<boolean> | undefined;
  private nextBarrier: Promise<boolean> | undefined;
  private isSubmitting = false;

  constructor(private readonly deps: TokenStoreDependencies) {
    try {
      const saved = loadTokens(deps.directory);
      if (saved !== undefined) this.index(saved);
    } catch (error) {
      deps.log.warn({ error: String(error) }, "cannot read the saved tokens: all are refused until there is a leader");
      this.revision = Number.POSITIVE_INFINITY;
    }
    this.savedRevision = this.revision;
  }

  get machine(): TokenStoreDependencies["machine"] {
    return this.deps.machine;
  }

  /** The tokens that this node knows and that have not expired. */
  get valid(): AccessToken[] {
    this.follow();
    return Array.from(this.byHash.values(), ({ token }) => token).filter((token) => !this.isExpired(token));
  }

  get hasAdmin(): boolean {
    this.follow();
    return this.byHash.values().some(({ token }) => token.role === "admin" && !this.isExpired(token));
  }

  wallMs(): number {
    return this.deps.clock.wallMs();
  }

  /** Looks a token up by its hash, so that the timing of the lookup reveals nothing about any secret. */
  find(hash: string): Rights | undefined {
    this.follow();
    return this.byHash.get(hash);
  }

  findById(id: string): Rights | undefined {
    this.follow();
    return this.byId.get(id);
  }

  /** Updates this view from the state machine's token table, and marks the `Rights` of revoked tokens as revoked. */
  follow(): void {
    const access = this.deps.machine.access.table;
    if (access.revision > this.revision) this.index(access);
  }

  isCurrent(nowMs: number): boolean {
    return nowMs - this.verifiedAtMs < nodeLimits.maxTokenStalenessMs;
  }

  /**
   * Whether the cluster has never stored a token. The token of the access file then cannot have been revoked, so it may
   * read the status, though nothing else. An operator needs that to see which missing initial member keeps the feature
   * level too low for tokens.
   */
  get isProvisional(): boolean {
    return this.revision === 0;
  }

  isExpired({ expiresAtMs }: AccessToken): boolean {
    return expiresAtMs !== 0 && this.deps.clock.wallMs() >= expiresAtMs;
  }

  /** The token of the access file, or undefined once the cluster has stored it in the replicated token table. */
  get unadopted(): AccessToken | undefined {
    const { first, machine } = this.deps;
    const access = machine.access.table;
    if (first === undefined || access.adopted.length >= limits.maxAdoptedTokens) return undefined;
    return hasSeen(access, first.id) || isVoided(access, first) ? undefined : first;
  }

  /** The reason why this node cannot check tokens yet, or undefined if it can. */
  get obstacle(): string | undefined {
    const { machine, clock } = this.deps;
    if (!this.isCurrent(clock.monotonicMs())) return "the node has not verified its tokens with a leader";
    if (this.unadopted !== undefined) return "the token of the access file is not stored yet";
    return machine.access.table.revision === 0
      ? "the cluster has no token: start a node with --access FILE"
      : undefined;
  }

  /**
   * Waits until this node has applied all token changes made before the call. Concurrent calls share one read barrier.
   *
   * @returns false on failure
   */
  verify(): Promise<boolean> {
    if (this.barrier === undefined)
      return (this.barrier = this.passBarrier().finally(() => (this.barrier = undefined)));
    return (this.nextBarrier ??= this.barrier.then((hasPassed) => {
      this.nextBarrier = undefined;
      return hasPassed && this.verify();
    }));
  }

  /** Call several times a second, after ending the requests of revoked tokens. */
  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (this.barrier === undefined && nowMs - this.verifiedAtMs >= VERIFY_EVERY_MS) void this.verify();
    if (this.revision !== this.savedRevision) this.save();
    const change = this.isSubmitting || !this.isCurrent(nowMs) ? undefined : this.dueChange();
    if (change !== undefined) void this.submitDue(change);
  }

  async create({ label, lifeMs, ...terms }: TokenRequest): Promise<{ text: string; token: AccessToken }> {
    const createdAtMs = Math.floor(this.deps.clock.wallMs());
    const expiresAtMs = lifeMs === undefined ? 0 : createdAtMs + lifeMs;
    for (;;) {
      const { id, hash, text } = generateToken();
      const token = { id, hash, label: label ?? id, ...terms, createdAtMs, expiresAtMs };
      const result = await this.deps.group.submit({ type: "access", change: { kind: "create", token } });
      const isFull = result.type === "error" && result.code === "limit" && result.limit === "maxAccessTokens";
      if (isFull && (await this.makeRoom())) continue;
      // Revision 0 means that the table did not change, which happens only if the random id is taken. Try another.
      if (expectResult(result, "accessChanged").revision > 0) return { text, token };
    }
  }

  async list(): Promise<readonly AccessToken[]> {
    await this.deps.group.readBarrier();
    return this.deps.machine.access.table.tokens;
  }

  /** @returns the nodes that have not confirmed the revocation */
  async revoke(id: string): Promise<string[]> {
    const { group, machine, clock, log } = this.deps;
    const revision = await this.submit({ kind: "revoke", id });
    if (revision === 0) {
      const message = `No token has the id ${id}. It may be revoked already: see \`mufakat token ls\`.`;
      throw new ApiError("not_found", { message });
    }
    if (!this.hasAdmin) log.warn({ id }, 'no admin token is left: run "mufakat token bootstrap" to get one');
    const untilMs = clock.monotonicMs() + nodeLimits.revocationWaitMs;
    for (;;) {
      const others = group
        .status()
        .members.filter(({ nodeId }) => confirmedBy(machine.access.table, nodeId) < revision);
      const isOver = others.every(({ connected }) => !connected) || clock.monotonicMs() >= untilMs;
      if (isOver) return others.map(({ nodeId }) => nodeId);
      await sleep(POLL_MS);
    }
  }

  /**
   * Revokes the token that expired first. The state machine has no wall clock, so it cannot do that by itself.
   *
   * @returns false if the table is full of valid tokens
   */
  private async makeRoom(): Promise<boolean> {
    const { tokens } = this.machine.access.table;
    const [oldest] = tokens.filter((token) => this.isExpired(token)).sort((a, b) => a.expiresAtMs - b.expiresAtMs);
    if (oldest === undefined) return tokens.length < limits.maxAccessTokens;
    const { id, label } = oldest;
    const revision = await this.submit({ kind: "revoke", id });
    if (revision > 0) this.deps.log.info({ id, label }, "removed an expired token to make room for a new one");
    return true;
  }

  private index({ revision, tokens }: SavedTokens): void {
    const before = this.byHash;
    this.byHash = new Map(tokens.map((token) => [token.hash, before.get(token.hash) ?? new Rights(token)]));
    this.byId = new Map(this.byHash.values().map((rights) => [rights.token.id, rights]));
    for (const [hash, rights] of before) rights.isRevoked = !this.byHash.has(hash);
    this.revision = revision;
  }

  private async passBarrier(): Promise<boolean> {
    const { group, machine, clock, first } = this.deps;
    const startMs = clock.monotonicMs();
    try {
      await group.readBarrier();
      this.fault = undefined;
    } catch (error) {
      this.fault = error instanceof GroupError || error instanceof ApiError ? FAULTS[error.code] : undefined;
      return false;
    }
    // After the first read barrier, the applied state replaces the copy of the tokens that was saved on disk, even if
    // the copy has a higher revision.
    if (this.verifiedAtMs === Number.NEGATIVE_INFINITY) {
      const { revision, tokens } = machine.access.table;
      this.index({ revision, tokens: revision === 0 && first !== undefined ? [first] : tokens });
      this.warnIfVoided();
    }
    this.verifiedAtMs = startMs;
    return true;
  }

  private warnIfVoided(): void {
    const { first, machine, log } = this.deps;
    if (first === undefined || hasSeen(machine.access.table, first.id) || !isVoided(machine.access.table, first))
      return;
    log.warn(
      { id: first.id, created_at_ms: first.createdAtMs, voided_at_ms: machine.access.table.voidedAtMs },
      'the access file is ignored, because it predates a restore or recovery: use the token printed then, or check the clock and run "mufakat token bootstrap"',
    );
  }

  private save(): void {
    const { directory, log } = this.deps;
    this.savedRevision = this.revision;
    try {
      saveTokens(directory, { revision: this.revision, tokens: [...this.byHash.values()].map(({ token }) => token) });
    } catch (error) {
      log.warn({ error: String(error) }, "cannot save the tokens: after a restart, status may need a leader");
    }
  }

  private dueChange(): AccessChange | undefined {
    const { group, machine } = this.deps;
    const { unadopted, revision } = this;
    if (!isServed(machine.featureLevel)) return undefined;
    if (unadopted !== undefined) return { kind: "adopt", token: unadopted };
    return confirmedBy(machine.access.table, group.nodeId) < revision ? { kind: "confirm", revision } : undefined;
  }

  private async submitDue(change: AccessChange): Promise<void> {
    this.isSubmitting = true;
    // After a failure the change is still due, so the next tick repeats it.
    const revision = await this.submit(change).catch(() => 0);
    this.isSubmitting = false;
    if (change.kind !== "adopt" || revision === 0) return;
    this.deps.log.info({ id: change.token.id }, "adopted the admin token of the access file");
    this.onAdopted(change.token.id);
  }

  private async submit(change: AccessChange): Promise<number> {
    return expectResult(await this.deps.group.submit({ type: "access", change }), "accessChanged").revision;
  }
}
