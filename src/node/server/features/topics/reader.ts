import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import type { EventPage } from "../../../../core/topics/fields.ts";
import { readEvents, type ReadRequest } from "../../../../core/topics/read.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { queryShard } from "../../plumbing/shards/shard-client.ts";
import { WaitingReader } from "../../plumbing/shards/waiting-reader.ts";
import type { TopicShards } from "./topic-shards.ts";

/** Serves the reads of topics. */
export class TopicReader extends WaitingReader {
  constructor(
    private readonly shards: TopicShards,
    clock: NodeClock,
  ) {
    super(clock);
  }

  /**
   * Reads until there is an event or a gap (a range of events that may be missing), or the wait is over.
   * @throws {QueueError}
   */
  read(request: ReadRequest, waitMs: number, signal: CancelSignal | undefined): Promise<EventPage> {
    const { topic } = request;
    const shard = this.shards.of(topic);
    const from = (after: number | undefined): ReadRequest =>
      after === undefined ? request : { ...request, from: "position", after };
    return this.wait<EventPage>(
      {
        shard,
        name: topic,
        after: request.from === "position" ? request.after : undefined,
        query: async (after) => (await queryShard(shard, { type: "events", ...from(after) }, "events")).page,
        readLocally: (after) => readEvents(shard.machine.topics, from(after)),
        isEmpty: ({ events }) => events.length === 0,
        lastPosition: () => shard.machine.topics.find(topic)?.last ?? 0,
      },
      waitMs,
      signal,
    );
  }
}
