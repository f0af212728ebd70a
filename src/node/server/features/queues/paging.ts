/*
 * Reads a page of messages from a store that answers in batches.
 *
 * Live messages are sorted by number, so an id marks a position even after its message has gone. Dead letters are in
 * order of failure, and only a message that is still in the list marks a position in it. Such a message is an *anchor*.
 * A cursor names two, the last of its page and the first of the next, because a reader that redrives or drops what it
 * has listed removes only the first. Without any anchor, the listing restarts at the oldest dead letter. That may
 * repeat messages, but never skips one.
 */
import type { MessageView } from "../../../../core/queue/types.ts";
import type { BrowseRequest } from "./backend.ts";

/** The messages of one queue in one state. */
export interface MessageSource {
  /** Reads one batch atomically. For dead letters, the batch is empty if `after` is an id that is not among them. */
  read(after: string | undefined, limit: number): Promise<Batch>;
  /** Looks up a message in any state. */
  find(id: string): Promise<MessageView | undefined>;
}

export interface Batch {
  readonly messages: readonly MessageView[];
  /** More messages may follow, although the batch is shorter than its limit. */
  readonly isTruncated: boolean;
}

interface Anchor {
  readonly id: string;
  /**
   * The message's attempt number when it was listed. A message that was redriven and failed again is at the end of the
   * list, with a higher attempt. Undefined if the cursor is a bare id.
   */
  readonly attempt: number | undefined;
}

const CURSOR = /^([\w-]+)\.(\d+)\.([\w-]+)\.(\d+)$/;

/** Encodes the position between two adjacent dead letters. */
export function deadLetterCursor(last: Pick<MessageView, "id" | "attempt">, following: typeof last): string {
  return `${last.id}.${last.attempt}.${following.id}.${following.attempt}`;
}

export function readPage(source: MessageSource, { state, after, limit }: BrowseRequest): Promise<MessageView[]> {
  return state === "dead" ? readDeadLetters(source, after, limit) : readLive(source, after, limit);
}

async function readLive(source: MessageSource, after: string | undefined, limit: number): Promise<MessageView[]> {
  const page: MessageView[] = [];
  while (page.length < limit) {
    const { messages, isTruncated } = await source.read(page.at(-1)?.id ?? after, limit - page.length);
    page.push(...messages);
    if (!isTruncated) break;
  }
  return page;
}

async function readDeadLetters(
  source: MessageSource,
  after: string | undefined,
  limit: number,
): Promise<MessageView[]> {
  const page: MessageView[] = [];
  const { last, following } = parseCursor(after);
  // Messages can also be removed between two batches, so keep every message read as a fallback *anchor*, a position to
  // continue from. Each anchor is discarded at most once, which bounds the loop.
  const anchors: Anchor[] = last === undefined ? [] : [last];
  while (page.length < limit) {
    const anchor = anchors.at(-1);
    const { messages, isTruncated } = await source.read(anchor?.id, limit - page.length);
    if (anchor === undefined || (await wasInPlace(source, anchor, messages))) {
      page.push(...messages);
      anchors.push(...messages);
      if (!isTruncated) break;
      continue;
    }
    anchors.pop();
    const first = page.length === 0 && following !== undefined ? await findInPlace(source, following) : undefined;
    if (first === undefined) continue;
    page.push(first);
    anchors.push(first);
  }
  return page;
}

/**
 * Whether the anchor, the dead letter that the listing continues after, was still at its position when the batch was
 * read. Call this after the read: an anchor that is in place now was also in place then.
 */
async function wasInPlace(source: MessageSource, anchor: Anchor, batch: readonly MessageView[]): Promise<boolean> {
  // A non-empty batch proves that the id was still a dead letter, and a cursor that is only an id has no attempt number
  // to compare.
  if (anchor.attempt === undefined && batch.length > 0) return true;
  return (await findInPlace(source, anchor)) !== undefined;
}

async function findInPlace(source: MessageSource, { id, attempt }: Anchor): Promise<MessageView | undefined> {
  const message = await source.find(id);
  if (message?.state !== "dead") return undefined;
  return attempt === undefined || attempt === message.attempt ? message : undefined;
}

function parseCursor(after: string | undefined): { readonly last?: Anchor; readonly following?: Anchor } {
  if (after === undefined) return {};
  const [, lastId, lastAttempt, followingId, followingAttempt] = CURSOR.exec(after) ?? [];
  if (lastId === undefined || followingId === undefined) return { last: { id: after, attempt: undefined } };
  return {
    last: { id: lastId, attempt: Number(lastAttempt) },
    following: { id: followingId, attempt: Number(followingAttempt) },
  };
}
