import { type ByteReader, type ByteWriter, DecodeError } from "../../../core/kernel/bytes.ts";

/** A `waiting` node was told to stop and still serves. A `leaving` node shuts down. */
export const stopPhases = ["running", "waiting", "leaving"] as const;
export type StopPhase = (typeof stopPhases)[number];

/** Tells a peer whether the sender is stopping. */
export interface StopMessage {
  readonly type: "stop";
  readonly phase: StopPhase;
  /** The receiver answers each message that is not itself an answer. */
  readonly isAnswer: boolean;
  /** The sender's commit index in each group, by group id. */
  readonly commitIndexes: readonly number[];
}

export function writeStopMessage(writer: ByteWriter, { phase, isAnswer, commitIndexes }: StopMessage): void {
  writer.u8(stopPhases.indexOf(phase));
  writer.u8(Number(isAnswer));
  writer.varint(commitIndexes.length);
  for (const index of commitIndexes) writer.varint(index);
}

/** @throws {DecodeError} */
export function readStopMessage(reader: ByteReader): StopMessage {
  const phase = stopPhases[reader.u8()];
  const flag = reader.u8();
  const length = reader.varint();
  if (phase === undefined || flag > 1 || length > reader.remaining) throw new DecodeError("invalid stop message");
  return { type: "stop", phase, isAnswer: flag === 1, commitIndexes: Array.from({ length }, () => reader.varint()) };
}
