import { ApiError } from "../../../../../api/errors.ts";
import type { JsonBytes } from "../../../../../api/json-text.ts";
import { shownName } from "../../../../../api/names.ts";
import type { OperationInput } from "../../../../../api/operation.ts";
import {
  cursorText,
  dropMatches,
  groupErrors,
  redriveMatches,
  searchMessages,
} from "../../../../../api/queues/search.ts";
import { ErrorGroupTotals } from "../../../../../api/error-groups.ts";
import { type FilterInput, toContentFilter } from "../../../../../api/search.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import { Hash } from "../../../../../core/kernel/hash.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import type { SearchCursor } from "../../../../../core/search/message-cursor.ts";
import { failureOf, isMatch } from "../../../../../core/queue/search/matching.ts";
import type { MessageState, MessageView } from "../../../../../core/queue/types.ts";
import { errorGroupOf } from "../../../../../core/search/error-groups.ts";
import { Matcher } from "../../../../../core/search/matcher.ts";
import type { Register, RunContext } from "../../../plumbing/handlers/handler.ts";
import type { SearchPacer } from "../../../plumbing/search/pacer.ts";
import type { FoundMessages } from "../backend.ts";
import { sourcesOf } from "../move-back.ts";
import type { QueueStore } from "./store.ts";
import { messageOutput } from "./views.ts";

interface SearchInput extends FilterInput {
  readonly queue: string;
  readonly state?: MessageState | undefined;
  readonly order?: string;
  readonly after?: SearchCursor | undefined;
}

interface Progress {
  readonly scanned: number;
  readonly next?: string;
}

/** Handlers that search a queue's messages, and act on the matches. */
export function messageSearchOperations(register: Register, store: QueueStore, pacer: SearchPacer): void {
  const searches = new MessageSearches(store, pacer);
  const replyTo = (queue: string) => ({ queue, ...store.confirmed() });

  register(searchMessages, async (input, context) => {
    const { id } = input;
    const { messages, ...progress } = await (id === undefined
      ? searches.list(input, context)
      : searches.one(id, input));
    // The cast is safe: only validated JSON is ever published.
    const shown = (messages as MessageView<JsonBytes>[]).map((view) => ({
      state: view.state,
      ...messageOutput(view),
      dead_at_ms: view.deadAtMs,
    }));
    return { ...replyTo(input.queue), messages: shown, ...progress };
  });

  register(groupErrors, async (input, context) => ({
    ...(await searches.group(input, context)),
    ...replyTo(input.queue),
  }));

  register(redriveMatches, async (input, context) => {
    if (!input.after?.section) await refuseSqsMoves(store, input.queue);
    return { ...(await searches.change("redrive", { ...input, state: "dead" }, context)), ...replyTo(input.queue) };
  });

  register(dropMatches, async (input, context) => ({
    ...(await searches.change("drop", input, context)),
    ...replyTo(input.queue),
  }));
}

/**
 * Refuses a filtered redrive if SQS moves the queue's dead letters to or from another queue. The search would find none
 * of them, and the request would seem to succeed.
 */
async function refuseSqsMoves({ backend }: QueueStore, queue: string): Promise<void> {
  const { records } = backend.capabilities;
  if (records === undefined) return;
  const { sqs, dead } = await backend.statistics(queue);
  if (sqs === undefined) return;
  if (sqs.deadLetterQueue === undefined && (dead > 0 || (await sourcesOf(records, queue)).length === 0)) return;
  const name = shownName(sqs.deadLetterQueue ?? queue);
  const message = `The messages in the SQS dead-letter queue ${name} can be redriven only without a filter.`;
  throw new ApiError("bad_request", { message });
}

class MessageSearches {
  constructor(
    private readonly store: QueueStore,
    private readonly pacer: SearchPacer,
  ) {}

