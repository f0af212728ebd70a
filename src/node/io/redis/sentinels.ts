import type { Redis } from "ioredis";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { nodeLimits } from "../../limits.ts";
import { optionsFor, type RedisAddress, type RedisTopology } from "./address.ts";
import type { Inspected } from "./deployment.ts";
import { type Answer, decidePrimary, isFailover, namesKnownServer, type PrimaryDecision } from "./primary-decision.ts";
import type { ProbeConnections, Locator, RedisShard, ServerProblem } from "./probe-connections.ts";
import type { Recognizer } from "./recognizer.ts";
import { certificateRefusal, factsOfPairs } from "./server-checks.ts";

/**
 * Queries all sentinels for the primary, and follows the one that {@link decidePrimary} picks. A replaced primary
 * accepts writes for some seconds and then discards them. So this class also subscribes to the sentinels' failover
 * events, and queries at once when one arrives.
 */
export class Sentinels implements Locator {
  private followed: Answer | undefined;
  /** Since when most sentinels have named another primary while the followed one has not answered. */
  private lostSinceMs: number | undefined;
  /** A primary that the node has left without a failover. No sentinel will demote it, or move its data. */
  private abandoned: { readonly answer: Answer; seenAtMs: number } | undefined;

  constructor(
    private readonly address: RedisAddress,
    private readonly topology: Extract<RedisTopology, { type: "sentinel" }>,
    private readonly probes: ProbeConnections,
    private readonly recognizer: Recognizer,
    private readonly lostPrimaryMs: number,
    private readonly onLayout: (shards: readonly RedisShard[]) => void,
  ) {}

  async locate(): Promise<readonly ServerProblem[]> {
    const atStart = this.followed;
    const answers: Answer[] = [];
    const serverProblems: ServerProblem[] = [];
    const queries = this.topology.seeds.map(async (sentinel) => {
      try {
        const answer = await this.query(sentinel);
        answers.push(answer);
        // Follow a failover at once, without waiting for the other sentinels, which may not answer.
        if (isFailover(answer, this.followed, this.recognizer.known)) this.follow(answer);
      } catch (error) {
        serverProblems.push(this.toServerProblem(formatHostPort(sentinel), messageOf(error)));
      }
    });
    await Promise.all(queries);
    const accepted = (await this.isLoneStray(answers)) ? [] : this.recognizer.accepted(answers);
    const decision = await this.decide(atStart, accepted);
    // Calls overlap, so these answers may be older than a failover that has been followed meanwhile.
    const isCurrent = this.followed?.epoch === atStart?.epoch && this.followed?.primary === atStart?.primary;
    if (decision.type === "follow" && isCurrent) {
      if (decision.abandons !== undefined) this.abandoned = { answer: decision.abandons, seenAtMs: performance.now() };
      this.follow(decision.answer);
    }
    if (isCurrent) serverProblems.push(...this.conflictsOf(answers, accepted), ...(await this.secondPrimary()));
    return serverProblems.toSorted((a, b) => a.text.localeCompare(b.text));
  }

  /**
   * Inspects the present primary only if the decision depends on it, because inspecting a primary that is down waits
   * for a timeout.
   */
  private async decide(followed: Answer | undefined, accepted: readonly Answer[]): Promise<PrimaryDecision> {
    const { recognizer, lostPrimaryMs } = this;
    const view = { followed, accepted, known: recognizer.known, sentinels: this.topology.seeds.length, lostPrimaryMs };
    for (let inspected: Inspected | undefined; ;) {
      const next = decidePrimary({ ...view, inspected, lostSinceMs: this.lostSinceMs, nowMs: performance.now() });
      // Store this before any `await`. Otherwise it could overwrite the value that an overlapping call has reset in
      // `follow`.
      if (next.type === "stay") this.lostSinceMs = next.lostSinceMs;
      if (next.type !== "inspect") return next;
      inspected = await recognizer.inspect(next.present.source, next.present.shards);
    }
  }

  private async secondPrimary(): Promise<ServerProblem[]> {
    const { abandoned } = this;
    if (abandoned === undefined) return [];
    const { source, shards, primary } = abandoned.answer;
    const { recognition, isReplica } = await this.recognizer.inspect(source, shards);
    if (recognition === "unreadable" && performance.now() - abandoned.seenAtMs < nodeLimits.abandonedPrimaryMs)
      return [];
    if (recognition !== "own" || isReplica === true || primary === this.followed?.primary) {
      if (this.abandoned === abandoned) this.abandoned = undefined;
      return [];
    }
    abandoned.seenAtMs = performance.now();
    const text =
      `the sentinels have named ${this.followed?.primary} without a failover, but ${primary} is still a primary ` +
      "and may have later messages: lead the sentinels back to it with SENTINEL REMOVE and SENTINEL MONITOR, or stop it";
    return [{ text, kind: "conflict" }];
  }

