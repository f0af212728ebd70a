/** An outage in which no event was lost ends no listener, although an unused topic leaves no trace (rules E2, T1). */
import { simulate, simulatedLauncher } from "../support/simulated/simulate.ts";
import { expect, test } from "bun:test";
import { connect } from "../../src/library/client/index.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { eventually } from "../support/eventually.ts";

/** Longer than an unused topic is kept. */
const OUTAGE_MS = 6 * 60_000;

test.each([
  ["all nodes", 3],
  ["a majority", 2],
])("a listener without onGap outlasts a long outage of %s", (_, count) =>
  simulate(1, async () => {
    await using nodes = await ProcessCluster.start({ size: 3, launcher: simulatedLauncher() });
    await nodes.featureLevelRaised();
    await using cluster = connect(nodes.ids.map((id) => nodes.url(id)));
    const seen: unknown[] = [];
    const listener = await cluster.topic("quiet").listen((data) => void seen.push(data), { onError() {} });
    listener.closed.catch((error: unknown) => seen.push(error));
    // These events are newer than the listener's position, and some are in its shard.
    for (let other = 0; other < 40; other++) await cluster.topic(`other-${other}`).publish(other);
    const stopped = nodes.ids.slice(0, count);
    for (const id of stopped) await nodes.kill(id);
    await Bun.sleep(OUTAGE_MS);
    for (const id of stopped) nodes.startNode(id);
    for (const id of stopped) await nodes.ready(id);
    await cluster.topic("quiet").publish("after the outage");
    await eventually(() => seen.length > 0, { what: "the event", deadlineMs: 60_000 });
    expect(seen).toEqual(["after the outage"]);
  }),
);
