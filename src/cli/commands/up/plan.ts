/** Decides which nodes `up` starts, and with which arguments. */
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { PassingStartError, StartError } from "../../../core/kernel/start-error.ts";
import type { SurveyedData } from "../../../node/server/assembly/startup/data-survey.ts";
import { GENESIS_FILE, readGenesis, writeGenesis } from "../../../node/server/features/ledger/genesis.ts";
import { PEER_PORT_OFFSET } from "../../../node/settings/addresses.ts";
import type { ClusterSettings } from "../../../node/settings/settings.ts";
import { checkWorkingDirectory } from "../../../node/settings/working-directory.ts";
import { forwardedFlags } from "./forward.ts";
import type { LogFormat } from "../../../node/settings/definitions.ts";
import { portOwnerCommand } from "../../../node/io/platform.ts";
import { secretsFile } from "../../../node/server/plumbing/base/configuration.ts";

/** With a smaller budget, an ordinary load would make a node refuse work. */
const MIN_MEMORY_MIB = 384;

/** What `up` starts. */
export interface ClusterPlan {
  readonly nodes: readonly NodePlan[];
  /** No node has data yet. */
  readonly isNew: boolean;
  readonly dataDirectory: string;
  readonly logFormat: LogFormat;
}

export interface NodePlan {
  readonly id: string;
  readonly port: number;
  readonly peerPort: number;
  /** The arguments, without the program name. */
  readonly inputs: readonly string[];
}

/**
 * @param survey inspects a node's data directory
 * @throws {StartError}
 */
export function planCluster(
  settings: ClusterSettings,
  survey: (dataDirectory: string) => SurveyedData | undefined,
  /** The total memory to divide among the nodes, unless a memory budget is configured. */
  memoryBytes?: number,
): ClusterPlan {
  const count = settings.value("nodes");
  const firstPort = settings.value("port");
  const lastPort = 65_535 - PEER_PORT_OFFSET - count + 1;
  if (firstPort > lastPort) {
    throw new StartError(
      `${settings.source("port")} ${firstPort} leaves no room for ${count} nodes and their peer ports: choose ${lastPort} or less.`,
    );
  }
  const dataDirectory = settings.value("data");
  checkWorkingDirectory(dataDirectory);
  const logFormat = settings.value("logFormat");
  const shared = [...forwardedFlags(settings), "--log-format", logFormat];
  if (memoryBytes !== undefined && settings.find("memoryMib") === undefined) {
    shared.push("--memory-mib", String(Math.max(MIN_MEMORY_MIB, Math.floor(memoryBytes / count / 2 ** 20))));
  }
  const ids = Array.from({ length: count }, (_, index) => `node${index + 1}`);
  const portOf = (id: string): number => firstPort + ids.indexOf(id);
  const data = new Map(ids.map((id) => [id, survey(`${dataDirectory}/${id}`)]));
  const starts = nodeStarts(data);
  const nodes = ids.map((id, index): NodePlan => {
    const port = firstPort + index;
    const peerPort = port + PEER_PORT_OFFSET;
    const own = ["--id", id, "--listen", `127.0.0.1:${port}`, "--peer-listen", `127.0.0.1:${peerPort}`];
    const place = ["--data", `${dataDirectory}/${id}`, ...placeInputs(starts(id), portOf)];
    return { id, port, peerPort, inputs: ["serve", "--supervised", ...own, ...place, ...shared] };
  });
  return { nodes, isNew: [...data.values()].every((each) => each === undefined), dataDirectory, logFormat };
}

function placeInputs(start: NodeStart, portOf: (id: string) => number): string[] {
  if (start.type === "join") return ["--join", `http://127.0.0.1:${portOf(start.through)}`];
  const named = start.type === "initial" ? start.initialMembers : start.nodes;
  return ["--peers", named.map((id) => `${id}=127.0.0.1:${portOf(id) + PEER_PORT_OFFSET}`).join(",")];
}

