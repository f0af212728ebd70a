import { formatHostPort, type HostPort, isSameAddress } from "../../../api/text/addresses.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { optionsFor, type RedisAddress } from "./address.ts";
import { readSlots } from "./cluster-slots.ts";
import type { Inspected } from "./deployment.ts";
import type { ProbeConnections, Locator, RedisShard, ServerProblem } from "./probe-connections.ts";
import type { Recognizer } from "./recognizer.ts";
import { barredBy } from "./server-checks.ts";

/** One server's reply to `CLUSTER SLOTS`: the shards that it lists, a problem, or both. */
interface Answer {
  readonly layout?: Inspected;
  readonly serverProblem?: ServerProblem | undefined;
}

const NO_HOST_NAME: ServerProblem = {
  text: "the Cluster prefers host names, but a server has none, so nodes use its IP address: set its cluster-announce-hostname",
  kind: "passing",
};

/**
 * Finds the primaries of a Redis Cluster. Each poll takes the layout from the next server in rotation, so that one dead
 * or isolated server cannot hide a failover. Each poll also queries all seeds (the servers in the URL), so that the
 * node can report a seed that has joined another Cluster.
 */
export class ClusterLocator implements Locator {
  private hasLayout = false;
  private turn = 0;

  constructor(
    private readonly address: RedisAddress,
    private readonly seeds: readonly HostPort[],
    private readonly probes: ProbeConnections,
    private readonly recognizer: Recognizer,
    private readonly onLayout: (shards: readonly RedisShard[]) => void,
  ) {}

  async locate(): Promise<readonly ServerProblem[]> {
    const { seeds, recognizer, hasLayout } = this;
    const others = recognizer.knownServers.filter((server) => !this.isSeed(server));
    // The servers in the URL stay in the rotation, because all discovered addresses may change at once.
    const servers = [...seeds, ...others];
    const due = servers[this.turn++ % servers.length];
    const queryServer = async (server: HostPort): Promise<Answer> => {
      const answer = await this.queryServer(server);
      if (answer.layout?.recognition === "own" && (server === due || !this.hasLayout)) this.follow(answer.layout);
      return answer;
    };
    const isQueriedFirst = (server: HostPort): boolean => !hasLayout || server === due || seeds.includes(server);
    const answers = await Promise.all(servers.filter(isQueriedFirst).map(queryServer));
    const layoutsOf = (): Inspected[] => answers.flatMap(({ layout }) => layout ?? []);
    if (layoutsOf().length > 0 && !layoutsOf().some(({ recognition }) => recognition === "own")) {
      // None of the answers so far is from this node's Cluster. Query the remaining known servers too, because another
      // Cluster may be accepted only if none of them still belongs to this node's.
      answers.push(
        ...(await Promise.all(
          servers.filter((server) => !isQueriedFirst(server)).map((each) => this.queryServer(each)),
        )),
      );
    }
    const layouts = layoutsOf();
    const accepted = recognizer.accepted(layouts);
    if (accepted[0] !== undefined && accepted[0].recognition !== "own") this.follow(accepted[0]);

    const refused = layouts.filter((layout) => !accepted.includes(layout) && this.isSeed(layout.source));
    const serverProblems = answers.slice(0, seeds.length).flatMap(({ layout, serverProblem }) =>
      // Report a server that did not list the Cluster's shards only while this node has no such list. Afterwards, the
      // checks of the primaries and replicas report a server that is down.
      serverProblem && (layout === undefined ? !hasLayout : accepted.includes(layout)) ? serverProblem : [],
    );
    serverProblems.push(...refused.map((layout) => this.conflictOf(layout, accepted.length > 0)));
    return [...new Map(serverProblems.map((serverProblem) => [serverProblem.text, serverProblem])).values()];
  }

  private isSeed(server: HostPort): boolean {
    return this.seeds.some((seed) => isSameAddress(seed, server));
  }

  private follow(layout: Inspected): void {
    this.hasLayout = true;
    this.recognizer.remember(layout);
    this.onLayout(layout.shards);
  }

  private async queryServer(server: HostPort): Promise<Answer> {
    const shown = formatHostPort(server);
    try {
      const options = optionsFor(this.address, server);
      const { shards, lacksEndpoints } = await this.probes.query(options, (redis) => readSlots(redis, server));
      const serverProblem = lacksEndpoints ? NO_HOST_NAME : undefined;
      if (shards.length > 0) return { layout: await this.recognizer.inspect(server, shards), serverProblem };
      return {
        serverProblem: serverProblem ?? { text: `${shown} knows no slots: create the Cluster`, kind: "passing" },
      };
    } catch (error) {
      const reason = messageOf(error);
      const refusal = this.refusalOf(shown, reason);
      if (refusal !== undefined) return { serverProblem: { text: refusal, kind: "refusal" } };
      return { serverProblem: { text: `${shown} is unreachable: ${reason}`, kind: "passing" } };
    }
  }

  private conflictOf(layout: Inspected, hasOwn: boolean): ServerProblem {
    if (!hasOwn) return { text: this.recognizer.refusalOf(layout), kind: "conflict" };
    const text = `${formatHostPort(layout.source)} belongs to another Redis Cluster, which this node does not use: remove it from --redis`;
    return { text, kind: "conflict" };
  }

  private refusalOf(shown: string, reason: string): string | undefined {
    if (/cluster support disabled|unknown command/.test(reason))
      return `${shown} is not part of a Cluster: use redis://`;
    if (!reason.startsWith("NOPERM")) return barredBy(reason, shown)?.slice(0, -1);
    return `${shown} hides its slots: ACL SETUSER ${this.address.options.username ?? "default"} +cluster|slots`;
  }
}
