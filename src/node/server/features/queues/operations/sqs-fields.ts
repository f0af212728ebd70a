/** What the native API shows of a queue that exists for SQS. */
import { isFifo } from "../../../../../api/sqs/fields.ts";
import type { QueueStatistics } from "../../../../../core/queue/types.ts";

interface SqsFields {
  readonly fifo: boolean;
  readonly retention_ms: number;
  readonly dead_letter_queue?: string;
}

/** @returns undefined if the queue does not exist for SQS */
export function sqsFields({ queue, sqs }: QueueStatistics): SqsFields | undefined {
  if (sqs === undefined) return undefined;
  const { retentionMs, deadLetterQueue } = sqs;
  return {
    fifo: isFifo(queue),
    retention_ms: retentionMs,
    ...(deadLetterQueue !== undefined && { dead_letter_queue: deadLetterQueue }),
  };
}
