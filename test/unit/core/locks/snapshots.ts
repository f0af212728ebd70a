import type { ControlMachine } from "../../../../src/core/control/control-machine.ts";

/** The whole snapshot as one buffer. */
export function contentOf(machine: ControlMachine): Uint8Array<ArrayBuffer> {
  return concatenate([...machine.snapshot()]);
}

export function concatenate(pieces: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}

/** @param pieceBytes the size of the pieces that the content is fed in */
export function restoreInto(machine: ControlMachine, content: Uint8Array, pieceBytes = content.length): ControlMachine {
  const restoration = machine.restore();
  for (let at = 0; at < content.length; at += pieceBytes) restoration.take(content.subarray(at, at + pieceBytes));
  restoration.finish();
  return machine;
}
