/** The lines of `mufakat status` about stuck work. The rules are in `src/troubles`, and the dashboard shares them. */
import { isGranted } from "../../../api/text/grants.ts";
import { shellWord } from "../../../api/text/shell-word.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { callNode } from "../../../node/server/plumbing/outgoing/node-client.ts";
import * as checks from "../../../troubles/check.ts";
import { type Call, MAX_LISTED } from "../../../troubles/listings.ts";
import type { Store } from "../../../troubles/stores.ts";
import { byUrgency, FIRST_OF_KIND, type Subsystem, type Trouble, TROUBLES } from "../../../troubles/trouble.ts";
import type { AnsweringNode } from "../../support/cluster/choose-node.ts";
import { SLOW_ANSWER_MS } from "../../support/cluster/survey.ts";
import { plain } from "../../support/streams/output.ts";
import { canListShards, type LargestQueues, queryLargest } from "./space.ts";

export interface Work {
  readonly troubles: readonly Trouble[];
  /** What could not be checked, or only in part. */
  readonly unchecked: readonly { readonly subsystem: Subsystem; readonly reason: string }[];
  /** These two are null if the node cannot say. */
  readonly fullJobQueues: LargestQueues | null;
  readonly blockedStores: readonly Store[] | null;
}

const NOUNS = { jobs: "job queue", queues: "queue", topics: "topic", stores: "store", locks: "lock", cluster: "node" };

export async function checkWork(answering: readonly AnsweringNode[]): Promise<Work> {
  // A listing would wait for a leader until it times out. A node that is cut off knows of none, so prefer another.
  const asked = answering.find(({ status }) => canListShards(status)) ?? answering[0];
  if (asked === undefined) return { troubles: [], unchecked: [], fullJobQueues: [], blockedStores: [] };
  const { node, status } = asked;
  const call = callOf(asked);
  const [obstacles, token] = await Promise.all([
    checks.readObstacles(answering.map(callOf)),
    call("node.rights", {}).then(
      (rights) => rights.token,
      () => null,
    ),
  ]);
  const deps: checks.CheckDependencies = { call, obstacles, mayRead: (...grant) => isGranted(token, ...grant) };
  const unchecked: Work["unchecked"][number][] = [];
  const run = async <Row>(subsystem: Subsystem, check: (given: typeof deps) => Promise<checks.Checked<Row>>) => {
    if (!checks.hasSubsystem(status, subsystem) || !isGranted(token, subsystem)) return checks.NOTHING;
    const isInRedis = subsystem === "queues" && !checks.hasSubsystem(status, "jobs");
    const groups = status.groups.slice(0, subsystem === "locks" || isInRedis ? 1 : undefined);
    if (!canListShards({ groups })) {
      unchecked.push({ subsystem, reason: "a leader is missing" });
      return checks.NOTHING;
    }
    try {
      const checked = await check(deps);
      if (checked.isTruncated) unchecked.push({ subsystem, reason: `those beyond the first ${MAX_LISTED}` });
      if (checked.uninspected > 0)
        unchecked.push({ subsystem, reason: `the causes, flows and schedules of ${checked.uninspected} of them` });
      return checked;
    } catch (error) {
      unchecked.push({ subsystem, reason: messageOf(error) });
      return null;
    }
  };
  const [jobs, stores, ...others] = await Promise.all([
    run("jobs", checks.checkJobQueues),
    run("stores", checks.checkStores),
    run("queues", checks.checkQueues),
    run("topics", checks.checkTopics),
    run("locks", checks.checkLocks),
  ]);
  const largest = jobs?.rows.some(({ full }) => full) ? await queryLargest(node) : jobs && [];
  return {
    troubles: [jobs, stores, ...others].flatMap((checked) => checked?.troubles ?? []).sort(byUrgency),
    unchecked,
    fullJobQueues: largest?.filter(({ full }) => full === true) ?? null,
    blockedStores: stores?.rows ?? null,
  };
}

function callOf({ node }: AnsweringNode): Call {
  return (name, input) => callNode(node, name, input, { timeoutMs: SLOW_ANSWER_MS });
}

export function workText({ troubles, unchecked }: Work): string {
  const found = [...Map.groupBy(troubles, ({ kind }) => TROUBLES[kind][0])].flatMap(([label, all]) => [
    ...all
      .slice(0, FIRST_OF_KIND)
      .map((each) => plain`  ${label}: ${NOUNS[each.subsystem]} ${each.name}: ${each.detail}\n    ${nextStep(each)}\n`),
    all.length > FIRST_OF_KIND ? `  ${label}: ${all.length - FIRST_OF_KIND} more, which --json lists\n` : "",
  ]);
  const gaps = [...Map.groupBy(unchecked, ({ reason }) => reason)].map(
    ([reason, alike]) =>
      plain`not checked for stuck work: ${alike.map(({ subsystem }) => subsystem).join(", ")} (${reason})\n`,
  );
  return [found.length > 0 ? "needs attention:\n" : "", ...found, ...gaps].join("");
}

/** A command that shows more, or that repairs without a loss. */
function nextStep({ kind, subsystem, name, id }: Trouble): string {
  const word = shellWord(name);
  const see = (command: string): string => `to see more: mufakat ${command}`;
  const group = subsystem === "jobs" ? "jobs" : "queue";
  if (kind === "paused") return `to resume it: mufakat ${group} resume ${word}`;
  if (kind === "failed" || kind === "dead") return see(`${group} errors ${word}`);
  if (id !== undefined) return see(`${group} show ${word} ${shellWord(id)}`);
  if (kind === "webhook") return see(`queue push show ${word}`);
  if (kind === "stopped_scheduler") return see(`jobs schedulers ls ${word}`);
  if (kind === "skipping") return see(`queue schedule ls ${word}`);
  const isFull = kind === "full" || kind === "nearly_full";
  switch (subsystem) {
    case "jobs":
      return isFull ? "to raise the limit: mufakat jobs bound --max-bytes BYTES" : see(`jobs search ${word}`);
    case "queues":
      return isFull
        ? `to raise the limit: mufakat queue settings ${word} --max-messages N --max-bytes BYTES`
        : see(`queue stats ${word}`);
    case "topics":
      return isFull
        ? `to raise the limit: mufakat topic configure ${word} --max-bytes BYTES`
        : see(`topic stats ${word}`);
    case "stores":
      return see(`store stats ${word}`);
    default:
      return see("lock ls, or mufakat semaphore ls");
  }
}
