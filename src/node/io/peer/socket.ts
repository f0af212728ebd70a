import type { Socket } from "bun";
import { errorCode, messageOf } from "../../../core/kernel/thrown.ts";
import type { ByteSink } from "./writer.ts";

export type PeerSocket = Socket<undefined>;

/** Adapts a socket to {@link ByteSink}. Passing offset and size avoids allocating a view. */
export function sinkOf(socket: PeerSocket): ByteSink {
  return { write: (bytes, offset, size) => socket.write(bytes, offset, size) };
}

/**
 * Bun passes exceptions from socket handlers to the `error` handler. They indicate a bug or a broken invariant, so they
 * must end the process like any uncaught error.
 */
export function rethrow(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}

/** The operating system's error code, or else the error's message. */
export function codeOrMessage(error: unknown): string {
  return errorCode(error) ?? messageOf(error);
}
