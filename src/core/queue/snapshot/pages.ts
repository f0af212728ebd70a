import { demand, readPositive } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import { type BlockReader, type BlockWriter, type Pieces, readBytes } from "../../kernel/snapshot-blocks.ts";
import { readPageContent, type SnapshotPiece } from "../../kernel/snapshot-pages.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readUpTo } from "../../machine/codec.ts";
import { BodyPage } from "../bodies.ts";
import type { PagedList } from "../paged-list.ts";
import { decodePage, type Page } from "../pages.ts";
import type { Queue } from "../queue.ts";
import type { QueueState } from "../state.ts";

/** The message that fills a page is stored whole, and each message has some overhead besides its body. */
const MAX_PAGE_BYTES = limits.pageBytes + limits.maxStoredBodyBytes + limits.pageMessages * 2048;

/** Identifies a queue's paged list: the dead letters, or the ready messages of this priority. */
export type ListPlace = "dead" | number;

/** Rejects a ready message in the list of another priority, where later lookups would not find it. */
export function demandPlace({ priority }: { readonly priority: number }, where: ListPlace): void {
  demand(where === "dead" || where === priority, "a message waits under another priority");
}

/** Writes the metadata of all pages, then their contents. */
export function* writePages(out: BlockWriter, state: QueueState, list: PagedList): Pieces<SnapshotPiece> {
  out.bytes.varint(list.pageCount);
  if (list.pageCount === 0) return;
  for (const page of list.allPages()) {
    if (out.isFull) yield out.take();
    const { bytes } = out;
    bytes.varint(page.id);
    bytes.varint(page.size);
    bytes.varint(page.count);
    bytes.varint(page.bytes);
    bytes.varint(page.minNumber);
    bytes.varint(page.maxNumber);
    bytes.varint(page.firstPublishedAtMs);
  }
  yield out.take();
  for (const { id } of list.allPages()) yield { id, load: () => state.load(id) };
}

export function* readPages(
  input: BlockReader,
  state: QueueState,
  queue: Queue,
  list: PagedList,
  where: ListPlace,
): Steps {
  if (input.isEmpty) yield;
  const count = input.bytes.varint();
  if (input.format === 1) {
    for (let i = 0; i < count; i++) restorePage(state, queue, list, where, yield* readInlinePage(input, state, where));
    return;
  }
  const pages: Page[] = [];
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    pages.push(readMetadata(input, state));
  }
  for (const page of pages) {
    const content = yield* readPageContent(input, page);
    if (content !== undefined) storeContent(state, where, page, content);
    restorePage(state, queue, list, where, page);
  }
}

/**
 * Writes the sizes of a queue's pages of bodies, then their contents. The pages precede the messages that refer to
 * them.
 */
export function* writeBodyPages(out: BlockWriter, state: QueueState, { bodies }: Queue): Pieces<SnapshotPiece> {
  out.bytes.varint(bodies.pages.size);
  if (bodies.pages.size === 0) return;
  for (const { id, size } of bodies.pages.values()) {
    if (out.isFull) yield out.take();
    out.bytes.varint(id);
    out.bytes.varint(size);
  }
  yield out.take();
  for (const id of bodies.pages.keys()) yield { id, load: () => state.load(id) };
}

export function* readBodyPages(input: BlockReader, state: QueueState, { bodies }: Queue): Steps {
  const count = input.bytes.varint();
  let lastId = 0;
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { id, size } = readIdAndSize(input, state);
    demand(id > lastId, "pages of bodies are out of order");
    lastId = id;
    bodies.pages.set(id, new BodyPage(state, id, size));
  }
  for (const page of bodies.pages.values()) {
    const content = yield* readPageContent(input, page);
    if (content !== undefined) state.shard.pages.put(page.id, content);
  }
  if (input.isEmpty) yield;
}

function readIdAndSize({ bytes }: BlockReader, state: QueueState): Pick<Page, "id" | "size"> {
  const id = readPositive(bytes);
  demand(id <= state.shard.pageCounter, "a page id exceeds the page counter");
  const size = readPositive(bytes);
  demand(size <= MAX_PAGE_BYTES, "a page is too large");
  return { id, size };
}

function readMetadata(input: BlockReader, state: QueueState): Page {
  const { id, size } = readIdAndSize(input, state);
  const { bytes } = input;
  return {
    id,
    size,
    count: readPositive(bytes),
    bytes: bytes.varint(),
    minNumber: bytes.varint(),
    maxNumber: readUpTo(bytes, state.messageCounter),
    firstPublishedAtMs: bytes.varint(),
  };
}

function storeContent(state: QueueState, where: ListPlace, page: Page, content: Uint8Array): void {
  const found = metadataOf(page.id, content, page.firstPublishedAtMs, where);
  const isSame = found.count === page.count && found.bytes === page.bytes;
  demand(
    isSame && found.minNumber === page.minNumber && found.maxNumber === page.maxNumber,
    "a page does not match its metadata",
  );
  state.shard.pages.put(page.id, content);
}

/** Format 1 stores page contents inline. */
function* readInlinePage(input: BlockReader, state: QueueState, where: ListPlace): Steps<Page> {
  if (input.isEmpty) yield;
  const id = readPositive(input.bytes);
  demand(id <= state.shard.pageCounter, "a page id exceeds the page counter");
  const firstPublishedAtMs = input.bytes.varint();
  const content = yield* readBytes(input, MAX_PAGE_BYTES);
  const page = metadataOf(id, content, firstPublishedAtMs, where);
  demand(page.maxNumber <= state.messageCounter, "a paged message number is out of range");
  state.shard.pages.put(id, content);
  return page;
}

function metadataOf(id: number, content: Uint8Array, firstPublishedAtMs: number, where: ListPlace): Page {
  let count = 0;
  let bytes = 0;
  let minNumber = Number.POSITIVE_INFINITY;
  let maxNumber = 0;
  for (const message of decodePage(content)) {
    const { number, body, deadReason } = message;
    demand((deadReason !== undefined) === (where === "dead"), "a page belongs to a different list");
    demandPlace(message, where);
    count += 1;
    bytes += body.length;
    minNumber = Math.min(minNumber, number);
    maxNumber = Math.max(maxNumber, number);
  }
  demand(count > 0, "a page is empty");
  return { id, size: content.length, count, bytes, minNumber, maxNumber, firstPublishedAtMs };
}

function restorePage(state: QueueState, queue: Queue, list: PagedList, where: ListPlace, page: Page): void {
  state.messages += page.count;
  state.bytes += page.bytes;
  if (where === "dead") queue.deadBytes += page.bytes;
  else {
    queue.liveBytes += page.bytes;
    queue.ready.size += page.count;
  }
  list.restorePage(page);
}
