import { type ByteReader, ByteWriter, readFlag, readPositive } from "../kernel/bytes.ts";
import { type Digest, readDigest, type Sha256, writeDigest } from "../kernel/digest.ts";
import { limits } from "../kernel/limits.ts";
import { readList, readReplica, readSignature } from "./batch-codec.ts";
import { readExecuted, readPrepared, writeExecuted, writePrepared } from "./certificate-codec.ts";
import type { Chosen, NewView, ViewChange } from "./types.ts";

/** Encoding of view-change and new-view messages. Their signature covers the digest of all other fields. */

const VIEW_CHANGE = 5;
const NEW_VIEW = 6;

const scratch = new ByteWriter(16 * 1024);

type ViewChangeContent = Omit<ViewChange, "signature">;
type NewViewContent = Omit<NewView, "signature">;

function writeViewChangeContent(writer: ByteWriter, { replica, view, stable, prepared }: ViewChangeContent): void {
  writer.varint(replica);
  writer.varint(view);
  writer.u8(stable === undefined ? 0 : 1);
  if (stable !== undefined) writeExecuted(writer, stable);
  writer.varint(prepared.length);
  for (const certificate of prepared) writePrepared(writer, certificate);
}

export function writeViewChange(writer: ByteWriter, viewChange: ViewChange): void {
  writeViewChangeContent(writer, viewChange);
  writer.raw(viewChange.signature);
}

export function readViewChange(reader: ByteReader): ViewChange {
  const replica = readReplica(reader);
  const view = readPositive(reader);
  const stable = readFlag(reader) ? readExecuted(reader) : undefined;
  const prepared = readList(reader, limits.maxBatchesAhead, readPrepared);
  return { type: "viewChange", replica, view, stable, prepared, signature: readSignature(reader) };
}

function writeNewViewContent(writer: ByteWriter, { view, viewChanges, chosen }: NewViewContent): void {
  writer.varint(view);
  writer.varint(viewChanges.length);
  for (const viewChange of viewChanges) writeViewChange(writer, viewChange);
  writer.varint(chosen.length);
  for (const { batch, digest, signature } of chosen) {
    writer.varint(batch);
    writeDigest(writer, digest);
    writer.raw(signature);
  }
}

export function writeNewView(writer: ByteWriter, newView: NewView): void {
  writeNewViewContent(writer, newView);
  writer.raw(newView.signature);
}

export function readNewView(reader: ByteReader): NewView {
  const view = readPositive(reader);
  const viewChanges = readList(reader, limits.maxValidators, readViewChange);
  const chosen = readList(reader, limits.maxBatchesAhead, readChosen);
  return { type: "newView", view, viewChanges, chosen, signature: readSignature(reader) };
}

function readChosen(reader: ByteReader): Chosen {
  return { batch: readPositive(reader), digest: readDigest(reader), signature: readSignature(reader) };
}

export function viewChangeDigest(sha256: Sha256, viewChange: ViewChangeContent): Digest {
  scratch.reset();
  scratch.u8(VIEW_CHANGE);
  writeViewChangeContent(scratch, viewChange);
  return sha256(scratch.written()).toHex();
}

export function newViewDigest(sha256: Sha256, newView: NewViewContent): Digest {
  scratch.reset();
  scratch.u8(NEW_VIEW);
  writeNewViewContent(scratch, newView);
  return sha256(scratch.written()).toHex();
}
