import { backgroundPairs, libraryPairs, pair } from "../clients/library.ts";
import { connectHttpLocks, repeatPairs } from "../clients/lock-client.ts";
import { arrive } from "../clients/open-loop.ts";
import { gatewayPairs, goPairs, grpcPairs } from "../peers/etcd.ts";
import { redlockPairs } from "../peers/redlock.ts";
import { type Contender, halved, type Load, ours, peer, type Workload } from "../rounds/workload.ts";
import { sharedClient, CONNECTION_SINCE, threeNodes } from "../servers/mufakat.ts";

const PEAK_OUTSTANDING = 64;

function connectionPairs(outstanding: number): Load {
  return async (stage, seconds) => libraryPairs(await sharedClient(stage), outstanding, seconds);
}

function httpPairs(outstanding: number): Load {
  return async (stage, seconds) => {
    const leader = await (await threeNodes(stage)).leader();
    return repeatPairs(connectHttpLocks, leader.clientPort, outstanding, seconds);
  };
}

/** Each turn measures the peak rate first, because it depends on the machine and on how warm the nodes are. */
const arrivingPairs: Load = async (stage, seconds) => {
  const client = await sharedClient(stage);
  const peak = await libraryPairs(client, PEAK_OUTSTANDING, seconds / 2);
  const sample = await arrive(peak.value / 2, seconds, (slot) => pair(client, slot));
  return { ...sample, operations: sample.operations + peak.operations };
};

const releasedInBackground: Load = async (stage, seconds) => backgroundPairs(await sharedClient(stage), seconds);

function syncedRedlock(outstanding: number): Contender {
  return peer("Redlock, appendfsync always", redlockPairs("always", outstanding), { needs: ["redis-server"] });
}

/** Clients of mufakat and of etcd talk to the leader, which is the fastest way for both. */
function contenders(outstanding: number): Contender[] {
  const http = ours("HTTP", httpPairs(outstanding));
  return [
    ours("connection", connectionPairs(outstanding), { since: CONNECTION_SINCE }),
    http,
    peer("etcd, its Go client", goPairs(outstanding), { needs: ["etcd", "go"] }),
    peer("etcd, grpc-js under Bun", grpcPairs(outstanding), { needs: ["etcd"] }),
    peer("etcd, HTTP gateway", gatewayPairs(outstanding), { needs: ["etcd"], against: http.name }),
    syncedRedlock(outstanding),
    peer("Redlock, no persistence", redlockPairs("nothing", outstanding), { needs: ["redis-server"] }),
  ];
}

export const lockWorkloads: readonly Workload[] = [
  { name: "locks", title: "lock + unlock, 64 outstanding", unit: "/s", contenders: contenders(PEAK_OUTSTANDING) },
  { name: "one-lock", title: "lock + unlock, 1 outstanding", unit: "/s", contenders: contenders(1).map(halved) },
  {
    name: "background-release",
    title: "withLock with background release, 1 outstanding",
    unit: "/s",
    contenders: [ours("connection", releasedInBackground, { since: CONNECTION_SINCE }), syncedRedlock(1)].map(halved),
  },
  {
    name: "open-loop",
    title: "lock + unlock, open loop",
    unit: "/s",
    contenders: [ours("connection", arrivingPairs, { since: CONNECTION_SINCE })],
  },
];
