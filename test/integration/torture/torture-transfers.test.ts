/** The torture's bank at a chosen size, with a restore. `MUFAKAT_TRANSFERS=100000` is the full size. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { restoreFirstNode } from "../../support/releases/command-tour.ts";
import { variedSeed } from "../../support/seed.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { checkLinearizability } from "../../torture/checks/linearizability.ts";
import { type FaultKind, planFaults } from "../../torture/faults.ts";
import { figuresOf } from "../../torture/figures.ts";
import { History, type HistoryRecord, type RestoredRecord } from "../../torture/history.ts";
import { thisProcess } from "../../torture/hosts.ts";
import { judge } from "../../torture/judge.ts";
import { Members } from "../../torture/members.ts";
import { heal, Nemesis } from "../../torture/nemesis.ts";
import { Observer } from "../../torture/observer.ts";
import { Recovery } from "../../torture/recovery.ts";
import type { NemesisTools } from "../../torture/strikes/strike.ts";
import { Bank } from "../../torture/workload/stores/bank.ts";
import { ORDERED } from "../../torture/workload/stores/plan.ts";

const TRANSFERS = Number(process.env["MUFAKAT_TRANSFERS"] ?? 5_000);
/** A small run has small orders, so that it too lasts through some faults. */
const ORDER_SIZE = Math.min(125, Math.ceil(TRANSFERS / 100));
/** Faults that follow the clock would leave a busy machine no time for work. */
const TRANSFERS_BETWEEN_FAULTS = 20 * ORDER_SIZE;
const LANES: readonly (readonly FaultKind[])[] = [["kill", "pause"], ["partition"]];
const STEP_MS = 600_000;

/** Strikes the nodes until the result is disposed, which also heals them. */
function strikeNodes(
  given: Pick<NemesisTools, "cluster" | "members" | "history">,
  bank: Bank,
  prng: Prng,
): AsyncDisposable {
  const observer = new Observer(given.cluster, given.history);
  const absent = {
    namespaces: undefined,
    disks: undefined,
    clocks: undefined,
    clients: undefined,
    pipelines: undefined,
  };
  const nemesis = new Nemesis({ ...given, ...absent, observer, onFault() {} }, 0);
  let isOver = false;
  const lanes = LANES.map(async (kinds) => {
    for (const fault of planFaults(kinds, new Prng(prng.uint32()))) {
      const wanted = bank.transfers + (0.5 + prng.next()) * TRANSFERS_BETWEEN_FAULTS;
      await eventually(() => isOver || bank.transfers >= wanted, { deadlineMs: STEP_MS, what: "work after a fault" });
      if (isOver) return;
      await nemesis.run([{ ...fault, afterMs: 0 }]);
    }
  });
  return {
    async [Symbol.asyncDispose]() {
      isOver = true;
      await Promise.all([...lanes, observer.stop()]);
      heal(given.cluster, given.members);
    },
  };
}

function hasHadEveryFault(records: readonly HistoryRecord[]): boolean {
  const kindsOf = (type: "fault" | "teller-fault") =>
    new Set(records.flatMap((record) => (record.type === type ? [record.fault] : []))).size;
  return kindsOf("fault") === LANES.flat().length && kindsOf("teller-fault") === 3;
}

// Rules S1, S3, S4 and S5.
test.if(has("posix"))(
  `each of ${TRANSFERS} transfers takes effect once under faults, and so does each in a backup taken meanwhile`,
  async () => {
    using folder = temporaryDirectory();
    const history = new History(join(folder.path, "history.jsonl"));
    await using _writer = { [Symbol.asyncDispose]: () => history.close() };
    const { records } = history;
    const prng = new Prng(variedSeed(11));
    await using cluster = await ProcessCluster.start({ size: 3, proxied: true });
    await cluster.featureLevelRaised();
    const members = new Members(cluster, cluster.ids, () => {});
    const recovery = new Recovery(cluster, members, history);
    const urls = cluster.ids.map((id) => cluster.url(id));
    await using bank = await Bank.open({ urls, history, prng, hosts: thisProcess, isSimulated: false }, ORDER_SIZE);
    const transfer = async (count: number): Promise<void> => {
      const wanted = bank.transfers + count;
      const what = () => `${wanted} transfers instead of ${bank.transfers}\n${cluster.outputs()}`;
      await eventually(() => bank.transfers >= wanted, { deadlineMs: STEP_MS, what });
    };

    const transferHalf = async (): Promise<void> => {
      await using _faults = strikeNodes({ cluster, members, history }, bank, prng);
      await transfer(TRANSFERS / 2);
      await eventually(() => hasHadEveryFault(records), { deadlineMs: STEP_MS, intervalMs: 500, what: "every fault" });
    };

    await transferHalf();
    // The transfers and the workers' faults go on. Those of the nodes would make backups fail for minutes on a busy machine.
    const file = join(folder.path, "backup");
    let backup_us = 0;
    const isSaved = async (): Promise<boolean> => {
      await transfer(ORDER_SIZE);
      backup_us = history.nowUs();
      const { code, stderr } = await runCommand([...cluster.program, "backup", file, "--url", urls.join()]);
      if (code !== 0) throw new Error(stderr);
      return true;
    };
    await eventually(isSaved, { deadlineMs: STEP_MS, intervalMs: 1_000, what: "a backup" });
    await transferHalf();
    await recovery.everyGroupIsWhole();
    await bank.closeBooks(recovery);

    // The listeners stay, and must drop the transfers that the restore discards.
    await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
    await restoreFirstNode(cluster, file);
    history.add<RestoredRecord>({ type: "restored", backup_us });
    bank.resume();
    await transfer(ORDER_SIZE);
    await bank.finish(recovery);

    const books = records.filter((record) => record.type === "books");
    const [ordered, restored] = books.map(({ entries }) => entries[ORDERED]?.value);
    const { stores, faults } = figuresOf(records, []);
    console.log({ ordered, restored, ...stores, ...faults });
    expect([...judge(records), ...checkLinearizability(records)].slice(0, 20)).toEqual([]);
    expect(ordered).toBeGreaterThanOrEqual(TRANSFERS);
    expect(restored).toBeLessThan(ordered!);
  },
  5 * STEP_MS,
);