/** How a node of `up` starts. */
type NodeStart =
  /** The node is one of the cluster's initial members. */
  | { readonly type: "initial"; readonly initialMembers: readonly string[] }
  /** The node has data. `nodes` lists all nodes with data, whose ports may have changed. */
  | { readonly type: "resume"; readonly nodes: readonly string[] }
  /** The node joins through a node that has data. */
  | { readonly type: "join"; readonly through: string };

/**
 * Decides how each node starts. A node without data is an initial member in two cases: no node has data, or the
 * cluster's first start was interrupted before any peer had contact with this node, so it cannot have voted or
 * acknowledged anything. Otherwise it joins. A wiped node also joins, and must wait for `cluster replace`.
 *
 * @param data each node's data by id, or undefined if it has none
 */
export function nodeStarts(data: ReadonlyMap<string, SurveyedData | undefined>): (id: string) => NodeStart {
  const ids = [...data.keys()];
  const through = ids.find((id) => data.get(id) !== undefined);
  const surveyed = [...data.values()].filter((each) => each !== undefined);
  const initialMembers = surveyed.find((each) => each.initialMembers !== undefined)?.initialMembers;
  const met = new Set(surveyed.flatMap((each) => each.met));
  return (id) => {
    const own = data.get(id);
    if (through === undefined || own?.isOld === true) return { type: "initial", initialMembers: ids };
    if (own !== undefined) return { type: "resume", nodes: ids.filter((other) => data.get(other) !== undefined) };
    const isAwaited =
      initialMembers?.includes(id) === true && initialMembers.every((other) => ids.includes(other)) && !met.has(id);
    return isAwaited ? { type: "initial", initialMembers } : { type: "join", through };
  };
}

/**
 * Adds the ledger flags to each validator's command line. The first start generates the keys in the data directory.
 * A node without a key file is no validator: it came later, or `ledger remove` has retired its key.
 *
 * @throws {StartError}
 */
export function withLedger(plan: ClusterPlan, cluster: string): ClusterPlan {
  const { dataDirectory, nodes } = plan;
  const path = join(dataDirectory, GENESIS_FILE);
  const addresses = nodes.map(({ id, peerPort }) => [id, { host: "127.0.0.1", port: peerPort }] as const);
  const genesis = existsSync(path) ? readGenesis(path) : writeGenesis(dataDirectory, cluster, new Map(addresses));
  const withKeys = nodes.map(({ id }) => id).filter((id) => existsSync(join(dataDirectory, secretsFile(id))));
  // If no node has a key file, pass the flags to the validators in the genesis file anyway, so that each reports its
  // missing key file.
  const validators = withKeys.length > 0 ? withKeys : genesis.nodes;
  return {
    ...plan,
    nodes: nodes.map((node) => {
      if (!validators.includes(node.id)) return node;
      const ledger = ["--genesis", path, "--secrets", join(dataDirectory, secretsFile(node.id))];
      return { ...node, inputs: [...node.inputs, ...ledger] };
    }),
  };
}

/**
 * Checks that all ports are free before any child starts.
 *
 * @throws {StartError} naming the first port that is taken
 */
export async function checkPortsAreFree(ports: readonly number[]): Promise<void> {
  const failures = await Promise.all(ports.map(tryPort));
  for (const [index, failure] of failures.entries()) {
    const port = ports[index];
    if (failure === undefined || port === undefined) continue;
    if (failure === "EADDRINUSE") {
      throw new PassingStartError(
        `port ${port} is taken: stop the process that has it ("${portOwnerCommand(port)}" shows it), or choose others with --port.`,
      );
    }
    throw new StartError(`port ${port} cannot be used (${failure}): choose others with --port.`);
  }
}

/** @returns the system's error code, or undefined when the port is free */
function tryPort(port: number): Promise<string | undefined> {
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  const server = createServer();
  server.on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
  server.listen({ host: "127.0.0.1", port, exclusive: true }, () => server.close(() => resolve(undefined)));
  return promise;
}
