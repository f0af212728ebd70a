/** The SQS settings that the native API shows for a queue which has been created through SQS. */
import { isFifo } from "../../../../../api/sqs/fields.ts";
import type { QueueStatistics } from "../../../../../core/queue/types.ts";

interface SqsFields {
  readonly fifo: boolean;
  readonly retention_ms: number;
  readonly dead_letter_queue?: string;
}

/** @returns undefined if the queue has not been created through SQS */
export function sqsFields({ queue, sqs }: QueueStatistics): SqsFields | undefined {
  if (sqs === undefined) return undefined;
  const { retentionMs, deadLetterQueue } = sqs;
  return {
    fifo: isFifo(queue),
    retention_ms: retentionMs,
    ...(deadLetterQueue !== undefined && { dead_letter_queue: deadLetterQueue }),
  };
}
