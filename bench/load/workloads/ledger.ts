import { join } from "node:path";
import { GENESIS_FILE, writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { jsonBodyOfSize, structuredBody } from "../clients/body.ts";
import type { Rate } from "../clients/closed-loop.ts";
import { driven, type DriverName } from "../clients/driven.ts";
import { HttpClients } from "../clients/http-clients.ts";
import type { LedgerSetup } from "../drivers/setups.ts";
import { startCometBft } from "../peers/cometbft.ts";
import type { Stage } from "../rounds/stage.ts";
import { lengthened, type Load, ours, peer, type Workload } from "../rounds/workload.ts";
import type { Cluster } from "../servers/cluster.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";
import { CLUSTER_NAME, startMufakat } from "../servers/mufakat.ts";
import { secretsFile } from "../../../src/node/server/plumbing/base/configuration.ts";

const OUTSTANDING = 256;
const PATH = "/pbft/request";
const BODY = jsonBodyOfSize(128);

function keysFolder(stage: Stage): Promise<string> {
  return stage.once("the validators' keys", async () => stage.newDirectory());
}

/** The genesis file of {@link sharedValidators}, once they have started. */
export async function genesisOf(stage: Stage): Promise<string> {
  return Bun.file(join(await keysFolder(stage), GENESIS_FILE)).text();
}

/** Four nodes, the fewest that tolerate a faulty one. */
export function sharedValidators(stage: Stage): Promise<Cluster> {
  return stage.once("validators", async () => {
    const keys = await keysFolder(stage);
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

function withOutstanding(name: string, title: string, callers: number, hasCertificates = true): Workload {
  const entries = (driver: DriverName, portsOf: (stage: Stage) => Promise<number[]>): Load =>
    driven<LedgerSetup>({
      driver,
      setup: async (stage) => ({
        ports: await portsOf(stage),
        callers: stage.sized(callers),
        data: structuredBody(128),
      }),
    });
  const validators = async (stage: Stage): Promise<number[]> => (await sharedValidators(stage)).ports;
  const certified = ours("", entries("mufakat.entries", validators));
  const uncertified = ours("no certificates", entries("mufakat.uncertifiedEntries", validators), {});
  const onCometBft = entries("cometbft.entries", (stage) =>
    stage.once("CometBFT", () => startCometBft(stage, callers <= OUTSTANDING)),
  );
  const contenders = [
    hasCertificates ? certified : uncertified,
    peer("CometBFT, tuned", onCometBft, { needs: ["cometbft"] }),
  ];
  return {
    name,
    title,
    unit: "/s",
    warmOperations: 100_000,
    contenders: callers > OUTSTANDING ? contenders.map(lengthened) : contenders,
  };
}

/** Each needs a stage of its own. CometBFT pays mostly for each block, so it is faster with more entries outstanding. */
export const ledgerWorkloads: readonly Workload[] = [
  withOutstanding("ledger", "ledger entries, 256 outstanding", OUTSTANDING),
  withOutstanding("ledger-peak", "ledger entries, 2,048 outstanding", 2_048),
  withOutstanding("ledger-plain", "ledger entries without certificates, 2,048 outstanding", 2_048, false),
];
