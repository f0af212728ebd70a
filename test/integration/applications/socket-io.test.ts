import { expect, test } from "bun:test";
import { connect } from "../../../src/library/client/node.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { dropOut, hears, Sites } from "../../support/frameworks/socket-io.ts";

const PACKETS_PER_ROUND = 100;

test("Socket.IO clients get every packet once and in order, and one recovers, while each node is killed in turn", async () => {
  await using nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  const urls = nodes.ids.map((id) => nodes.url(id));
  await using oneClient = connect(urls);
  await using otherClient = connect(urls.toReversed());
  await using sites = new Sites();
  const recovery = { connectionStateRecovery: {} };
  const [one, other] = [await sites.start(oneClient, recovery), await sites.start(otherClient, recovery)];
  const [near, away] = [await sites.visit(one), await sites.visit(one)];
  const far = await sites.visit(other);
  // Both servers listen once each has had its own packet.
  other.io.to(far.socket.id!).emit("news", "ready");
  await hears(far, "ready");
  one.io.except(far.socket.id!).emit("news", "ready");
  await hears(away, "ready");
  const auth = await dropOut(away, one);

  const emitted: number[] = [];
  for (const id of nodes.ids) {
    let killed: Promise<void> | undefined;
    for (let count = 0; count < PACKETS_PER_ROUND; count++) {
      one.io.emit("news", emitted.push(emitted.length + 1));
      if (count === PACKETS_PER_ROUND / 2) killed = nodes.kill(id);
      await new Promise(setImmediate);
    }
    await Promise.all([killed, hears(near, emitted.length), hears(far, emitted.length)]);
    nodes.startNode(id);
    await nodes.ready(id);
  }

  expect(near.news).toEqual(["ready", ...emitted]);
  expect(far.news).toEqual(["ready", ...emitted]);
  expect((await sites.visit(other, "/", auth)).news).toEqual(emitted);
  expect(one.gaps + other.gaps).toBe(0);
}, 180_000);
