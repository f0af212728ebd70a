/*
 * Keeps closed buckets across restarts, as lines of JSON in `DATA/history/KIND-RANGE-SEGMENT.jsonl`. A segment is a
 * quarter of its range, so that old buckets go with their file. Nothing is flushed: a lost line is only a gap. A node
 * that stops also leaves its last sample, in `KIND-last.json`.
 */
import { createReadStream } from "node:fs";
import { appendFile, mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { z } from "zod";
import type { Logger } from "../../../../../core/kernel/logger.ts";
import { messageOf } from "../../../../../core/kernel/thrown.ts";
import { type Bucket, type Range, RANGES, ROW_LENGTH, type Series, type TimedSample } from "./series.ts";

const SEGMENTS = 4;

const Line = z
  .object({
    format: z.literal(1),
    atMs: z.int(),
    isWhole: z.boolean(),
    cutAt: z.string().optional(),
    names: z.array(z.string()),
    values: z.custom<number[]>((values) => Array.isArray(values) && values.every(Number.isSafeInteger)),
  })
  .refine(({ names, values }) => values.length === names.length * ROW_LENGTH);

const LastSample = z.object({
  format: z.literal(1),
  wallMs: z.int(),
  cutAt: z.string().optional(),
  rows: z.array(z.tuple([z.string(), z.tuple([z.int(), z.int(), z.int(), z.int(), z.number()])])),
});

export class SeriesFiles {
  private readonly folder: string;
  private lastTask: Promise<void> = Promise.resolve();
  private hasWarned = false;

  constructor(
    directory: string,
    private readonly kind: string,
    private readonly log: Pick<Logger, "warn">,
  ) {
    this.folder = join(directory, "history");
  }

  /** Reads the saved history into `series`. Call this before the first {@link append}. */
  load(series: Pick<Series, "restore" | "resume">): Promise<void> {
    return this.inTurn(async () => {
      const last = parse(LastSample, await readFile(this.lastPath, "utf8").catch(() => ""));
      // Delete the file once it is read. Otherwise a restart after a later crash would resume from it again, and count
      // the same work twice.
      if (last !== undefined) {
        await rm(this.lastPath);
        series.resume({ wallMs: last.wallMs, cutAt: last.cutAt, rows: new Map(last.rows) });
      }
      for (const { path, range } of await this.files()) {
        for await (const text of createInterface({ input: createReadStream(path) })) {
          const line = parse(Line, text);
          if (line === undefined) continue;
          const { atMs, isWhole, cutAt, names, values } = line;
          series.restore(range, { atMs, isWhole, cutAt, names, values: Float32Array.from(values) });
        }
      }
    });
  }

  append(range: Range, bucket: Bucket): Promise<void> {
    const segment = Math.floor((bucket.atMs * SEGMENTS) / RANGES[range].lengthMs);
    return this.inTurn(async () => {
      await mkdir(this.folder, { recursive: true, mode: 0o700 });
      const others = (await this.files()).filter((file) => file.range === range && file.segment !== segment);
      for (const { path } of others.slice(0, -SEGMENTS)) await rm(path, { force: true });
      // Write the line break first, so that a line truncated by a crash does not corrupt the next one.
      const line = `\n${JSON.stringify({ format: 1, ...bucket, values: [...bucket.values] })}`;
      await appendFile(join(this.folder, `${this.kind}-${range}-${segment}.jsonl`), line, { mode: 0o600 });
    });
  }

  keepLast({ wallMs, cutAt, rows }: TimedSample): Promise<void> {
    const text = JSON.stringify({ format: 1, wallMs, cutAt, rows: [...rows] });
    return this.inTurn(() => writeFile(this.lastPath, text, { mode: 0o600 }));
  }

  private get lastPath(): string {
    return join(this.folder, `${this.kind}-last.json`);
  }

  /** Lists this kind's history files, oldest first. */
  private async files(): Promise<{ path: string; range: Range; segment: number }[]> {
    const names = await readdir(this.folder).catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOENT") return [];
      throw error;
    });
    const files = names.flatMap((name) => {
      const [, kind, range, segment] = /^(\w+)-(hour|day)-(\d+)\.jsonl$/.exec(name) ?? [];
      return kind === this.kind
        ? { path: join(this.folder, name), range: range as Range, segment: Number(segment) }
        : [];
    });
    return files.sort((a, b) => a.segment - b.segment);
  }

  private inTurn(task: () => Promise<void>): Promise<void> {
    this.lastTask = this.lastTask.then(task).catch((error: unknown) => {
      if (!this.hasWarned)
        this.log.warn({ error: messageOf(error) }, "the history of queues may not survive a restart");
      this.hasWarned = true;
    });
    return this.lastTask;
  }
}

/** @returns undefined if the text is damaged or has a later format */
function parse<Value>(schema: z.ZodType<Value>, text: string): Value | undefined {
  try {
    return schema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
