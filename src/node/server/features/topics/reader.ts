import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import type { EventPage } from "../../../../core/topics/fields.ts";
import { readEvents, type ReadRequest } from "../../../../core/topics/read.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { queryShard } from "../../plumbing/shards/shard-client.ts";
import { type NarrowWatch, WaitingReader } from "../../plumbing/shards/waiting-reader.ts";
import { KeyIndex } from "./key-index.ts";
import type { TopicShards } from "./topic-shards.ts";

/** Serves the reads of topics. */
export class TopicReader extends WaitingReader {
  /** The waiting reads that have key filters, by topic. */
  private readonly indexes = new Map<string, KeyIndex>();
  private watchCount = 0;

  constructor(
    private readonly shards: TopicShards,
    clock: NodeClock,
  ) {
    super(clock);
  }

  override changed(topic: string): void {
    super.changed(topic);
    this.indexes.get(topic)?.examine(this.shards.of(topic).machine.topics);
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
        watch: (after) => this.watch(request, after),
      },
      waitMs,
      signal,
    );
  }

  private watch({ topic, keys }: ReadRequest, after: number): NarrowWatch | undefined {
    if (keys.includes("*")) return undefined;
    // A topic that happened to have this name would only wake the read needlessly.
    const name = `\0${this.watchCount++}`;
    const read = { keys, after, wake: () => super.changed(name) };
    const known = this.indexes.get(topic);
    const index = known === undefined || known.isEmpty ? new KeyIndex(topic, after) : known;
    if (!index.add(read)) return undefined;
    this.indexes.set(topic, index);
    const end = (): number => {
      index.remove(read);
      if (this.indexes.get(topic)?.isEmpty === true) this.indexes.delete(topic);
      return read.after;
    };
    return { name, end };
  }
}
