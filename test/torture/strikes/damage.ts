import type { Prng } from "../../../src/core/kernel/prng.ts";
import { eventually } from "../../support/eventually.ts";
import { flipBits, fileFor, loseEverything, loseFile, truncateFile } from "../damage.ts";
import { demand, replaced } from "./membership.ts";
import type { Strike, Striker } from "./strike.ts";

const REFUSED_MS = 20_000;

export const bitFlip = damageBy("bit-flip", (path, prng) => flipBits(path, prng));
export const truncate = damageBy("truncate-file", (path, prng) => truncateFile(path, prng));
export const lose = damageBy("lose-file", (path) => loseFile(path));

/**
 * Kills a node, damages one of its files and restarts it. The node must recover all its data, including terms and
 * votes. No other node is damaged until it has.
 */
function damageBy(kind: string, damage: (path: string, prng: Prng) => string): Strike {
  return async (striker, _fault, prng) => {
    const { cluster, members } = striker.tools;
    const id = striker.target(prng);
    await cluster.kill(id);
    const path = fileFor(cluster.node(id).dataDirectory, prng);
    const what = path === undefined ? "nothing to damage" : damage(path, prng);
    const detail = striker.announce(kind, `${id}: ${what}`);
    cluster.startNode(id);
    await disturb(striker, prng, id);
    const isWhole = await demand(striker, `${id} repairs itself after damage (${what})`, () => members.whole(id));
    // Replace the node, so that the run can continue and find other violations.
    if (!isWhole) await killAndReplace(striker, prng, id);
    return { nodes: [id], detail, ...(isWhole ? {} : { may_end: [id], renewed: [id] }) };
  };
}

/** Deletes both copies of a node's terms and votes. The node must refuse to start, and is then replaced. */
export const amnesia: Strike = async (striker, _fault, prng) => {
  const { cluster } = striker.tools;
  const id = striker.target(prng);
  await cluster.kill(id);
  const detail = striker.announce("amnesia", `${id}: ${loseEverything(cluster.node(id).dataDirectory)}`);
  cluster.startNode(id);
  await demand(striker, `${id}, which lost its vote, does not start`, async () => {
    await eventually(() => !cluster.runningIds.includes(id), { deadlineMs: REFUSED_MS, what: `${id} exits` });
    const node = cluster.node(id);
    if (node.process?.exitCode !== 78) throw new Error(`the node exited with code ${node.process?.exitCode}`);
    // The last output may arrive after the exit.
    await eventually(() => node.output.includes("cluster replace"), { what: `${id} names the remedy` });
  });
  await killAndReplace(striker, prng, id);
  return { nodes: [id], detail, may_end: [id], renewed: [id] };
};

async function killAndReplace(striker: Striker, prng: Prng, id: string): Promise<void> {
  await striker.tools.cluster.kill(id);
  await replaced(striker, prng, id);
}

/** Sometimes kills and restarts the leader during the node's repair. */
async function disturb(striker: Striker, prng: Prng, id: string): Promise<void> {
  const { cluster, members, observer } = striker.tools;
  const { leader } = observer;
  if (!prng.chance(0.4) || leader === undefined || leader === id || !members.ids.includes(leader)) return;
  await Bun.sleep(prng.int(500));
  await cluster.kill(leader);
  await striker.wait(prng.int(1_500));
  cluster.startNode(leader);
}
