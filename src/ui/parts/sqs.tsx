/** The badges of a queue that is used through SQS. */
import type { VNode } from "preact";
import { linkTo } from "../data/place.ts";
import { Badge, Name } from "./layout.tsx";

export function SqsBadge({ fifo }: { fifo: boolean | undefined }): VNode | null {
  return fifo === undefined ? null : <Badge>{fifo ? "SQS FIFO" : "SQS"}</Badge>;
}

export function QueueLink({ queue }: { queue: string }): VNode {
  return (
    <a href={linkTo({ page: "queues", name: queue })}>
      <Name text={queue} />
    </a>
  );
}
