import { existsSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { defaultProgram } from "../../../test/support/cluster/process-cluster.ts";
import { projectRoot } from "../../../test/support/source-files.ts";
import { type Cell, CELL_NAMES, chosenCells, warmingCells } from "../interfaces/cells.ts";
import { type Client, loadOf } from "../interfaces/clients.ts";
import type { System } from "../interfaces/systems.ts";
import { findPeers, type PeerProgram } from "../peers/installed.ts";
import { nodeVersion, recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import { writeJson, writeMeasured } from "../report/files.ts";
import { costOf, type InterfaceRow, interfacesText, type Measured } from "../report/interfaces.ts";
import { type Effort, type Entry, takeTurns } from "../rounds/rounds.ts";
import { Stage } from "../rounds/stage.ts";
import { peer } from "../rounds/workload.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { type Options, readOptions, UsageError } from "./options.ts";
import { builtExecutable, reasonOfAge } from "./two-versions.ts";

/** The table has about 170 rows. `warmSeconds` is the length of a warm-up, which the rows of an operation share. */
const EFFORT: Effort = { warmSeconds: 2, coldRounds: 2, rounds: 3, seconds: 0.3 };
/** A backlog is sized by the turn before it, so a warm-up of one turn would do too little. */
const WARM_TURNS = 2;
/** New nodes also compile what all operations share, which would count against the first rows. */
const FIRST_WARM_TURNS = 10;
/** More would make a smoke test time out on a busy machine. */
const QUICK_CALLERS = 2;

type Side = "ours" | "before" | "peer";

/** Measures every feature through every interface beside its peer. If a side of a row fails, the exit code is 1. */
export async function interfaces(flags: readonly string[]): Promise<void> {
  const options = readOptions(flags, { known: CELL_NAMES, only: [], flags: ["rounds", "before", "write"], ...EFFORT });
  const cells = chosenCells(options.only);
  await using bench = new Bench(options, cells);
  const rows: InterfaceRow[] = [];
  const results = { ...recordCircumstances(bench.versions, options), rows };
  for (const [at, cell] of cells.entries()) {
    rows.push(await bench.measure(cell));
    if (options.json !== undefined) writeJson(options.json, results);
    await bench.stopServers(cells.slice(at + 1).flatMap(clientsOf));
  }
  const text = interfacesText(results);
  console.log(`\n${text}`);
  if (options.write) writeMeasured("../bench/interfaces.md", "interfaces", text);
}

function clientsOf({ sides }: Cell): Client[] {
  return typeof sides === "string" ? [] : [sides.ours, sides.peer];
}

/** In an exported release, git would name the commit of the repository around it. */
function versionOfCheckout(checkout: string): string {
  const label = existsSync(join(checkout, ".git")) ? undefined : basename(checkout);
  return versionOfBuild([builtExecutable(checkout)], checkout, label);
}

function needsOf({ system, needs = [] }: Client): PeerProgram[] {
  return [...system.needs, ...needs];
}

/** Gives each system a stage of its own, so that the CPU time of a stage's servers is that of one system. */
class Bench implements AsyncDisposable {
  readonly versions: Readonly<Record<string, string>>;
  private readonly disk: readonly string[];
  private readonly checkout: string | undefined;
  private readonly stages = { ours: new Map<System, Stage>(), before: new Map<System, Stage>() };
  private readonly warmed = new Set<Cell>();

  constructor(
    private readonly options: Options,
    private readonly cells: readonly Cell[],
  ) {
    const checkout = (this.checkout = options.before && resolve(options.before));
    const { versions, skipped } = findPeers(
      cells.flatMap(clientsOf).flatMap(needsOf),
      options.isQuick ? "working" : "current",
    );
    for (const line of skipped) console.log(`SKIPPED, ${line}`);
    if (options.write && skipped.length > 0)
      throw new UsageError("--write needs every peer: install those named above.");
    const before = checkout && { before: versionOfCheckout(checkout) };
    this.versions = { ...before, mufakat: versionOfBuild(defaultProgram()), node: nodeVersion(), ...versions };
    this.disk = slowDisk(options.diskMs);
  }

  async measure(cell: Cell): Promise<InterfaceRow> {
    const { feature, title: operation, via, input, sides } = cell;
    const facts = { feature, operation, via, input };
    if (typeof sides === "string") return { ...facts, ours: `does not exist, since ${sides}` };
    const { warmSeconds, rounds, coldRounds = rounds, seconds } = this.options;
    for (const warming of warmSeconds > 0 ? warmingCells(cell) : []) {
      if (this.warmed.has(warming)) continue;
      this.warmed.add(warming);
      const turns = this.stages.ours.has(sides.ours.system) ? WARM_TURNS : FIRST_WARM_TURNS;
      await this.run(warming, this.cells.includes(warming), 0, turns, warmSeconds / WARM_TURNS);
      await this.stopServers(this.cells.flatMap(clientsOf));
    }
    const isLong = cell.isLong === true;
    const costs = await this.run(cell, true, warmSeconds > 0 && !isLong ? 1 : 0, isLong ? coldRounds : rounds, seconds);
    return { ...facts, peerName: sides.peer.name, guarantee: sides.peer.guarantee, ours: "", ...costs };
  }

  /** @param dropped the number of rounds that only warm up the clients */
  private async run(
    cell: Cell,
    hasPeer: boolean,
    dropped: number,
    rounds: number,
    seconds: number,
  ): Promise<Partial<Record<Side, Measured>>> {
    const { feature, title, via, input, sides, since, operation, name, data, effect } = cell;
    const callers = this.options.isQuick ? Math.min(cell.callers, QUICK_CALLERS) : cell.callers;
    if (typeof sides === "string") return {};
    const clients: [Side, Client][] = [["ours", sides.ours]];
    if (this.checkout !== undefined) clients.push(["before", sides.ours]);
    if (hasPeer) clients.push(["peer", sides.peer]);
    const costs: Partial<Record<Side, Measured>> = {};
    const entries: Entry[] = [];
    for (const [side, client] of clients) {
      const missing = needsOf(client).find((program) => !(program in this.versions));
      const tooOld = side === "before" ? reasonOfAge({ since }, this.versions["before"] ?? "") : undefined;
      const obstacle = tooOld ?? (missing && `it needs a current \`${missing}\` on the PATH`);
      const load = loadOf(client, { operation, via, name, data, callers, effect });
      if (obstacle !== undefined) costs[side] = obstacle;
      // Every side counts as a peer here, so that a failure of ours does not end the table either.
      else entries.push({ contender: peer(side, load, { needs: [] }), stage: this.stageOf(side, client.system) });
    }
    const workload = { name, title: `${feature}, ${title}, ${via}, ${input}`, unit: "/s", contenders: [] } as const;
    const results = await takeTurns(workload, entries, { warmSeconds: 0, rounds: dropped + rounds, seconds });
    for (const result of results)
      costs[result.contender.name as Side] = costOf({ ...result, turns: result.turns.slice(dropped) });
    if (results.some(({ failure }) => failure !== undefined)) process.exitCode = 1;
    return costs;
  }

  private stageOf(side: Side, system: System): Stage {
    const { disk, options, checkout = projectRoot } = this;
    return side === "before"
      ? this.stages.before.getOrInsertComputed(
          system,
          () => new Stage([builtExecutable(checkout)], disk, options.isQuick, checkout),
        )
      : this.stages.ours.getOrInsertComputed(system, () => new Stage(defaultProgram(), disk, options.isQuick));
  }

  /**
   * Stops each system that no later client needs. The others run on, since a node keeps compiling for minutes. A system
   * that has failed stops too, because a driver's process ends with its first error.
   */
  async stopServers(later: readonly Client[] = []): Promise<void> {
    for (const stages of Object.values(this.stages)) {
      for (const [system, stage] of stages) {
        if (!stage.hasFailedPeer && later.some((client) => client.system === system)) continue;
        stages.delete(system);
        await stage[Symbol.asyncDispose]();
      }
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stopServers();
  }
}
