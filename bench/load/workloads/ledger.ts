import { join } from "node:path";
import { GENESIS_FILE, secretsFile, writeGenesis } from "../../../src/node/server/ledger/genesis.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { jsonBodyOfSize } from "../clients/body.ts";
import type { Rate } from "../clients/closed-loop.ts";
import { HttpClients } from "../clients/http-clients.ts";
import type { Stage } from "../rounds/stage.ts";
import { ours, type Workload } from "../rounds/workload.ts";
import { type Cluster, HOST, loopbackUrl } from "../servers/cluster.ts";
import { CLUSTER_NAME, startMufakat } from "../servers/mufakat.ts";

const OUTSTANDING = 256;
const PATH = "/pbft/request";
const BODY = jsonBodyOfSize(128);

/** Four nodes, the fewest that tolerate a faulty one. */
export function sharedValidators(stage: Stage): Promise<Cluster> {
  return stage.once("validators", async () => {
    const keys = stage.newDirectory();
    const genesis = join(keys, GENESIS_FILE);
    let hasKeys = false;
    const cluster = await startMufakat(stage, 4, ({ name }, all) => {
      const addresses = new Map(all.map((member) => [member.name, { host: HOST, port: member.peerPort }]));
      if (!hasKeys) writeGenesis(keys, CLUSTER_NAME, addresses);
      hasKeys = true;
      return [`--genesis=${genesis}`, `--secrets=${join(keys, secretsFile(name))}`];
    });
    for (const port of cluster.ports) await eventually(async () => (await appendAt(port)).ok, { what: "an entry" });
    return cluster;
  });
}

export function appendAt(port: number): Promise<Response> {
  return fetch(`${loopbackUrl(port)}${PATH}`, { method: "POST", body: BODY });
}

/** Appends entries of 128 B through all nodes, which sign them. */
export async function appendEntries(stage: Stage, seconds: number): Promise<Rate> {
  const cluster = await sharedValidators(stage);
  using clients = await HttpClients.open(cluster.ports, OUTSTANDING);
  return await clients.repeat(seconds, (connection) => connection.call("POST", PATH, BODY));
}

export const ledgerWorkloads: readonly Workload[] = [
  {
    name: "ledger",
    title: "ledger entries, 256 outstanding",
    unit: "/s",
    contenders: [ours("HTTP", appendEntries)],
  },
];
