import { hashText } from "../kernel/hash-table.ts";
import type { BlockReader } from "../kernel/snapshot-blocks.ts";
import { flag, list, optional, string, varint } from "../machine/fields.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import { generationOf } from "../raft/group-generation.ts";
import type { Tenant } from "../tenant/tenant.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import { inbox, topicCommands, topicConfigured } from "./commands.ts";
import { eventPage, readRequest, subscriptionView, topicView } from "./fields.ts";
import { closeInboxes } from "./inboxes.ts";
import { readEvents } from "./read.ts";
import { expireTopics } from "./retention.ts";
import { type TopicHost, TopicTable, type TopicTableDependencies } from "./table.ts";
import { listTopics, viewSubscriptions, viewTopic } from "./views.ts";
import { introduced } from "../migrate/introduced.ts";

const since = introduced.topics;

const queries = [
  variant({ type: "events", code: 40, fields: readRequest }),
  variant({ type: "topic", code: 41, fields: { topic: string } }),
  variant({
    type: "topics",
    code: 42,
    fields: { prefix: string, after: string, limit: varint, isSubscribed: flag, isBySize: flag },
  }),
] as const;

const answers = [
  // `page` is absent after a restore or recovery, until a command such as `setClock` has given the shard the wall time:
  // see `table.ts`.
  variant({ type: "events", code: 46, fields: { page: optional(eventPage) } }),
  variant({ type: "topic", code: 47, fields: { view: topicView, subscriptions: list(subscriptionView) } }),
  variant({ type: "topics", code: 48, fields: { topics: list(topicView) } }),
] as const;

function answer(
  { tables: { topics } }: TopicHost,
  query: VariantValue<(typeof queries)[number]>,
): VariantValue<(typeof answers)[number]> {
  switch (query.type) {
    case "events":
      return { type: "events", page: topics.isInterrupted ? undefined : readEvents(topics, query) };
    case "topic":
      return {
        type: "topic",
        view: viewTopic(topics, query.topic),
        subscriptions: viewSubscriptions(topics, query.topic),
      };
    case "topics":
      return { type: "topics", topics: listTopics(topics, query) };
  }
}

/** The topics as a part of their shard. */
export const topicTenant = {
  since,
  commands: topicCommands,
  results: [inbox, topicConfigured] as const,
  keptResults: [] as const,
  queries,
  answers,
  open: (shard: TopicTableDependencies): TopicTable => new TopicTable(shard),
  answer,

  shapeOf: (command: VariantValue<(typeof topicCommands)[number]>): number | undefined =>
    command.type === "publishEvents" || command.type === "publishUniqueEvents"
      ? (hashText(command.topic) + command.events.length) & 0x7fff_ffff
      : undefined,
  noteResult(notes: Transitions, result: VariantValue<typeof inbox | typeof topicConfigured>): void {
    if (result.type === "inbox") notes.note(changes.result, result.version, result.mark);
    else notes.note(changes.result, result.settings.retentionMs, result.settings.maxBytes);
  },

  beforeEntry: ({ tables }: TopicHost, term: number): void => tables.topics.followGeneration(generationOf(term)),
  /** Reports each topic that has new events or changed subscriptions. */
  takeChanges({ tables }: TopicHost, report: ((topic: string) => void) | undefined): void {
    const { touched } = tables.topics;
    if (touched.size === 0) return;
    for (const topic of touched) report?.(topic);
    touched.clear();
  },
  queueDeleted: ({ tables }: TopicHost, queue: string): void => closeInboxes(tables.topics, queue),

  nextDeadlineMs: ({ tables }: TopicHost) => tables.topics.nextDueMs,
  expire: ({ tables }: TopicHost): void => expireTopics(tables.topics),
  clockSet: ({ tables }: TopicHost, wallMs: number): void => tables.topics.resume(wallMs),

  rows: ({ tables }: TopicHost) => tables.topics.store,
  freeze: ({ tables }: TopicHost) => tables.topics.freeze(),
  read: ({ tables }: TopicHost, input: BlockReader) => tables.topics.read(input),
  lastNumber: ({ tables }: TopicHost): number => tables.topics.lastPosition,
  skipNumbersTo: ({ tables }: TopicHost, number: number): void => tables.topics.skipPositionsTo(number),
} satisfies Tenant<TopicHost>;
