import { ApiError } from "../../../../api/errors.ts";
import { queryJobs, executeJobs, listJobFailures, listJobQueues } from "../../../../api/jobs.ts";
import { splitQueueKey } from "../../../../core/jobs/fields.ts";
import { jobAnswer } from "../../../../core/jobs/queries.ts";
import { isDrop } from "../../../../core/jobs/transfer-fields.ts";
import { encode } from "../../../../core/machine/variants.ts";
import { isReservedBatch } from "../../../../core/jobs/log-commands.ts";
import { Base64Bytes } from "../../../../api/text/base64.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import { changeOptions } from "../queues/operations/store.ts";
import { listFigures } from "./figures.ts";
import type { JobShards } from "./job-shards.ts";

export interface JobDependencies {
  /** Throws if the cluster keeps no jobs. */
  readonly shards: () => JobShards;
  /** Throws if the nodes have no memory or disk space for further jobs. */
  readonly admit: () => void;
  readonly wallMs: () => number;
}

export function jobOperations(register: Register, { shards, admit, wallMs }: JobDependencies): void {
  register(executeJobs, async ({ prefix, commands, request_id }, context) => {
    const { overload } = context;
    if (overload !== undefined && !isReservedBatch({ commands })) throw new ApiError("limit", overload);
    // Check for memory and disk space only if the batch adds jobs. Setting a scheduler is exempt, because an
    // application does that at startup, before its workers can free any memory.
    if (commands.some((each) => "jobs" in each || (each.type === "transfer" && !isDrop(each.step)))) admit();
    const results = await shards().execute({ prefix, commands }, changeOptions(request_id, context));
    return { results: new Base64Bytes(results) };
  });

  register(queryJobs, async ({ key_prefix: prefix, question: query, wait }, context) => {
    const answer =
      wait > 0 && "queue" in query
        ? await shards().wait(prefix, query, wait, context.signal)
        : await shards().query(prefix, query);
    return { answer: encode(jobAnswer, answer).toBase64() };
  });

  register(listJobQueues, async ({ prefix, after, limit }) => {
    const queues = await listFigures(shards(), { startsWith: prefix, after, limit, wallMs: wallMs() });
    return { queues, next: queues[limit - 1]?.queue };
  });

  register(listJobFailures, async ({ queue, limit }) => {
    const { prefix, queue: name } = splitQueueKey(queue);
    const answer = await shards().query(prefix, { type: "failures", queue: name, limit });
    const failures = answer.failures.map(({ id, name, reason, attemptsMade, finishedOn }) => ({
      id,
      name,
      reason,
      attempts: attemptsMade,
      failed_at_ms: finishedOn,
    }));
    return { queue, failures };
  });
}
