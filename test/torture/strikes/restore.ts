import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { eventually } from "../../support/eventually.ts";
import type { CensusRecord, HistoryRecord } from "../history.ts";
import { demand, withLeaderCrash } from "./membership.ts";
import type { Strike, Striker } from "./strike.ts";

/** The deadline for one successful backup under concurrent faults. */
const BACKUP_MS = 180_000;
const DOWNLOAD_MS = 120_000;
const MIN_PUTS = 10;

/**
 * Takes a backup under load, destroys every node and restores the cluster as the manual says. The pipelines' census of
 * the first node shows what the backup contained. Their load continues while the other nodes join.
 */
export const restore: Strike = async (striker, fault, prng) => {
  const { cluster, members, pipelines } = striker.tools;
  if (pipelines === undefined) throw new Error("the fault restore needs the load pipelines");
  const nodes = members.ids;
  const first = prng.pick(nodes);
  const detail = striker.announce("restore", `a backup is restored on ${first}`);
  const file = join(cluster.directory, "torture.backup");
  let backup: CensusRecord["backup"];
  const logFailure = (error: unknown): undefined => {
    striker.tools.onFault(`a backup failed: ${String(error)}`);
  };
  const save = async (): Promise<void> => {
    const options = { deadlineMs: BACKUP_MS, intervalMs: 200, what: "a backup" };
    backup = await eventually(() => download(striker, prng, file).catch(logFailure), options);
  };
  await withLeaderCrash(striker, prng, () => demand(striker, "a backup succeeds", save));
  if (backup === undefined) return { nodes, detail, without: [] };

  await striker.wait(fault.lastsMs / 4);
  await pipelines.stop();
  await Promise.all(nodes.map((id) => cluster.kill(id)));
  for (const id of nodes) await members.wipe(id);
  const { dataDirectory } = cluster.node(first);
  const { code, stderr } = await runCommand([
    ...cluster.program,
    "restore",
    "--send-webhooks",
    file,
    "--data",
    dataDirectory,
    "--id",
    first,
  ]);
  if (code !== 0) throw new Error(`restore exited with code ${code}: ${stderr}`);
  rmSync(file);
  cluster.startNode(first);
  await pipelines.takeCensus(cluster.url(first), backup);

  pipelines.start();
  for (const id of members.others(first)) cluster.startNode(id, { "--join": cluster.url(first) });
  for (const id of members.others(first))
    await demand(striker, `${id} joins the restored cluster`, () => members.joined(id));
  await demand(striker, "the restored cluster has all its replicas", () => members.whole(first));
  return { nodes, detail, renewed: nodes };
};

/**
 * Downloads a backup over HTTP. The start-up time of `mufakat backup` would make it uncertain when the backup began.
 */
async function download({ tools }: Striker, prng: Prng, file: string): Promise<CensusRecord["backup"]> {
  const { cluster, members, history } = tools;
  // After another fault the clients may be stalled, and a backup of an idle cluster would prove little.
  const recorded = history.records.length;
  const isPut = (record: HistoryRecord): boolean =>
    record.type === "operation" && record.operation === "items.put" && record.outcome === "ok";
  await eventually(() => history.records.slice(recorded).filter(isPut).length >= MIN_PUTS, { what: "load" });
  const node = prng.pick(members.ids);
  const from_us = history.nowUs();
  const signal = AbortSignal.timeout(DOWNLOAD_MS);
  const response = await fetch(`${cluster.url(node)}/cluster/backup`, { keepalive: false, signal });
  const bytes = await response.bytes();
  const to_us = history.nowUs();
  if (!response.ok) throw new Error(`${node} refused: ${new TextDecoder().decode(bytes)}`);
  writeFileSync(file, bytes);
  // A node that fails during the download may end the reply early.
  const { code, stderr } = await runCommand([...cluster.program, "restore", file, "--check"]);
  if (code !== 0) throw new Error(`the backup from ${node} is invalid: ${stderr}`);
  return { node, from_us, to_us };
}