  /**
   * Whether the URL's only sentinel names an unknown, empty primary while a known server still has the key that
   * identifies this node's deployment. No second sentinel could contradict a wrong answer, so the known servers are
   * checked instead.
   */
  private async isLoneStray([answer]: readonly Answer[]): Promise<boolean> {
    const { recognizer } = this;
    if (this.topology.seeds.length > 1 || answer?.recognition !== "blank" || namesKnownServer(answer, recognizer.known))
      return false;
    const inspected = await Promise.all(
      recognizer.knownServers.map((primary) => recognizer.inspect(primary, [{ primary, replicas: [] }])),
    );
    return inspected.some(({ recognition }) => recognition === "own");
  }

  private follow(answer: Answer): void {
    this.followed = answer;
    this.lostSinceMs = undefined;
    this.recognizer.remember(answer, answer.epoch);
    this.onLayout(answer.shards);
  }

  private conflictsOf(answers: readonly Answer[], accepted: readonly Answer[]): ServerProblem[] {
    const { followed } = this;
    const naming = ({ source, primary }: Answer): string => `${formatHostPort(source)} names ${primary}`;
    const refused = answers.filter((answer) => !accepted.includes(answer));
    const foreign = refused.filter(({ recognition }) => recognition === "foreign" || recognition === "blank");
    const texts = (accepted.length > 0 ? foreign : refused).map((answer) =>
      accepted.length > 0
        ? `the sentinel ${naming(answer)}, which belongs to another Redis deployment: remove it from --redis, or correct it`
        : this.recognizer.refusalOf(answer),
    );
    const others = answers.filter((answer) => !foreign.includes(answer));
    const primaries = new Set(others.map(({ primary }) => primary));
    const named = others.map(naming).toSorted().join(", ");
    const used = `this node uses ${followed?.primary ?? "none"}`;
    const remedy = "correct the wrong ones with SENTINEL REMOVE and SENTINEL MONITOR";
    if (primaries.size > 1) texts.push(`the sentinels disagree about the primary (${named}), and ${used}: ${remedy}`);
    else if (followed !== undefined && primaries.size === 1 && !primaries.has(followed.primary)) {
      const step = answers.length < this.topology.seeds.length ? "start the other sentinels" : remedy;
      texts.push(`the sentinels disagree with their earlier answers (${named}), and ${used}: ${step}`);
    }
    return [...new Set(texts)].map((text) => ({ text, kind: "conflict" }));
  }

  private async query(sentinel: HostPort): Promise<Answer> {
    const { masterName, credentials } = this.topology;
    const { username: _user, password: _password, ...options } = optionsFor(this.address, sentinel);
    // The epoch is read before the address, so that a new epoch is never paired with an old address. The address needs
    // its own command, because the one in the reply to `SENTINEL MASTER` lags during a failover.
    const queries = ["MASTER", "GET-MASTER-ADDR-BY-NAME", "REPLICAS"];
    const [master, [host, port], listed] = (await this.probes.query(
      { ...options, ...credentials, db: 0 },
      (redis) => Promise.all(queries.map((query) => redis.call("SENTINEL", query, masterName))),
      (redis) => this.listen(redis),
    )) as [string[], [string, string], string[][]];
    const replicas = listed
      .map(factsOfPairs)
      .filter((replica) => replica["ip"] !== host || replica["port"] !== port)
      .map((replica) => ({ host: replica["ip"] ?? "", port: Number(replica["port"]) }));
    const primary = { host, port: Number(port) };
    const layout = await this.recognizer.inspect(sentinel, [{ primary, replicas }]);
    return { ...layout, primary: formatHostPort(primary), epoch: Number(factsOfPairs(master)["config-epoch"]) };
  }

  /**
   * Subscribes to failover events. The sentinel that leads a failover publishes `+switch-master` only at its end, but
   * `+promoted-slave` as soon as the new primary is promoted.
   */
  private listen(redis: Redis): void {
    redis.on("message", () => void this.locate());
    // If the ACL forbids the subscription, the periodic query still finds the new primary.
    redis.subscribe("+switch-master", "+promoted-slave").catch(() => {});
  }

  private toServerProblem(sentinel: string, reason: string): ServerProblem {
    const refusal = (text: string): ServerProblem => ({ text: `the sentinel ${sentinel} ${text}`, kind: "refusal" });
    if (reason.includes("No such master")) {
      return refusal(`knows no master named ${JSON.stringify(this.topology.masterName)}: see SENTINEL MASTERS`);
    }
    if (/^(NOAUTH|WRONGPASS)/.test(reason)) {
      return refusal("denies access: check MUFAKAT_REDIS_SENTINEL_USER and MUFAKAT_REDIS_SENTINEL_PASSWORD");
    }
    if (reason.startsWith("NOPERM")) {
      return refusal("denies permissions: allow +sentinel|master +sentinel|get-master-addr-by-name +sentinel|replicas");
    }
    const rejection = certificateRefusal(reason);
    if (rejection !== undefined) return refusal(rejection);
    if (!reason.startsWith("ERR unknown command")) {
      return { text: `the sentinel ${sentinel} is unreachable: ${reason}`, kind: "passing" };
    }
    return { text: `${sentinel} is not a sentinel: name the sentinels' ports, or use redis://`, kind: "refusal" };
  }
}
