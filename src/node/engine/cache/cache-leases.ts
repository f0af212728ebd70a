import { type ByteReader, type ByteWriter, DecodeError } from "../../../core/kernel/bytes.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";

/** Sent to the control leader several times per lease period (rule C2). */
export interface LeaseRequest {
  /** Increases with each request from the process. */
  readonly id: number;
  readonly identity: number;
  /** The sender's member id as it knows it, or 0 to ask to join. */
  readonly member: number;
  /**
   * The sender's latest epoch. A sender that has taken too long to report its cached values to their new home nodes
   * sends 0, which makes the leader exclude it.
   */
  readonly epoch: number;
  /** `leaving` while the sender hands its cached values to other members, and `gone` once it has none left. */
  readonly intent: (typeof intents)[number];
  /** The nodes that the sender has heard from recently. */
  readonly hears: readonly ReplicaId[];
}

export interface LeaseGrant {
  readonly id: number;
  /**
   * The member id as the leader knows it. A delayed duplicate of an excluded node's join request can admit that node
   * again, under a new id. The values that it had cached are then invalid and must not be served under the new lease
   * (rule C4).
   */
  readonly member: number;
}

/** Codes on the wire: append only, never renumber. */
const intents = ["staying", "leaving", "gone"] as const;
/** A decoding bound, above any real number of peers. */
const MAX_HEARD = 64;

export function writeLeaseRequest(writer: ByteWriter, request: LeaseRequest): void {
  writer.varint(request.id);
  writer.varint(request.identity);
  writer.varint(request.member);
  writer.varint(request.epoch);
  writer.u8(intents.indexOf(request.intent));
  writer.varint(request.hears.length);
  for (const replica of request.hears) writer.varint(replica);
}

/** @throws {DecodeError} if the request is malformed */
export function readLeaseRequest(reader: ByteReader): LeaseRequest {
  const id = reader.varint();
  const identity = reader.varint();
  const member = reader.varint();
  const epoch = reader.varint();
  const intent = intents[reader.u8()];
  const count = reader.varint();
  if (intent === undefined || count > MAX_HEARD) throw new DecodeError("invalid lease request");
  const hears: ReplicaId[] = [];
  for (let i = 0; i < count; i++) hears.push(reader.varint());
  return { id, identity, member, epoch, intent, hears };
}

export function writeLeaseGrant(writer: ByteWriter, { id, member }: LeaseGrant): void {
  writer.varint(id);
  writer.varint(member);
}

export function readLeaseGrant(reader: ByteReader): LeaseGrant {
  return { id: reader.varint(), member: reader.varint() };
}
