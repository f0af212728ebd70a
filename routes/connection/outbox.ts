import { type Attachment, FrameBuilder } from "../../src/api/binary-frame.ts";
import { WAITING } from "../../src/api/connection.ts";
import { nodeLimits } from "../../src/node/limits.ts";
import type { ClientSocket, WireFrame } from "../../src/node/server/plumbing/http/request-controls.ts";
import type { Call, Printed } from "./call.ts";

interface OutboxEvents {
  /** The socket has taken the call's final reply. */
  written(call: Call): void;
  /** The socket had to buffer a frame, because the client is slow. Nothing more is sent until {@link Outbox.resume}. */
  paused(): void;
  dropped(): void;
}

/**
 * Calls `run` after all pending microtasks, by calling `nextTick` from within a microtask. `setImmediate` would be too
 * late, because it could wait behind the next fdatasync.
 */
export function afterMicrotasks(run: () => void): void {
  queueMicrotask(() => process.nextTick(run));
}

/**
 * Sends the replies of one event loop turn in one frame. A reply is serialized only when the socket can take it, so a
 * thousand unread replies with the same cached megabyte still refer to one copy.
 */
export class Outbox {
  isPaused = false;
  /** Whether the client has sent a binary frame, which shows that it also accepts binary frames. */
  isBinary = false;
  /** The replies to send: finished calls, and the ids of calls that are due an interim "waiting" reply. */
  private replies: (Call | number)[] = [];
  private announcement: string | undefined;
  private isScheduled = false;

  constructor(
    private readonly socket: ClientSocket,
    private readonly events: OutboxEvents,
    private readonly beforeFlush: (flush: () => void) => void,
  ) {}

  add(reply: Call | number): void {
    this.replies.push(reply);
    this.schedule();
  }

  /**
   * Runs `start`, which starts the calls of one frame. If it returns true, all of them have finished synchronously, and
   * their replies are sent at once instead of at the end of the turn.
   */
  gather(start: () => boolean): void {
    if (this.isScheduled) return void start();
    this.isScheduled = true;
    try {
      if (start()) this.flush();
    } finally {
      this.isScheduled = false;
      if (this.replies.length > 0 && !this.isPaused) this.schedule();
    }
  }

  /** Sends a frame that is not a reply, such as the welcome. While paused, only the newest such frame is kept. */
  announce(frame: string): void {
    this.announcement = this.isPaused ? frame : undefined;
    if (!this.isPaused) this.send(frame);
  }

  resume(): void {
    this.isPaused = false;
    if (this.announcement !== undefined) this.announce(this.announcement);
    this.flush();
  }

  close(): void {
    this.isPaused = true;
    this.replies = [];
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.beforeFlush(() => this.flush());
  }

  private flush(): void {
    this.isScheduled = false;
    /** The printed reply that did not fit into the last frame. */
    let next: Printed | undefined;
    while (!this.isPaused && this.replies.length > 0) {
      const frame = new FrameBuilder();
      let count = 0;
      for (const reply of this.replies) {
        next ??= printReply(reply, this.isBinary);
        if (count > 0 && frame.length + next.length + 2 > nodeLimits.maxReplyFrameLength) break;
        frame.text += count++ === 0 ? "[" : ",";
        frame.append(next);
        next = undefined;
      }
      const sent = this.replies.splice(0, count);
      frame.text += "]";
      if (!this.send(frame.isText ? frame.text : frame.encode())) return;
      for (const reply of sent) if (typeof reply !== "number") this.events.written(reply);
    }
  }

  /** @returns false if the frame was dropped */
  private send(frame: WireFrame): boolean {
    const result = this.socket.send(frame);
    if (result > 0) return true;
    this.isPaused = true;
    if (result === 0) this.events.dropped();
    else this.events.paused();
    return result !== 0;
  }
}

function printReply(reply: Call | number, isBinary: boolean): Printed {
  if (typeof reply === "number") return `[${reply},${WAITING}]`;
  const { id, status, body, endpoint } = reply;
  if (status !== 200) return `[${id},${status},${JSON.stringify(body)}]`;
  if (reply.hasAttachment) return printWithAttachment(reply);
  const output = endpoint.print(body, isBinary);
  if (typeof output === "string") return `[${id},200,${output}]`;
  const printed = new FrameBuilder();
  printed.text = `[${id},200,`;
  printed.append(output);
  printed.text += "]";
  return printed;
}

function printWithAttachment({ id, body, endpoint }: Call): FrameBuilder {
  const [, field = ""] = endpoint.operation.attaches ?? [];
  // The casts are safe: only an operation that declares the field takes an attachment.
  const { [field]: attachment, ...others } = body as Record<string, unknown>;
  const { bytes } = attachment as Attachment;
  const printed = new FrameBuilder();
  printed.text = `[${id},200,${JSON.stringify(others)},${bytes.length}]`;
  printed.attach(bytes);
  return printed;
}
