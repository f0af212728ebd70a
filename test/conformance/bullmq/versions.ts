import * as newest from "bullmq";
import * as oldest from "bullmq-oldest";
import type { Store } from "./application.ts";

export type Bullmq = typeof newest;

/** The newest BullMQ, and the oldest that the backend accepts. Each runs its own scripts on Redis. */
export const VERSIONS: [name: "newest" | "oldest", bullmq: Bullmq][] = [
  ["newest", newest],
  ["oldest", oldest as unknown as Bullmq],
];

/** Runs `create` with the store as BullMQ's default backend. */
export function onStore<Made>(bullmq: Bullmq, { factory }: Store, create: () => Made): Made {
  bullmq.setDefaultBackendFactory(factory);
  try {
    return create();
  } finally {
    bullmq.setDefaultBackendFactory(undefined);
  }
}
