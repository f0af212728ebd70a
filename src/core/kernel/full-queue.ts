/** The figures of a queue, as the API gives them to the commands and the dashboard. */
type Figures = Readonly<Record<"ready" | "delayed" | "in_flight" | "dead" | "bytes", number>> &
  Readonly<Partial<Record<"max_messages" | "max_bytes", number | undefined>>>;

/** Whether the queue has reached one of its bounds. */
export function isFull(queue: Figures): boolean {
  const messages = queue.ready + queue.delayed + queue.in_flight + queue.dead;
  return messages >= (queue.max_messages || Infinity) || queue.bytes >= (queue.max_bytes || Infinity);
}
