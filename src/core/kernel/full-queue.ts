/** A queue's statistics, as the API returns them to the CLI and the dashboard. */
type Figures = Readonly<Record<"ready" | "delayed" | "in_flight" | "dead" | "bytes", number>> &
  Readonly<Partial<Record<"max_messages" | "max_bytes", number | undefined>>>;

/**
 * Whether the queue's limits would refuse another message of average size. Comparing `bytes` with `max_bytes` would not
 * do, because a full queue seldom reaches that limit exactly.
 */
export function isFull(queue: Figures): boolean {
  const messages = queue.ready + queue.delayed + queue.in_flight + queue.dead;
  const bytesWithNext = queue.bytes + Math.max(1, queue.bytes / (messages || 1));
  return messages >= (queue.max_messages || Infinity) || bytesWithNext > (queue.max_bytes || Infinity);
}
