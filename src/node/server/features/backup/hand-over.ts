/**
 * Delays the removal of a running node until another node has its ledger entries. Once removed, the node could never
 * pass them on.
 */
import { ApiError } from "../../../../api/errors.ts";
import { nodeLimits } from "../../../limits.ts";
import type { ControlGroup } from "../../plumbing/groups/control-group.ts";
import { rangesText } from "../ledger/entry-range.ts";
import { reportsOf } from "./held-parts.ts";
import type { HeldLedger } from "./holdings.ts";
import { entriesOnlyOn } from "./ledger-choice.ts";
import type { PartSources } from "./part-sources.ts";

const POLL_MS = 100;

/**
 * Waits until no ledger entry exists only on the leaving node. Returns at once if that node is down or runs no ledger.
 *
 * @throws {ApiError} if the other nodes do not catch up in time
 */
export async function awaitHandOver(sources: PartSources, group: ControlGroup, leaving: string): Promise<void> {
  const { members, nodeId } = group.status();
  const peers = members.filter((member) => member.nodeId !== nodeId);
  const isValidator =
    leaving === nodeId
      ? sources.ledger !== undefined
      : peers.some((peer) => peer.nodeId === leaving && peer.connected && sources.validators.has(peer.replica));
  if (!isValidator || peers.length === 0) return;
  const untilMs = performance.now() + nodeLimits.ledgerHandOverMs;
  // The other nodes only need the entries that the leaving node had when it first answered. On a busy ledger they might
  // never catch up with its latest answer.
  let held: HeldLedger | undefined;
  for (;;) {
    const answers = await sources.query(peers.map(({ replica }) => replica));
    const reports = [{ nodeId, ledger: sources.own().ledger }, ...reportsOf(sources, peers, answers)];
    const own = reports.find((report) => report.nodeId === leaving)?.ledger;
    if (typeof own !== "object") return;
    held ??= own;
    const others = reports.filter((report) => report.nodeId !== leaving).map(({ ledger }) => ledger);
    const only = entriesOnlyOn(held, others);
    if (only.length === 0) return;
    if (performance.now() >= untilMs) {
      const message =
        `${leaving} cannot leave yet: only it has the ledger's ${rangesText(only)}. Try again once another validator ` +
        `runs with --genesis and --secrets, and has fetched them. To give them up, restart ${leaving} without those flags first.`;
      throw new ApiError("change_under_way", { message, details: { node: leaving } });
    }
    await Bun.sleep(POLL_MS);
  }
}
