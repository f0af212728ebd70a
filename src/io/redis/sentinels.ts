import type { Redis } from "ioredis";
import { formatHostPort, type HostPort } from "../../kernel/addresses.ts";
import { optionsFor, type RedisAddress, type RedisTopology } from "./address.ts";
import { type Informants, type Locator, messageOf, type RedisShard, type Trouble } from "./informants.ts";
import { factsOfPairs } from "./server-checks.ts";

interface Answer extends RedisShard {
  /** Each failover raises it. */
  readonly epoch: number;
}

/**
 * Asks all sentinels for the primary, and follows the answer with the highest epoch. A replaced primary accepts writes
 * for some seconds and then discards them, so a sentinel's event makes this ask at once.
 */
export class Sentinels implements Locator {
  private followed: Answer | undefined;

  constructor(
    private readonly address: RedisAddress,
    private readonly topology: Extract<RedisTopology, { type: "sentinel" }>,
    private readonly informants: Informants,
    private readonly onLayout: (shards: readonly RedisShard[]) => void,
  ) {}

  async locate(): Promise<readonly Trouble[]> {
    const { seeds } = this.topology;
    const epoch = this.followed?.epoch;
    const answers: Answer[] = [];
    const troubles: Trouble[] = [];
    const asked = seeds.map(async (sentinel) => {
      try {
        const answer = await this.ask(sentinel);
        answers.push(answer);
        const { followed } = this;
        const isSame = answer.epoch === followed?.epoch && isSamePrimary(answer, followed);
        if (isSame || answer.epoch > (followed?.epoch ?? -1)) this.follow(answer);
      } catch (error) {
        troubles.push(this.troubleOf(formatHostPort(sentinel), messageOf(error)));
      }
    });
    await Promise.all(asked);
    // Sentinels that were set up again count from epoch 0. Only a unanimous answer tells them from outdated ones.
    const [newest] = answers.toSorted((a, b) => b.epoch - a.epoch);
    const isUnanimous = newest && troubles.length === 0 && answers.every((each) => isSamePrimary(each, newest));
    if (isUnanimous === true && epoch === this.followed?.epoch) this.follow(newest);
    return troubles.toSorted((a, b) => a.text.localeCompare(b.text));
  }

  private follow(answer: Answer): void {
    this.followed = answer;
    this.onLayout([answer]);
  }

  private async ask(sentinel: HostPort): Promise<Answer> {
    const { masterName, credentials } = this.topology;
    const { username: _user, password: _password, ...options } = optionsFor(this.address, sentinel);
    // The epoch comes first: with a newer address it is harmless. The address in MASTER lags during a failover.
    const questions = ["MASTER", "GET-MASTER-ADDR-BY-NAME", "REPLICAS"];
    const [master, [host, port], listed] = (await this.informants.ask(
      { ...options, ...credentials },
      (redis) => Promise.all(questions.map((question) => redis.call("SENTINEL", question, masterName))),
      (redis) => this.listen(redis),
    )) as [string[], [string, string], string[][]];
    const replicas = listed
      .map(factsOfPairs)
      .filter((replica) => replica["ip"] !== host || replica["port"] !== port)
      .map((replica) => ({ host: replica["ip"] ?? "", port: Number(replica["port"]) }));
    return { primary: { host, port: Number(port) }, replicas, epoch: Number(factsOfPairs(master)["config-epoch"]) };
  }

  /** The sentinel that leads a failover announces the switch only at its end, but the promotion at once. */
  private listen(redis: Redis): void {
    redis.on("message", () => void this.locate());
    // Without the permission, the periodic question finds the new primary.
    redis.subscribe("+switch-master", "+promoted-slave").catch(() => {});
  }

  private troubleOf(sentinel: string, reason: string): Trouble {
    const refusal = (text: string): Trouble => ({ text: `the sentinel ${sentinel} ${text}`, isRefusal: true });
    if (reason.includes("No such master")) {
      return refusal(`knows no master named ${JSON.stringify(this.topology.masterName)}: see SENTINEL MASTERS`);
    }
    if (/^(NOAUTH|WRONGPASS)/.test(reason)) {
      return refusal("denies access: check MUFAKAT_REDIS_SENTINEL_USER and MUFAKAT_REDIS_SENTINEL_PASSWORD");
    }
    if (reason.startsWith("NOPERM")) {
      return refusal("denies permissions: allow +sentinel|master +sentinel|get-master-addr-by-name +sentinel|replicas");
    }
    if (!reason.startsWith("ERR unknown command")) {
      return { text: `the sentinel ${sentinel} is unreachable: ${reason}`, isRefusal: false };
    }
    return { text: `${sentinel} is not a sentinel: name the sentinels' ports, or use redis://`, isRefusal: true };
  }
}

function isSamePrimary(one: RedisShard, other: RedisShard): boolean {
  return formatHostPort(one.primary) === formatHostPort(other.primary);
}
