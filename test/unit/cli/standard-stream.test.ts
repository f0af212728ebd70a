import { describe, expect, test } from "bun:test";
import { type NodeStream, outputWritten, StandardStream } from "../../../src/cli/support/streams/standard-stream.ts";

/** A pipe that completes one write at a time, under the test's control. */
class SlowPipe implements NodeStream {
  readonly written: string[] = [];
  private readonly callbacks: ((error?: Error) => void)[] = [];
  private listener: (error: Error) => void = () => {};

  write(chunk: string | Uint8Array, done: (error?: Error | null) => void): boolean {
    this.written.push(typeof chunk === "string" ? chunk : new TextDecoder().decode(chunk));
    this.callbacks.push(done);
    return false;
  }

  on(_event: "error", listener: (error: Error) => void): void {
    this.listener = listener;
  }

  take(error?: Error): void {
    this.callbacks.shift()?.(error);
    if (error !== undefined) this.listener(error);
  }
}

const broken = Object.assign(new Error("EPIPE: broken pipe, write"), { code: "EPIPE" });
const full = Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC" });

async function isPending(promise: Promise<unknown>): Promise<boolean> {
  return Promise.race([promise.then(() => false), Bun.sleep(0).then(() => true)]);
}

describe("a standard stream", () => {
  test("is flushed once every write has completed", async () => {
    const pipe = new SlowPipe();
    const stream = new StandardStream(pipe);
    expect(await stream.taken()).toBe(true);
    stream.write("one\n");
    stream.write(Uint8Array.of(0x32));
    stream.write("");
    const taken = stream.taken();
    pipe.take();
    expect(await isPending(taken)).toBe(true);
    pipe.take();
    expect(await taken).toBe(true);
    expect(pipe.written).toEqual(["one\n", "2"]);
  });

  test("is never flushed after the pipe closes, even if later writes report success", async () => {
    const pipe = new SlowPipe();
    const stream = new StandardStream(pipe);
    stream.write("one\n");
    pipe.take(broken);
    expect(await stream.taken()).toBe(false);
    stream.write("two\n");
    pipe.take();
    expect(await stream.taken()).toBe(false);
    expect([pipe.written, stream.error]).toEqual([["one\n"], undefined]);
  });

  test("stops waiting when the signal aborts", async () => {
    const stream = new StandardStream(new SlowPipe());
    stream.write("one\n");
    const stop = new AbortController();
    const taken = stream.taken(stop.signal);
    expect(await isPending(taken)).toBe(true);
    stop.abort();
    expect(await taken).toBe(false);
  });
});

describe("outputWritten", () => {
  async function endAfter(code: number, error: Error | undefined): Promise<{ code: number; said: string }> {
    const [out, errors] = [new SlowPipe(), new SlowPipe()];
    const streams = { stdout: new StandardStream(out), stderr: new StandardStream(errors) };
    streams.stdout.write("result\n");
    const ended = outputWritten(code, streams);
    expect(await isPending(ended)).toBe(true);
    out.take(error);
    await isPending(ended);
    errors.take();
    return { code: await ended, said: errors.written.join("") };
  }

  test("waits for the flush, and ignores a closed pipe", async () => {
    expect(await endAfter(0, undefined)).toEqual({ code: 0, said: "" });
    expect(await endAfter(3, broken)).toEqual({ code: 3, said: "" });
  });

  test("returns a failure if the output could not be written", async () => {
    const said = "mufakat: standard output cannot be written: ENOSPC: no space left on device, write\n";
    expect(await endAfter(0, full)).toEqual({ code: 1, said });
    expect(await endAfter(69, full)).toEqual({ code: 69, said });
  });
});
