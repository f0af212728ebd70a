import type { QueueBackend } from "../../../../src/node/server/features/queues/backend.ts";
import type { Topic } from "../topic.ts";

/** A backend that violates one guarantee and keeps the others where possible. */
export interface BrokenBackend {
  /** Completes the phrase "a backend that". */
  readonly name: string;
  /** Each of these topics must detect the fault. */
  readonly caughtBy: readonly Topic[];
  /** The methods to override. */
  readonly changes: (right: QueueBackend) => Partial<QueueBackend>;
}
