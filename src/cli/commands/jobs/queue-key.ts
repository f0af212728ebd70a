import { listJobFailures } from "../../../api/jobs.ts";
import { fieldParser } from "../../support/definition/flags.ts";

export const jobQueueParameter = {
  brief: "The job queue: PREFIX:NAME, or NAME if its prefix is bull",
  placeholder: "QUEUE",
} as const;

/** Adds BullMQ's default prefix to a name without one. */
export function withPrefix(name: string): string {
  return name.includes(":") ? name : `bull:${name}`;
}

/** Like {@link withPrefix}, for a command that encodes the name itself. @throws {StartError} if it is invalid */
export function jobQueueKey(name: string): string {
  return fieldParser("QUEUE", listJobFailures.input.shape.queue)(withPrefix(name));
}
