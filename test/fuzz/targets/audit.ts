/* The lines of the audit log, and their verification. */
import { join } from "node:path";
import { ed25519Signer, publicKeyOf } from "../../../src/node/io/crypto/ed25519.ts";
import { appendProgram } from "../../../src/core/ledger/appending.ts";
import { type BatchExecution, Ledger } from "../../../src/core/ledger/ledger.ts";
import { makeBatch, makeBundle } from "../../../src/core/pbft/content.ts";
import { RequiredSignatures } from "../../../src/core/pbft/required-signatures.ts";
import { requestBytes } from "../../../src/core/pbft/statement.ts";
import { Validators } from "../../../src/core/pbft/validators.ts";
import { readAnchors } from "../../../src/node/server/features/audit/anchors.ts";
import { fileName } from "../../../src/node/server/features/audit/files.ts";
import {
  type AuditEvent,
  decodeLine,
  EMPTY_HEAD,
  encodeLine,
  hashLine,
} from "../../../src/node/server/features/audit/line.ts";
import { verifyAudit } from "../../../src/node/server/features/audit/verify.ts";
import { LedgerTexts } from "../../../src/node/server/features/ledger/texts.ts";
import { NotProvenError } from "../../../src/node/server/features/ledger/verify-text.ts";
import { simSha256 } from "../../../src/sim/ledger/sim-keys.ts";
import { jsonOf, streamOf, bytesOf, stored, textOf } from "../inputs.ts";
import { assertSame, roundTrip, type Subject, type Target } from "../target.ts";
import { initialValidators } from "../../support/ledger/initial-validators.ts";

const seed = new Uint8Array(32);
const publicKey = publicKeyOf(seed);
const genesis = {
  cluster: "orders",
  clusterId: "5".repeat(64),
  validatorSet: 1,
  nodes: ["node1"],
  addresses: [],
  operatorKey: new Uint8Array(32),
  keys: [publicKey],
};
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

/** The export of a ledger with one validator, whose only entry is the anchor. */
function exported(anchor: object): Uint8Array {
  const sign = ed25519Signer({ seed, publicKey });
  const unsigned = () => ({ replica: 0, signature: new Uint8Array(64) });
  const operation = jsonOf({ audit: anchor });
  const client = { type: "signed", publicKey, signature: sign(requestBytes(genesis.clusterId, 1, operation)) } as const;
  const bundle = makeBundle(simSha256, { ...unsigned(), number: 1, requests: [{ client, timestamp: 1, operation }] });
  const body = makeBatch(simSha256, 1, [bundle]);
  const executions: BatchExecution[] = [];
  const ledger = new Ledger({
    sha256: simSha256,
    initialValidators: initialValidators(1),
    program: appendProgram,
    onExecuted: (each) => executions.push(each),
  });
  const executed = { batch: 1, outcome: { ...ledger.execute(body), digest: body.digest }, executed: [unsigned()] };
  const commit = { view: 0, batch: 1, digest: body.digest, commits: [unsigned()] };
  const required = new RequiredSignatures(genesis, new Validators(1), simSha256);
  const checks = [...required.ofBundle(bundle), ...required.ofCommitted(commit), ...required.ofExecuted(executed)];
  for (const { bytes, signature } of checks) signature.set(sign(bytes));
  return jsonOf(new LedgerTexts(genesis.nodes).batch({ ...executions[0]!, subtrees: [], commit, executed }));
}

function anchors(): Subject {
  const anchor = { seq: 3, hash: hashLine("a line") };
  return {
    format: "json",
    samples: [exported(anchor)],
    async run(input) {
      try {
        assertSame(
          (await readAnchors(streamOf(input), genesis, "node1")).anchors,
          [anchor],
          "a changed anchor verified",
        );
        return true;
      } catch (error) {
        if (error instanceof NotProvenError) return false;
        throw error;
      }
    },
  };
}

export const auditTargets: readonly Target[] = [
  { name: "audit-anchors", weight: 1, open: anchors },
  { name: "audit-lines", weight: 20, open: lines },
  { name: "audit-files", weight: 1, open: files },
];
