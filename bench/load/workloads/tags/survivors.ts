import { connect } from "../../../../src/library/client/index.ts";
import { forEachNumber } from "../../clients/closed-loop.ts";
import type { Load } from "../../rounds/workload.ts";
import { loopbackUrl } from "../../servers/loopback.ts";
import { startMufakat } from "../../servers/mufakat.ts";

const OUTSTANDING = 64;

/**
 * Measures the share of entries that a new cluster still serves after a node was killed. A namespace loses all its
 * entries or only some, so this is the mean of many.
 *
 * @param tagsOf undefined for plain keys
 */
export function survivors(tagsOf: ((id: number) => string[]) | undefined): Load {
  let turns = 0;
  return async (stage) => {
    const count = stage.sized(6_000);
    const cluster = await startMufakat(stage, 3);
    try {
      await using client = connect(cluster.ports.map(loopbackUrl));
      const probe = (at: number) => client.cache(`probe-${at}`).delete({ repeatable: true });
      // Until the client has a link to each node, its first node would get all entries.
      await forEachNumber(OUTSTANDING, 10 * OUTSTANDING, probe);
      const run = crypto.randomUUID();
      const namespaceOf = (at: number) => client.cacheNamespace(`${run}-${at % 60}`);
      await forEachNumber(OUTSTANDING, count, (at) =>
        tagsOf ? namespaceOf(at).set(String(at), at, { tags: tagsOf(at) }) : client.cache(`${run}-${at}`).set(at),
      );
      await cluster.kill(cluster.members[turns++ % 3]!);
      // Reads can miss until the nodes have a leader and their leases again. Writes wait for that.
      await forEachNumber(OUTSTANDING, OUTSTANDING, probe);
      let hits = 0;
      await forEachNumber(OUTSTANDING, count, async (at) => {
        const value = await (tagsOf ? namespaceOf(at).get(String(at)) : client.cache(`${run}-${at}`).get());
        if (value !== undefined) hits++;
      });
      return { value: (100 * hits) / count };
    } finally {
      await cluster.killAll();
    }
  };
}
