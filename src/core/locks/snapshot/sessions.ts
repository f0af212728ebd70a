import { type ByteReader, type ByteWriter, DecodeError, demand } from "../../kernel/bytes.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readCounter } from "../../machine/snapshot.ts";
import { id as idField } from "../fields.ts";
import type { Claimant } from "../records.ts";
import { Session } from "../sessions.ts";
import type { LockState } from "../state.ts";
import type { Principal } from "../types.ts";
import { readSerial, readTtl } from "./counters.ts";

/** Writes the sessions ordered by number. */
export function* writeSessions(out: BlockWriter, { sessions }: LockState): Pieces {
  const { bytes } = out;
  bytes.varint(sessions.size);
  bytes.varint(sessions.lastNumber);
  for (const { id, number, serial, ttlMs, deadlineMs } of sessions.inOrder()) {
    if (out.isFull) yield out.take();
    bytes.string(id);
    bytes.varint(number);
    bytes.varint(serial);
    bytes.varint(ttlMs);
    bytes.varint(deadlineMs);
  }
}

/** Looks up restored sessions by number. */
export class NumberedSessions {
  private readonly numbers: number[] = [];
  private readonly sessions: Session[] = [];

  /** Sessions must be pushed in ascending order. */
  push(session: Session): void {
    this.numbers.push(session.number);
    this.sessions.push(session);
  }

  at(number: number): Session {
    let low = 0;
    let high = this.numbers.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.numbers[middle] ?? 0) < number) low = middle + 1;
      else high = middle;
    }
    const session = this.sessions[low];
    demand(session?.number === number, "a claimant refers to an unknown session");
    return session;
  }
}

export function* readSessions(input: BlockReader, state: LockState): Steps<NumberedSessions> {
  const { sessions, deadlines, limits } = state;
  const count = input.bytes.varint();
  const lastNumber = readCounter(input.bytes);
  demand(count <= limits.maxSessions, "too many sessions");
  const all = new NumberedSessions();
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { bytes } = input;
    const id = idField.read(bytes);
    const number = bytes.varint();
    demand(sessions.find(id) === undefined, "duplicate session");
    demand(number > sessions.lastNumber && number <= lastNumber, "session numbers are out of order");
    const session = new Session(id, number, readSerial(bytes, state), readTtl(bytes));
    sessions.insert(session);
    deadlines.schedule(session, bytes.varint());
    all.push(session);
  }
  sessions.lastNumber = lastNumber;
  return all;
}

/** Snapshots store a kind as its index in this list, so add new kinds only at the end. */
const KINDS: readonly Principal["kind"][] = ["session", "owner", "once"];

/** Refers to a session by its number, because the id is long and already stored with the session. */
export function writeClaimant(bytes: ByteWriter, state: LockState, { kind, id, publicName, hash }: Claimant): void {
  bytes.u8(KINDS.indexOf(kind));
  if (kind === "session") {
    bytes.varint(state.sessions.find(id, hash)?.number ?? 0);
    return;
  }
  bytes.string(id);
  if (kind === "once") bytes.string(publicName);
}

/** Finds or creates the claimant. The caller must give it a hold or a wait. */
export function readClaimant(bytes: ByteReader, state: LockState, sessions: NumberedSessions): Claimant {
  const kind = KINDS[bytes.u8()];
  if (kind === undefined) throw new DecodeError("unknown claimant kind");
  if (kind === "session") {
    const session = sessions.at(bytes.varint());
    return state.claimants.findOrAdd({ kind, id: session.id }, session.name);
  }
  const id = idField.read(bytes);
  if (kind === "owner") return state.claimants.findOrAdd({ kind, name: id }, id);
  const node = idField.read(bytes);
  const claimant = state.claimants.findOrAdd({ kind, id, node }, node);
  demand(claimant.publicName === node, "one anonymous request belongs to two nodes");
  return claimant;
}
