import { ByteReader, ByteWriter, DecodeError, demand } from "./bytes.ts";
import { BlockReader, readBlock } from "./snapshot-blocks.ts";
import type { Steps } from "./steps.ts";

/** The header of snapshot content: an 8-byte magic followed by the format version as a little-endian u32. */
export interface SnapshotFormat {
  /** Eight ASCII characters. */
  readonly magic: string;
  /** Incremented on every change to the layout after the header. */
  readonly format: number;
  /** The oldest readable version. Defaults to `format`. */
  readonly oldest?: number;
  /** Names the state's owner in messages, for example "the lock machine". */
  readonly of: string;
}

/** The snapshot is intact, but has a format that this program version cannot read. */
export class SnapshotVersionError extends DecodeError {
  override name = "SnapshotVersionError";

  constructor(
    readonly format: number,
    expected: SnapshotFormat,
  ) {
    super(`snapshot of ${expected.of} is in format ${format}; this version reads format ${expected.format}`);
  }
}

export const HEAD_BYTES = 12;
const EMPTY = new Uint8Array(0);

export function encodeHead({ magic, format }: SnapshotFormat): Uint8Array {
  const head = new ByteWriter(HEAD_BYTES);
  for (let i = 0; i < magic.length; i++) head.u8(magic.charCodeAt(i));
  head.u32(format);
  return head.copy();
}

/**
 * Restores a state from a snapshot while the current state stays in use. Bytes are decoded as they arrive, so finishing
 * does not block the event loop (rule D10).
 */
export class BlockRestoration {
  private readonly input = new BlockReader();
  private readonly steps: Steps;
  /** Buffered bytes of an incomplete block. */
  private readonly rest = new ByteWriter();
  private status: "head" | "content" | "whole" | "broken" = "head";

  /**
   * @param content decodes the blocks after the header
   * @param onWhole activates the restored state
   */
  constructor(
    private readonly format: SnapshotFormat,
    content: (input: BlockReader) => Steps,
    private readonly onWhole: () => void,
  ) {
    this.steps = content(this.input);
    this.steps.next();
  }

  /**
   * Consumes the next bytes, which may be split at any position.
   *
   * @throws {SnapshotVersionError} if the format is unsupported
   * @throws {DecodeError} if the content is malformed
   */
  take(bytes: Uint8Array): void {
    demand(this.status !== "broken", "snapshot was already refused");
    const { status } = this;
    this.status = "broken";
    this.status = this.work(bytes, status);
  }

  /**
   * Consumes a reference to an already stored page instead of the page's blocks.
   *
   * @throws {DecodeError} if no page is expected here
   */
  refer(page: number): void {
    const { status, input, rest } = this;
    this.status = "broken";
    demand(status === "content" && rest.length === 0, "page reference is not at a block boundary");
    input.bytes = new ByteReader(EMPTY);
    input.page = page;
    const isWhole = this.steps.next().done === true;
    demand(input.page === undefined, "unexpected page reference");
    this.status = isWhole ? "whole" : "content";
  }

  /** @throws {DecodeError} if the snapshot is incomplete */
  finish(): void {
    demand(this.status === "whole" && this.rest.length === 0, "snapshot is truncated or was refused");
    this.status = "broken";
    this.onWhole();
  }

  private work(bytes: Uint8Array, status: "head" | "content" | "whole"): "head" | "content" | "whole" {
    const { rest } = this;
    let all = bytes;
    if (rest.length > 0) {
      rest.raw(bytes);
      all = rest.written();
    }
    let offset = 0;
    let now = status;
    if (now === "head" && all.length >= HEAD_BYTES) {
      this.checkHead(all);
      offset = HEAD_BYTES;
      now = "content";
    }
    if (now !== "head") {
      for (let next = readBlock(all, offset); next !== undefined; next = readBlock(all, offset)) {
        demand(now === "content", "snapshot has trailing bytes");
        offset = next.end;
        this.input.bytes = next.block;
        if (this.steps.next().done === true) now = "whole";
        next.block.finish();
      }
    }
    const left = all.slice(offset);
    rest.reset();
    rest.raw(left);
    return now;
  }

  /** @throws {DecodeError} */
  private checkHead(bytes: Uint8Array): void {
    const head = new ByteReader(bytes);
    const magic = String.fromCharCode(...head.raw(this.format.magic.length));
    demand(magic === this.format.magic, `not a snapshot of ${this.format.of}`);
    const format = head.u32();
    const { format: newest, oldest = newest } = this.format;
    if (format > newest || format < oldest) throw new SnapshotVersionError(format, this.format);
    this.input.format = format;
  }
}
