import type { Encrypter } from "age-encryption";
import type { Encoder } from "../../../node/offline/save-backup.ts";

/**
 * Encrypts to the recipients, with backpressure from the output. After an error, the output lacks its last chunk, so
 * age refuses to decrypt it.
 */
export function encryptWith(encrypter: Encrypter): Encoder {
  return async function* (chunks) {
    const source = chunks[Symbol.asyncIterator]();
    try {
      // Read the first chunk before emitting age's header, so that nothing is written if the node refuses the backup.
      const first = await source.next();
      yield* await encrypter.encrypt(streamOf(source, first));
    } finally {
      // Not awaited: `return` queues behind a pending read, and that must not delay the report of an error.
      source.return?.().catch(() => {});
    }
  };
}

/** Continues an iterator whose first result has been taken. */
export function streamOf(
  source: AsyncIterator<Uint8Array>,
  first?: IteratorResult<Uint8Array>,
): ReadableStream<Uint8Array> {
  let taken = first;
  return new ReadableStream({
    async pull(controller) {
      const next = taken ?? (await source.next());
      taken = undefined;
      if (next.done === true) controller.close();
      else controller.enqueue(next.value);
    },
  });
}
