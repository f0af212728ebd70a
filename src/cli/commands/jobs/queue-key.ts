import { withPrefix } from "../../../api/job-queue/fields.ts";
import { listJobFailures } from "../../../api/jobs.ts";
import { fieldParser } from "../../support/definition/flags.ts";

export const jobQueueParameter = {
  brief: "The job queue: PREFIX:NAME, or NAME if its prefix is bull",
  placeholder: "QUEUE",
} as const;

/** Like {@link withPrefix}, for a command that encodes the name itself. @throws {StartError} if it is invalid */
export function jobQueueKey(name: string): string {
  return fieldParser("QUEUE", () => listJobFailures.input.shape.queue)(withPrefix(name));
}
