/* The lines of the audit log, and their verification. */
import { join } from "node:path";
import { ed25519Signer, publicKeyOf } from "../../../src/io/ed25519.ts";
import { fileName } from "../../../src/server/audit/files.ts";
import { type AuditEvent, decodeLine, EMPTY_HEAD, encodeLine, hashLine } from "../../../src/server/audit/line.ts";
import { verifyAudit } from "../../../src/server/audit/verify.ts";
import { bytesOf, stored, textOf } from "../inputs.ts";
import { assertSame, roundTrip, type Subject, type Target } from "../target.ts";

const seed = new Uint8Array(32);
const publicKey = publicKeyOf(seed);
const time = "2030-01-01T00:00:00.000Z";
const sender = { token_id: "0123456789ab", address: "127.0.0.1", operation: "tokens.create" };
const EVENTS: readonly AuditEvent[] = [
  {
    time,
    type: "start",
    format: 1,
    node: "node1",
    file: 1,
    oldest_file: 1,
    key: { type: "ledger", value: publicKey.toHex() },
  },
  { time, type: "act", ...sender, details: { allow: ["locks:é*"], rate: 5 }, result: "ok" },
  { time, type: "denials", total: 2, sums: [{ ...sender, reason: "role", count: 2 }] },
  { time, type: "torn", bytes: 9 },
  { time, type: "damage", file: 1 },
  { time, type: "gap", lost: null },
];

function signedLines(): string[] {
  const sign = ed25519Signer({ seed, publicKey });
  let head = EMPTY_HEAD;
  return EVENTS.map((event) => {
    const line = encodeLine(head, event, sign);
    head = { seq: head.seq + 1, hash: hashLine(line) };
    return line;
  });
}

function lines(): Subject {
  // The value is the line as the encoder writes it, without a signature.
  const codec = roundTrip<string>({
    values: signedLines(),
    encode: bytesOf,
    decode(input) {
      const line = decodeLine(textOf(input));
      if (line === undefined) return undefined;
      const { seq, prev, sig: _, ...event } = line;
      return encodeLine({ seq: seq - 1, hash: prev }, event, () => new Uint8Array(0));
    },
    refusals: [],
  });
  return { ...codec, format: "json" };
}

/** A changed file may verify only if it has lost its end, which only the ledger can reveal. */
function files(directory: string): Subject {
  const signed = signedLines().slice(0, 3);
  const genesis = {
    cluster: "orders",
    clusterId: "",
    validatorSet: 1,
    nodes: ["node1"],
    addresses: [],
    keys: [publicKey],
  };
  return {
    format: "text",
    samples: [bytesOf(`${signed.join("\n")}\n`)],
    run(input) {
      stored(join(directory, fileName(1)), input);
      const { valid, last } = verifyAudit(directory, "node1", { genesis });
      if (valid) assertSame(textOf(input).split("\n", last), signed.slice(0, last), "an edited log verified");
      return valid;
    },
  };
}

export const auditTargets: readonly Target[] = [
  { name: "audit-lines", weight: 20, open: lines },
  { name: "audit-files", weight: 1, open: files },
];
