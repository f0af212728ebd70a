/** How the commands reach the JSON API of jobs. */
import { JobId, JobQueueName, withPrefix } from "../../../api/job-queue/fields.ts";
import { type Input, type OperationName, type Output, routes } from "../../../library/client/operations.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { checkJobQueueName } from "../../support/cluster/unknown-queues.ts";
import type { ClientContext } from "../../support/definition/client-command.ts";
import { fieldParser } from "../../support/definition/flags.ts";
import { jobQueueParameter } from "./queue-key.ts";

/** The argument that names a job queue. Its parsed value has the form `PREFIX:NAME`. */
export const queueArgument = {
  ...jobQueueParameter,
  parse: (name: string): string => withPrefix(fieldParser("QUEUE", () => JobQueueName)(name)),
} as const;

export const idArgument = { brief: "Id of the job", placeholder: "ID", parse: fieldParser("ID", () => JobId) } as const;

/** Sends a change with an idempotency key, so that retries are safe. @throws {CliError} */
export function callJobs<Name extends OperationName>(
  context: ClientContext,
  name: Name,
  input: Input<Name>,
): Promise<Output<Name>> {
  return context.call(name, input, routes[name].isRead === true ? {} : once());
}

/** Like {@link callJobs}, after a check of the queue's name. */
export async function callJobQueue<Name extends OperationName>(
  context: ClientContext,
  name: Name,
  input: Input<Name> & { readonly queue: string },
): Promise<Output<Name>> {
  await checkJobQueueName(context, input.queue);
  return callJobs(context, name, input);
}

export function countOfJobs(count: number): string {
  return count === 1 ? "1 job" : `${count} jobs`;
}
