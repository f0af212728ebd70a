// Carries a client's settings from a worker to its sandbox. They include the token, so they stay off the command line.
import type { ClientSettings } from "../../client/backend-access.ts";
import { workerThreads } from "./threads.ts";

export interface Handover {
  /** Undefined if only the worker's process can reach the cluster. */
  readonly settings: ClientSettings | undefined;
}

const NAME = "BULLMQ_MUFAKAT_CLIENT";
/** The system limits the size of one variable, and `ca` may be a long list of certificates. */
const PART_LENGTH = 30_000;

export function handoverVariables(handover: Handover): Record<string, string> {
  const text = JSON.stringify(handover);
  // The last part is empty, and marks the end. Otherwise the reader would go on into further parts that this process
  // has inherited.
  const parts = Array.from({ length: Math.ceil(text.length / PART_LENGTH) + 1 }, (_, at) =>
    text.slice(at * PART_LENGTH, (at + 1) * PART_LENGTH),
  );
  return Object.fromEntries(parts.map((part, at) => [`${NAME}_${at}`, part]));
}

/** A thread may share its parent's environment variables, so it gets the settings as environment data instead. */
export function handToNextThread(handover: Handover): void {
  workerThreads().setEnvironmentData(NAME, JSON.stringify(handover));
}

/** @returns undefined outside a sandbox */
export function receivedHandover(): Handover | undefined {
  const threads = workerThreads();
  const parts: string[] = [];
  for (let part; (part = process.env[`${NAME}_${parts.length}`]);) parts.push(part);
  const text = (!threads.isMainThread && (threads.getEnvironmentData(NAME) as string | undefined)) || parts.join("");
  return text === "" ? undefined : (JSON.parse(text) as Handover);
}