  async list(
    input: OperationInput<typeof searchMessages>,
    context: RunContext,
  ): Promise<Progress & { messages: MessageView[] }> {
    const messages: MessageView[] = [];
    let bytes = 0;
    const take = (found: FoundMessages): boolean => {
      messages.push(...found.messages);
      for (const { body } of found.messages) bytes += body.length;
      return messages.length < input.limit && bytes < limits.maxReceiveBytes;
    };
    return { messages, ...(await this.run(input, context, take, () => input.limit - messages.length)) };
  }

  async one(id: string, input: SearchInput): Promise<Progress & { messages: MessageView[] }> {
    const view = await this.store.backend.message(input.queue, id);
    if (view === undefined) return { messages: [], scanned: 0 };
    const isInState = (input.state ?? view.state) === view.state;
    const matches =
      isInState && isMatch(new Matcher(toContentFilter(input)), view, () => view.body, input.anywhere === id);
    return { messages: matches ? [view] : [], scanned: 1 };
  }

  async group(input: SearchInput, context: RunContext) {
    const groups = new ErrorGroupTotals();
    const progress = await this.run(input, context, ({ messages }) => {
      for (const message of messages) {
        const reason = failureOf(message);
        if (reason === undefined) continue;
        const { id: example, deadAtMs: atMs } = message;
        groups.add({ error: errorGroupOf(reason), count: 1, example, first_at_ms: atMs, last_at_ms: atMs });
      }
      // Stop at this many groups, which bounds the reply even if every failure has a different text.
      return groups.size < limits.maxSearchStepItems;
    });
    return { groups: groups.sorted(), ...progress };
  }

  /**
   * Redrives or drops the matches of a single search step, after the search has given up its turn in the `SearchPacer`.
   * Each request thus makes only one change to the shard, and other searches do not wait for that change to commit.
   */
  async change(action: "redrive" | "drop", input: SearchInput & { readonly dry_run: boolean }, context: RunContext) {
    let count = 0;
    let matches = 0;
    let last = undefined as FoundMessages | undefined;
    const progress = await this.run(input, context, (found) => {
      last = found;
      matches += found.messages.length;
      count += found.messages.filter(({ state }) => state !== "in_flight").length;
      return input.dry_run || count === 0;
    });
    assert(last !== undefined, "a search takes at least one step");
    if (input.dry_run) return { count, skipped: matches - count, start: cursorText(last.start), ...progress };
    const { sender, idempotencyKey } = context;
    if (idempotencyKey !== undefined) {
      const step = { matches, ...progress };
      const essence = [action, input.queue, input.state, toContentFilter(input), input.after];
      const request = { fingerprint: new Hash().text(JSON.stringify(essence)).finish(), memo: JSON.stringify(step) };
      const first = await last.changeOnce?.(action, request, { sender, idempotencyKey });
      if (first !== undefined) {
        const { matches: found, ...rest } = JSON.parse(first.memo) as typeof step;
        return { count: first.count, skipped: found - first.count, remembered: true as const, ...rest };
      }
    }
    if (count > 0) count = await last.change(action, { sender });
    return { count, skipped: matches - count, ...progress };
  }

  /**
   * @param take returns whether the request wants another step
   * @param wanted how many more messages the request wants with their bodies. Without it, no body is returned.
   */
  private async run(
    input: SearchInput,
    { signal }: RunContext,
    take: (found: FoundMessages) => boolean,
    wanted?: () => number,
  ): Promise<Progress> {
    const { search: open } = this.store.backend.capabilities;
    assert(open !== undefined, "every store of a node can search");
    const search = await open(input.queue);
    const request = {
      state: input.state,
      filter: toContentFilter(input),
      isNewestFirst: input.order === "newest",
      withBodies: wanted !== undefined,
    };
    let cursor = input.after;
    let scanned = 0;
    await this.pacer.run(async () => {
      const found = await search.step({ ...request, cursor, limit: wanted?.() ?? limits.maxSearchStepItems });
      cursor = found.next;
      scanned += found.scanned;
      return take(found) && cursor !== undefined && signal?.aborted !== true;
    }, search.isRemote);
    return cursor === undefined ? { scanned } : { scanned, next: cursorText(cursor) };
  }
}
