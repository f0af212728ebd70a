/* Certificates, tokens and grants. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { bearerToken } from "../../../routes/http/guard.ts";
import { createToken } from "../../../src/api/tokens.ts";
import { ByteReader, DecodeError } from "../../../src/core/kernel/bytes.ts";
import { StartError } from "../../../src/core/kernel/start-error.ts";
import { readAccessToken, writeAccessToken } from "../../../src/core/control/access/codec.ts";
import { readFirstToken, writeFirstToken } from "../../../src/node/server/plumbing/access/first-token.ts";
import { Rights } from "../../../src/node/server/plumbing/handlers/rights.ts";
import { loadTokens, saveTokens } from "../../../src/node/server/plumbing/access/saved-tokens.ts";
import { isWellFormed } from "../../../src/node/server/plumbing/access/secret.ts";
import { describeCertificates } from "../../../src/node/server/plumbing/tls/describe-files.ts";
import { readNodeCertificate } from "../../../src/node/server/plumbing/tls/node-certificate.ts";
import { certificatesPem, keyPem } from "../../../src/node/server/plumbing/tls/pem-file.ts";
import { certifyNode, createAuthority } from "../../../src/node/server/plumbing/tls/signing.ts";
import { textOf, withChecksum, bytesOf, stored } from "../inputs.ts";
import { TOKENS } from "../machine-logs.ts";
import { assertSame, encoderOf, type Subject, type Target, unlessRefused } from "../target.ts";

/** A key, its certificate and the CA's certificate. The keys are new in each run. */
async function bundle(): Promise<string> {
  const validity = { notBefore: new Date("2020-01-01"), notAfter: new Date("2120-01-01") };
  const authority = await createAuthority("orders", validity);
  const { key, certificate } = await certifyNode(authority, "node1", ["localhost", "::1"], validity);
  return keyPem(key) + certificatesPem([certificate, authority.certificate]);
}

function readsBundle(directory: string, content: Uint8Array): boolean {
  const path = stored(join(directory, "node1.tls.pem"), content);
  unlessRefused([StartError], () => describeCertificates(path));
  return unlessRefused([StartError], () => readNodeCertificate(path, "node1")) !== undefined;
}

async function pemTexts(directory: string): Promise<Subject> {
  return { format: "text", samples: [bytesOf(await bundle())], run: (input) => readsBundle(directory, input) };
}

/** Mutates the content of the blocks, and keeps their base64 valid. The input is each block's DER, after its length. */
async function pemContents(directory: string): Promise<Subject> {
  const blocks = [...(await bundle()).matchAll(/-\n([^-]+)-/g)].map(([, body]) => Uint8Array.fromBase64(body!));
  return {
    samples: [encoderOf<Uint8Array[]>((writer, all) => all.forEach((block) => writer.blob(block)))(blocks)],
    run(input) {
      const reader = new ByteReader(input);
      const next = (label: string) => `-----BEGIN ${label}-----\n${reader.blob().toBase64()}\n-----END ${label}-----\n`;
      const text = unlessRefused([DecodeError], () => ["PRIVATE KEY", "CERTIFICATE", "CERTIFICATE"].map(next).join(""));
      return text !== undefined && readsBundle(directory, bytesOf(text));
    },
  };
}

function bearerTokens(): Subject {
  const token = `mfk_0123456789ab_${"5e".repeat(32)}`;
  return {
    format: "text",
    samples: [`Bearer ${token}`, `bearer  ${token}`].map(bytesOf),
    run(input) {
      const authorization = textOf(input).replaceAll(/[^\t -~]/g, "?");
      const read = bearerToken(new Request("http://memory.invalid", { headers: { authorization } }));
      if (read === undefined || !isWellFormed(read)) return false;
      assertSame(authorization.trim().toLowerCase().split(/\s+/), ["bearer", read], "the header has more than a token");
      return true;
    },
  };
}

/** The rights must cover exactly the names that one of the grants matches. */
function readsGrants(input: Uint8Array): boolean {
  const allow = createToken.input.safeParse({ role: "writer", allow: textOf(input).split("\n") }).data?.allow;
  if (allow === undefined) return false;
  const rights = new Rights(readAccessToken(new ByteReader(encoderOf(writeAccessToken)({ ...TOKENS[1]!, allow }))));
  const stems = allow.map((grant) => grant.replace(/^\w+:/, "").replace(/\*$/, ""));
  for (const name of stems.flatMap((stem) => [stem, `${stem}x`, stem.slice(0, -1)])) {
    const asked = `locks:${name}`;
    const isGranted = allow.some((grant) =>
      grant.endsWith("*") ? asked.startsWith(grant.slice(0, -1)) : asked === grant,
    );
    assertSame(rights.allows("locks", name), isGranted, "the rights differ from the grants");
  }
  return true;
}

function accessFiles(directory: string): Subject {
  const { access } = writeFirstToken(directory);
  const run = (input: Uint8Array) =>
    unlessRefused([StartError], () => readFirstToken(stored(access, input))) !== undefined;
  // Fixed digits replace the random ones, so that a seed repeats its cases.
  return {
    format: "json",
    samples: [bytesOf(readFileSync(access, "utf8").replaceAll(/[\da-f]{12,}/g, (hex) => "5".repeat(hex.length)))],
    run,
  };
}

function savedTokens(directory: string): Subject {
  saveTokens(directory, { revision: 2, tokens: TOKENS });
  const path = join(directory, "known-tokens");
  return {
    samples: [Uint8Array.fromBase64(readFileSync(path, "utf8")).slice(0, -4)],
    run(input) {
      stored(path, bytesOf(withChecksum(input).toBase64()));
      const saved = unlessRefused([DecodeError], () => loadTokens(directory));
      for (const token of saved?.tokens ?? []) new Rights(token).allows("locks", "orders");
      return saved !== undefined;
    },
  };
}

const GRANTS = [
  "locks:billing.*\nlocks:billing.eu*\nlocks:bill",
  "locks:*\nlocks:a:b",
  "queues:mail\ncache:é*\nledger:*",
];

export const accessTargets: readonly Target[] = [
  { name: "bearer-tokens", weight: 10, open: bearerTokens },
  { name: "grants", weight: 20, open: () => ({ format: "text", samples: GRANTS.map(bytesOf), run: readsGrants }) },
  { name: "access-files", weight: 3, open: accessFiles },
  { name: "saved-tokens", weight: 5, open: savedTokens },
  { name: "pem-texts", weight: 1, open: pemTexts },
  { name: "pem-contents", weight: 1, open: pemContents },
];
