/**
 * A closed ledger can continue under a *successor genesis*. Validators switch to it one at a time, so for a while
 * honest peers sign under different geneses, and their signatures would look forged to each other. Frames of a
 * successor therefore begin with a tag that identifies it. The frames of a ledger's first genesis have no tag.
 */
import type { LedgerSettings } from "./ledger-settings.ts";

/** A tag begins with this many zero bytes. No untagged frame does, because there is no validator set 0. */
const MARK_BYTES = 2;
const ID_BYTES = 8;

export class GenesisTag {
  /** Undefined if the ledger runs under its first genesis, whose frames have no tag. */
  private readonly tag: Uint8Array | undefined;

  constructor({ clusterId, sequenceBefore }: LedgerSettings["genesis"]) {
    const hex = "00".repeat(MARK_BYTES) + clusterId.slice(0, 2 * ID_BYTES);
    this.tag = sequenceBefore === undefined ? undefined : Uint8Array.fromHex(hex);
  }

  add(frame: Uint8Array): Uint8Array {
    const { tag } = this;
    if (tag === undefined) return frame;
    const tagged = new Uint8Array(tag.length + frame.length);
    tagged.set(tag);
    tagged.set(frame, tag.length);
    return tagged;
  }

  /** @returns the frame, or undefined if its sender runs under another genesis */
  remove(bytes: Uint8Array): Uint8Array | undefined {
    const { tag } = this;
    const isTagged = bytes[0] === 0 && bytes[1] === 0;
    if (!isTagged) return tag === undefined ? bytes : undefined;
    return tag?.every((byte, at) => byte === bytes[at]) === true ? bytes.subarray(tag.length) : undefined;
  }
}
