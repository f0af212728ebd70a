import type { Prng } from "../../../src/core/kernel/prng.ts";
import { eventually } from "../../support/eventually.ts";
import type { RecoveryRecord } from "../history.ts";
import type { Strike, Striker } from "./strike.ts";

/** `shrink` adds a node first if the cluster has no more members than this. */
const MIN_MEMBERS = 3;
/** A node learns of its removal when it next reaches a peer. Network faults last only seconds. */
const TOLD_MS = 30_000;
/** The exit code of a refused node (EX_CONFIG). It cannot start again until a setting changes. */
const REFUSED = 78;

/** Adds a node. If there is no spare node, removes one first. */
export const grow: Strike = async (striker, _fault, prng) => {
  const { members } = striker.tools;
  const left = members.spare.length === 0 ? [await leave(striker, prng)] : [];
  const { id, detail } = await enter(striker, prng);
  return { nodes: [id], detail, without: [], members: members.ids, may_end: left, renewed: [...left, id] };
};

/** Removes a node, often the leader. If the cluster is at its minimum size, adds one first. */
export const shrink: Strike = async (striker, _fault, prng) => {
  const { members } = striker.tools;
  const joined = members.ids.length <= MIN_MEMBERS ? [(await enter(striker, prng)).id] : [];
  const id = striker.target(prng);
  const detail = striker.announce("shrink", `${id} leaves ${members.ids.length} nodes`);
  await leave(striker, prng, id);
  return { nodes: [id], detail, without: [], members: members.ids, may_end: [id], renewed: [...joined, id] };
};

/** Changes the queues' replica count, on more than three nodes. The moves go on during the next faults. */
export const replicas: Strike = async (striker, _fault, prng) => {
  const { members } = striker.tools;
  const joined = members.ids.length <= MIN_MEMBERS ? [(await enter(striker, prng)).id] : [];
  const count = members.replicaCount === "3" ? prng.pick(["5", "all"]) : "3";
  const detail = striker.announce("replicas", `${count} on ${members.ids.length} nodes`);
  await withLeaderCrash(striker, prng, () =>
    demand(striker, `the replica count becomes ${count}`, () => members.setReplicas(count, prng)),
  );
  return { nodes: joined, detail, without: [], members: members.ids, renewed: joined };
};

async function enter(striker: Striker, prng: Prng): Promise<{ readonly id: string; readonly detail: string }> {
  const { members } = striker.tools;
  const [id] = members.spare;
  if (id === undefined) throw new Error("there is no spare node to add");
  const detail = striker.announce("grow", `${id} joins ${members.ids.length} nodes`);
  members.join(id, prng);
  await withLeaderCrash(striker, prng, () => demand(striker, `${id} joins and votes`, () => members.joined(id)));
  return { id, detail };
}

async function leave(striker: Striker, prng: Prng, id = striker.target(prng)): Promise<string> {
  const { members } = striker.tools;
  await withLeaderCrash(striker, prng, () => demand(striker, `${id} is removed`, () => members.remove(id, prng)));
  // Clients keep using the node, which answers or refuses their requests until it exits.
  await demand(striker, `${id} learns of its removal and exits`, () => ended(striker, id));
  members.forget(id);
  await members.wipe(id);
  return id;
}

/** Wipes a node's data and replaces it as an operator would, either before or after restarting it. */
export const replace: Strike = async (striker, _fault, prng) => {
  const { members, cluster } = striker.tools;
  const id = striker.target(prng);
  const detail = striker.announce("wipe", `${id}, one of ${members.ids.length}`);
  await cluster.kill(id);
  await replaced(striker, prng, id);
  return { nodes: [id], detail, may_end: [id], renewed: [id] };
};

/** @param id a stopped node whose data can be discarded */
export async function replaced(striker: Striker, prng: Prng, id: string): Promise<void> {
  const { members } = striker.tools;
  await members.wipe(id);
  const way = prng.pick(["replace first", "join first", "start as before"]);
  if (way === "start as before") await refusedAsBefore(striker, id);
  if (way === "join first") {
    members.join(id, prng);
    await striker.wait(prng.int(2_000));
  }
  await withLeaderCrash(
    striker,
    prng,
    async () => {
      await demand(striker, `${id} is replaced after the wipe`, () => members.replace(id, prng));
      if (way !== "join first") members.join(id, prng);
      await demand(striker, `${id} joins and votes after its replacement`, () => members.joined(id));
    },
    id,
  );
  await demand(striker, `${id} catches up after its replacement`, () => members.whole(id));
}

/** A wiped initial member tries to create the cluster again, and its peers must refuse it. Other nodes keep asking to join. */
async function refusedAsBefore(striker: Striker, id: string): Promise<void> {
  const { cluster, members } = striker.tools;
  cluster.startNode(id);
  if (cluster.isInitialMember(id))
    await demand(striker, `${id} is refused after the wipe and exits`, () => ended(striker, id));
  await cluster.kill(id);
  await members.wipe(id);
}

/**
 * Runs `work`. Half of the time, it kills and restarts the leader meanwhile.
 *
 * @param spared a node to leave alone: it may still appear to lead, and would restart without `--join`
 */
export async function withLeaderCrash(
  striker: Striker,
  prng: Prng,
  work: () => Promise<unknown>,
  spared?: string,
): Promise<void> {
  const working = work();
  const { members, cluster, observer } = striker.tools;
  const { leader } = observer;
  const victim = leader !== undefined && leader !== spared && members.ids.includes(leader) ? leader : undefined;
  if (prng.chance(0.5)) {
    await Promise.race([working, Bun.sleep(prng.int(400))]);
    const runs = victim !== undefined && members.ids.includes(victim) && cluster.runningIds.includes(victim);
    if (runs) {
      await cluster.kill(victim);
      await striker.wait(prng.int(1_000));
      cluster.startNode(victim);
    }
  }
  await working;
}

/** Runs a step that must succeed despite concurrent faults, and records the result in the history. */
export async function demand(
  { tools: { history } }: Striker,
  what: string,
  work: () => Promise<void>,
): Promise<boolean> {
  const from_us = history.nowUs();
  const done = await work().then(
    () => true,
    () => false,
  );
  history.add<RecoveryRecord>({ type: "recovery", what, done, from_us, to_us: history.nowUs() });
  return done;
}

async function ended({ tools: { cluster } }: Striker, id: string): Promise<void> {
  await eventually(() => !cluster.runningIds.includes(id), { deadlineMs: TOLD_MS, what: `${id} exits` });
  const code = cluster.node(id).process?.exitCode;
  if (code !== REFUSED) throw new Error(`${id} exited with code ${code}`);
}
