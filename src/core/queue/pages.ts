import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import type { MessageAttributes } from "./message-attributes.ts";
import { type KeptPages, type PageFile, type PagePlace, pageSum } from "../kernel/snapshot-pages.ts";
import { attributeBits, readAttributes, REASON_BIT, writeAttributes } from "./attributes.ts";
import { type Body, bytesOf } from "./bodies.ts";
import { type Death, readDeath, writeDeath } from "./death.ts";

/** Storage for pages, whose contents are part of the replicated state. */
export interface PageStore extends PageFile {
  put(id: number, content: Uint8Array): void;
  get(id: number): Uint8Array;
  /** Where the page is stored. The location is valid until the page is deleted, or the store shrinks or is closed. */
  placeOf(id: number): PagePlace;
  delete(id: number): void;
  /** Discards all pages. */
  close(): void;
}

/** Keeps pages in memory, for tests, the simulator and small backlogs. */
export class MemoryPages implements PageStore {
  private readonly pages = new Map<number, Uint8Array>();

  put(id: number, content: Uint8Array): void {
    this.pages.set(id, content);
  }

  get(id: number): Uint8Array {
    const content = this.pages.get(id);
    if (content === undefined) throw new Error(`page ${id} does not exist`);
    return content;
  }

  placeOf(id: number): PagePlace {
    const source = this.get(id);
    return { id, ...pageSum(source), source };
  }

  delete(id: number): void {
    this.pages.delete(id);
  }

  close(): void {
    this.pages.clear();
  }
}

/** Metadata of an encoded run of messages from the middle of a long list. */
export interface Page {
  readonly id: number;
  /** The encoded size in bytes. */
  readonly size: number;
  readonly count: number;
  /** The total size of the bodies. */
  readonly bytes: number;
  readonly minNumber: number;
  readonly maxNumber: number;
  /** Wall time at which its first message was published. */
  readonly firstPublishedAtMs: number;
}

/** The fields of a message that a page stores. */
export interface PagedMessage extends Death {
  readonly number: number;
  readonly attempt: number;
  readonly failures: number;
  readonly priority: number;
  readonly attributes: MessageAttributes;
  readonly publishedAtMs: number;
  /** The most recent nack reason. */
  readonly reason: string | undefined;
  readonly body: Body;
}

const scratch = new ByteWriter(256 * 1024);

export function encodePage(messages: Iterable<PagedMessage>): Uint8Array {
  scratch.reset();
  for (const message of messages) writePagedMessage(scratch, message);
  return scratch.copy();
}

/** Bodies are views into `content`. @throws {DecodeError} */
export function* decodePage(content: Uint8Array): Generator<PagedMessage> {
  const reader = new ByteReader(content);
  while (reader.remaining > 0) yield readPagedMessage(reader);
}

function writePagedMessage(writer: ByteWriter, message: PagedMessage): void {
  writer.varint(message.number);
  writer.varint(message.attempt);
  writer.varint(message.failures);
  writer.u8(message.priority);
  writeDeath(writer, message);
  const { attributes, reason } = message;
  writer.u8(attributeBits(attributes) | (reason === undefined ? 0 : REASON_BIT));
  writeAttributes(writer, attributes, false);
  if (reason !== undefined) writer.string(reason);
  writer.varint(message.publishedAtMs);
  writer.blob(bytesOf(message.body));
}

function readPagedMessage(reader: ByteReader): PagedMessage {
  const number = reader.varint();
  const attempt = reader.varint();
  const failures = reader.varint();
  const priority = reader.u8();
  const { deadReason, deadAtMs } = readDeath(reader);
  demand(failures <= attempt, "invalid message in a page");
  const fields = reader.u8();
  const attributes = readAttributes(reader, fields, false);
  const reason = (fields & REASON_BIT) === 0 ? undefined : reader.string();
  const publishedAtMs = reader.varint();
  return {
    number,
    attempt,
    failures,
    priority,
    attributes,
    publishedAtMs,
    deadReason,
    deadAtMs,
    reason,
    body: reader.blob(),
  };
}

/** Reads restored pages directly from the stored snapshot, and writes new pages to another store. */
export class PagesOverSnapshot implements PageStore {
  constructor(
    private readonly kept: KeptPages,
    private readonly own: PageStore,
  ) {}

  get writtenBytes(): number | undefined {
    return this.own.writtenBytes;
  }

  get usedBytes(): number | undefined {
    return this.own.usedBytes;
  }

  shrink(): boolean {
    return this.own.shrink?.() ?? false;
  }

  put(id: number, content: Uint8Array): void {
    this.own.put(id, content);
  }

  get(id: number): Uint8Array {
    return this.kept.has(id) ? this.kept.get(id) : this.own.get(id);
  }

  placeOf(id: number): PagePlace {
    return this.kept.has(id) ? this.kept.placeOf(id) : this.own.placeOf(id);
  }

  delete(id: number): void {
    if (this.kept.has(id)) this.kept.delete(id);
    else this.own.delete(id);
  }

  close(): void {
    this.kept.close();
    this.own.close();
  }
}
