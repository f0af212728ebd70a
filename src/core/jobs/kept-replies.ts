/** The short forms of the job table's results: see `Tenant.shorten`. */
import type { CommandOf } from "./commands.ts";
import type { JobView } from "./fields.ts";
import { Queues } from "./queue.ts";
import { toJobView, viewBytes } from "./views.ts";
import { decode, encode } from "../machine/variants.ts";
import { type JobBatch, type JobHost, type JobReceipt, jobReceipt, type JobsResult } from "./log-commands.ts";

/** A job receipt of at most this size is kept as it is. */
const SMALL_RECEIPT_BYTES = 128;

export function shorten(command: JobBatch, result: JobsResult): JobsResult {
  const request = jobRequestOf(command);
  if (request === undefined || result.type !== "jobResults") return result;
  if (request.type !== "claim" && result.bytes.length <= SMALL_RECEIPT_BYTES) return result;
  return { type: "jobResults", bytes: encode(jobReceipt, shortenReceipt(request, decode(jobReceipt, result.bytes))) };
}

/** @param command the retry's */
export function rebuild(shard: JobHost, command: JobBatch, kept: JobsResult): JobsResult {
  const request = jobRequestOf(command);
  if (request === undefined || kept.type !== "jobResults") return kept;
  const receipt = decode(jobReceipt, kept.bytes);
  const { result } = receipt;
  let rebuilt = receipt;
  if (request.type === "add" && result?.type === "acceptedRun") {
    const { first, duplicates } = result;
    rebuilt = { ...receipt, result: { type: "accepted", ids: idsOf(request, first), duplicates } };
  }
  if (request.type === "claim" && result?.type === "ids") {
    rebuilt = { ...receipt, ...stillHeld(shard, command.prefix, request.queue, result.ids, receipt.memo.split(",")) };
  }
  return { type: "jobResults", bytes: encode(jobReceipt, rebuilt) };
}

/** The command of a request of the JSON API, if its result can be large. */
function jobRequestOf(command: JobBatch): CommandOf<"add" | "claim"> | undefined {
  const last = command.request ? command.commands.at(-1) : undefined;
  return last?.type === "add" || last?.type === "claim" ? last : undefined;
}

/** A claim keeps its jobs' ids and tokens. An add keeps the number from which its automatic ids count. */
function shortenReceipt(request: CommandOf<"add" | "claim">, receipt: JobReceipt): JobReceipt {
  const { result } = receipt;
  if (request.type === "claim" && result?.type === "claimed") {
    const ids = result.jobs.map(({ id }) => id);
    const memo = request.claim.tokens.slice(0, ids.length).join();
    return { ...receipt, result: { type: "ids", ids, more: false }, memo };
  }
  if (request.type !== "add" || result?.type !== "accepted") return receipt;
  const { ids, duplicates } = result;
  const numbered = request.jobs.findIndex(({ id }) => id === "");
  const first = numbered === -1 ? 0 : Number(ids[numbered]) - numbered;
  // A duplicate has the id of another job, which breaks the pattern.
  const isRun = Number.isSafeInteger(first) && first >= 0 && idsOf(request, first).every((id, at) => id === ids[at]);
  return isRun ? { ...receipt, result: { type: "acceptedRun", first, duplicates } } : receipt;
}

function idsOf({ jobs }: CommandOf<"add">, first: number): string[] {
  return jobs.map(({ id }, at) => id || String(first + at));
}

/** Leaves out the jobs that the claim's tokens no longer hold, because another worker may be running them. */
function stillHeld(
  { tables: { jobs: table }, nowMs }: JobHost,
  prefix: string,
  name: string,
  ids: readonly string[],
  tokens: readonly string[],
): Pick<JobReceipt, "result" | "memo"> {
  const queue = new Queues(table, prefix, nowMs).open(name);
  const { limits } = table.deps;
  const jobs: JobView[] = [];
  const held: string[] = [];
  let bytes = 0;
  for (const [at, id] of ids.entries()) {
    const job = queue.job(id);
    if (job?.head.token === undefined || job.head.token !== tokens[at] || bytes >= limits.maxAnswerBytes) continue;
    const view = toJobView(queue, job);
    jobs.push(view);
    held.push(job.head.token);
    bytes += viewBytes(view);
  }
  return { result: { type: "claimed", jobs, limitedMs: 0, nextDueMs: 0 }, memo: held.join() };
}
