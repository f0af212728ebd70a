import type { Redis } from "ioredis";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { optionsFor, type RedisAddress, type RedisTopology } from "./address.ts";
import { type Inspected, isKnownServer, serversOf } from "./deployment.ts";
import {
  type ProbeConnections,
  type Locator,
  messageOf,
  type RedisShard,
  type ServerProblem,
} from "./probe-connections.ts";
import type { Recognizer } from "./recognizer.ts";
import { certificateRefusal, factsOfPairs } from "./server-checks.ts";

interface Answer extends Inspected {
  /** The address of the primary. */
  readonly primary: string;
  /** Each failover raises it. Sentinels that restart from fresh files count from 0 again. */
  readonly epoch: number;
}

/**
 * Asks all sentinels for the primary, and follows the answer with the highest epoch. A replaced primary accepts writes
 * for some seconds and then discards them, so a sentinel's event makes this ask at once.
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
    const asked = this.topology.seeds.map(async (sentinel) => {
      try {
        const answer = await this.ask(sentinel);
        answers.push(answer);
        // A failover must not wait for a silent sentinel.
        if (this.isFailover(answer)) this.follow(answer);
      } catch (error) {
        serverProblems.push(this.toServerProblem(formatHostPort(sentinel), messageOf(error)));
      }
    });
    await Promise.all(asked);
    const accepted = (await this.isLoneStray(answers)) ? [] : this.recognizer.accepted(answers);
    const [best] = ranked(accepted);
    const before = atStart ?? this.rememberedAfter(best);
    const isBetter =
      best !== undefined &&
      (before === undefined ||
        (atStart === undefined && this.isUnanimous(best, accepted) && !(await this.isWorkingPrimary(before))) ||
        (await this.outranks(best, before, accepted)));
    // Calls overlap, so these answers may be older than a failover that has been followed meanwhile.
    const isCurrent = this.followed?.epoch === atStart?.epoch && this.followed?.primary === atStart?.primary;
    if (isCurrent && isBetter) {
      const isFailover = before === undefined || best.epoch > before.epoch;
      if (!isFailover && best.primary !== before.primary)
        this.abandoned = { answer: before, seenAtMs: performance.now() };
      this.follow(best);
    } else if (isCurrent && before !== undefined) {
      if (best?.primary === before.primary) this.follow({ ...best, epoch: before.epoch });
      else if (atStart === undefined) this.follow(before);
    }
    if (isCurrent) serverProblems.push(...this.conflictsOf(answers, accepted), ...(await this.secondPrimary()));
    return serverProblems.toSorted((a, b) => a.text.localeCompare(b.text));
  }

  /** The primary that this node followed before it restarted, if it was named in a later epoch than that of `best`. */
  private rememberedAfter(best: Answer | undefined): Answer | undefined {
    const {
      epoch,
      shards: [[primary, ...replicas] = []],
    } = this.recognizer.known;
    if (best === undefined || primary === undefined || epoch === undefined || epoch <= best.epoch) return undefined;
    return {
      source: primary,
      shards: [{ primary, replicas }],
      recognition: "own",
      primary: formatHostPort(primary),
      epoch,
    };
  }

  /** While a node was down, its sentinels may have been reset and have made a failover with a lower epoch. */
  private isUnanimous(best: Answer, accepted: readonly Answer[]): boolean {
    const votes = accepted.filter(({ primary }) => primary === best.primary).length;
    return votes > 1 && votes === this.topology.seeds.length && best.isReplica === false;
  }

  private async isWorkingPrimary({ source, shards }: Answer): Promise<boolean> {
    const { recognition, isReplica } = await this.recognizer.inspect(source, shards);
    return (recognition === "own" || recognition === "new") && isReplica !== true;
  }

  private async secondPrimary(): Promise<ServerProblem[]> {
    const { abandoned } = this;
    if (abandoned === undefined) return [];
    const { source, shards, primary } = abandoned.answer;
    const { recognition, isReplica } = await this.recognizer.inspect(source, shards);
    if (recognition === "unreadable" && performance.now() - abandoned.seenAtMs < limits.abandonedPrimaryMs) return [];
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

  private isFailover(answer: Answer): boolean {
    const { epoch, recognition, isReplica } = answer;
    if (this.followed === undefined || epoch <= this.followed.epoch || isReplica === true) return false;
    return recognition === "own" || (recognition === "new" && this.namesKnownServer(answer));
  }

  private namesKnownServer({ shards }: Answer): boolean {
    return shards.some(({ primary }) => isKnownServer(this.recognizer.known, primary));
  }

  /** No other sentinel can contradict the URL's only one. If it names a new, empty primary, the known servers are asked instead. */
  private async isLoneStray([answer]: readonly Answer[]): Promise<boolean> {
    const { recognizer } = this;
    if (this.topology.seeds.length > 1 || answer?.recognition !== "blank" || this.namesKnownServer(answer))
      return false;
    const inspected = await Promise.all(
      recognizer.knownServers.map((primary) => recognizer.inspect(primary, [{ primary, replicas: [] }])),
    );
    return inspected.some(({ recognition }) => recognition === "own");
  }

  /**
   * Without a higher epoch, an answer may come from a sentinel that has missed the last failover. Going back to its
   * primary would lose confirmed writes, so even a majority cannot take the node off a promoted primary that works,
   * or that may only be stalled or restarting.
   */
  private async outranks(best: Answer, followed: Answer, accepted: readonly Answer[]): Promise<boolean> {
    if (best.epoch > followed.epoch) return true;
    const isMajority = 2 * accepted.length > this.topology.seeds.length;
    if (best.primary === followed.primary) return isMajority;
    const isReplaced = best.epoch === followed.epoch || this.isForgotten(followed, accepted);
    // Sentinels that restart from their first files may name a server that is a replica by now, or is down.
    if (isMajority && isReplaced && best.isReplica === false) return true;
    const { isReplica, recognition } = await this.recognizer.inspect(followed.source, followed.shards);
    if (isReplica === true || recognition === "foreign") return true;
    const isGone = isMajority && recognition !== "own" && recognition !== "new";
    this.lostSinceMs = isGone ? (this.lostSinceMs ?? performance.now()) : undefined;
    return this.lostSinceMs !== undefined && performance.now() - this.lostSinceMs >= this.lostPrimaryMs;
  }

  /**
   * Whether all sentinels answer, and none knows the followed primary, which they will therefore never demote. A sentinel
   * that has only missed the failover lists it as a replica.
   */
  private isForgotten(followed: Answer, accepted: readonly Answer[]): boolean {
    const servers = accepted.flatMap(({ shards }) => shards.flatMap(serversOf)).map(formatHostPort);
    return accepted.length === this.topology.seeds.length && !servers.includes(followed.primary);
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

  private async ask(sentinel: HostPort): Promise<Answer> {
    const { masterName, credentials } = this.topology;
    const { username: _user, password: _password, ...options } = optionsFor(this.address, sentinel);
    // The epoch is read before the address, so that a new epoch is never paired with an old address. The address needs
    // its own command, because the one in MASTER lags during a failover.
    const questions = ["MASTER", "GET-MASTER-ADDR-BY-NAME", "REPLICAS"];
    const [master, [host, port], listed] = (await this.probes.ask(
      { ...options, ...credentials, db: 0 },
      (redis) => Promise.all(questions.map((question) => redis.call("SENTINEL", question, masterName))),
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

  /** The sentinel that leads a failover announces the switch only at its end, but the promotion at once. */
  private listen(redis: Redis): void {
    redis.on("message", () => void this.locate());
    // Without the permission, the periodic question finds the new primary.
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

/** The best answer first. The order does not depend on the node, so all nodes that get the same answers use the same primary. */
function ranked(answers: readonly Answer[]): Answer[] {
  const votesFor = ({ primary }: Answer): number => answers.filter((answer) => answer.primary === primary).length;
  return answers.toSorted(
    (a, b) =>
      Number(a.isReplica === true) - Number(b.isReplica === true) ||
      b.epoch - a.epoch ||
      votesFor(b) - votesFor(a) ||
      Number(a.primary > b.primary) - Number(a.primary < b.primary),
  );
}
