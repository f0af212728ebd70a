import { type ConnectLocks, connectHttpLocks } from "../../clients/lock-client.ts";
import { sharedEtcd } from "../../peers/etcd.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Workload } from "../../rounds/workload.ts";
import type { Cluster, Member } from "../../servers/cluster.ts";
import { threeNodes } from "../../servers/mufakat.ts";
import { longestGapMs, Probe } from "./probe.ts";

const OUR_ELECTION_MS = 300;
const ETCD_ELECTION_MS = 1_000;
/** Gives etcd the default timeouts of mufakat. */
const OUR_TIMEOUTS = ["--heartbeat-interval=50", `--election-timeout=${OUR_ELECTION_MS}`];

interface Fault {
  inject(cluster: Cluster, leader: Member): Promise<void> | void;
  heal(cluster: Cluster, leader: Member): void;
}

const KILL: Fault = {
  inject: (cluster, leader) => cluster.kill(leader),
  heal: (cluster, leader) => cluster.startNode(leader),
};

/** A paused leader keeps its sockets open, so the others notice only its silence, as in a partition. */
const PAUSE: Fault = {
  inject: (cluster, leader) => cluster.signal(leader, "SIGSTOP"),
  heal: (cluster, leader) => cluster.signal(leader, "SIGCONT"),
};

type Start = (stage: Stage) => Promise<{ readonly cluster: Cluster; readonly connect: ConnectLocks }>;

/** A turn injects one fault into the leader and heals it. Its value is the longest gap between grants. */
function failOver(start: Start, electionMs: number, fault: Fault): Load {
  return async (stage) => {
    const { cluster, connect } = await start(stage);
    using probe = new Probe(cluster.ports, connect);
    // A smoke test waits for one pair, because it must not demand a rate.
    await probe.untilSteady(stage.sized(20), 400);
    const leader = await cluster.leader();
    const fromMs = performance.now();
    await fault.inject(cluster, leader);
    // This wait is long enough for an election without a split vote.
    await Bun.sleep(2 * electionMs + 300);
    // Two of three nodes answer.
    await probe.untilSteady(stage.sized(10), 250);
    const value = longestGapMs(probe.successes, fromMs, performance.now());
    fault.heal(cluster, leader);
    // Otherwise a restarting node would take processor time from the next contender.
    await cluster.leader();
    return { value };
  };
}

function contenders(fault: Fault): Contender[] {
  const mufakat: Start = async (stage) => ({ cluster: await threeNodes(stage), connect: connectHttpLocks });
  const hastyEtcd: Start = (stage) => sharedEtcd(stage, OUR_TIMEOUTS);
  return [
    ours("", failOver(mufakat, OUR_ELECTION_MS, fault)),
    peer("etcd, same timeouts", failOver(hastyEtcd, OUR_ELECTION_MS, fault), { needs: ["etcd"] }),
    peer("etcd, its defaults", failOver(sharedEtcd, ETCD_ELECTION_MS, fault), { needs: ["etcd"] }),
  ];
}

export const failoverWorkloads: readonly Workload[] = [
  { name: "failover", title: "fail-over after kill -9", unit: "ms", contenders: contenders(KILL) },
  { name: "pause", title: "fail-over after SIGSTOP", unit: "ms", contenders: contenders(PAUSE) },
];
