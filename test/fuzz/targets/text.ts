/* JSON, UTF-8, and the small formats inside requests. The runtime's own parsers are the reference. */
import { isUtf8 } from "node:buffer";
import { writeHeaders } from "../../../routes/http/cache/conditions.ts";
import { decodeAckToken, encodeAckToken, type ReceiptFields } from "../../../src/api/ack-token.ts";
import { ApiError } from "../../../src/api/errors.ts";
import { examples } from "../../../src/api/examples.ts";
import { numbered } from "../../../src/api/queues/fields.ts";
import { freshnessOf } from "../../../src/node/io/origins/freshness.ts";
import { memberSlices } from "../../../src/api/text/json-slices.ts";
import { readUtf8 } from "../../../src/core/kernel/utf8.ts";
import { TextError, withoutMark } from "../../../src/api/text/decode.ts";
import { isSameJson, parseExactly } from "../../../src/api/text/exact-json.ts";
import { jsonDocuments } from "../../../src/api/text/json-stream.ts";
import { isObject, readJson, scanJson } from "../../../src/api/text/json.ts";
import { bytesOf, jsonOf, streamOf, textOf, withChecksum } from "../inputs.ts";
import { assertSame, roundTrip, type Subject, type Target, unlessRefused } from "../target.ts";

const documents = [
  ...Object.values(examples).map((example) => jsonOf(example?.input)),
  ...[
    ' { "d\\u0061ta" : [ 1e400 , 1.0000000000000000001, "\\\\", "\\"]}" ] ,\n"data": {"é😀":null} } ',
    "[[], {}, -0.5, true, 10000000000000000001]",
  ].map(bytesOf),
];

function slicesJson(input: Uint8Array): boolean {
  const document = unlessRefused([TextError], () => readJson(input));
  const split = unlessRefused([TextError], () => scanJson(withoutMark(input), { data: true }));
  assertSame(split === undefined, document === undefined, "the scanner and the parser disagree");
  if (document === undefined) return false;
  const { value, bytes, text } = document;
  const parse = (slice: Uint8Array | undefined): unknown => slice && JSON.parse(textOf(slice));
  assertSame(
    isSameJson(JSON.parse(JSON.stringify(value)), parseExactly(text)),
    true,
    "exact parsing changed the value",
  );
  if (isObject(value)) {
    const members = Object.fromEntries([...memberSlices(bytes)].map(([name, slice]) => [name, parse(slice)]));
    assertSame(members, value, "the member slices differ");
    assertSame(split?.parse(parse), value, "the split document differs");
  }
  return true;
}

async function splitsJson(input: Uint8Array): Promise<boolean> {
  const read = await Array.fromAsync(jsonDocuments(streamOf(input), input.length));
  const value = unlessRefused([SyntaxError], (): unknown => JSON.parse(textOf(input)));
  if (typeof value !== "object" || value === null) return false;
  assertSame(
    read.map(({ bytes }): unknown => JSON.parse(textOf(bytes))),
    [value],
    "the stream split a document",
  );
  return true;
}

function readsUtf8(input: Uint8Array): boolean {
  const text = readUtf8(input, 0, input.length);
  assertSame(text, isUtf8(input) ? textOf(input) : undefined, "the text differs from the runtime's");
  return text !== undefined;
}

function ackTokens(): Subject {
  const alphabet = "base64url";
  return roundTrip<ReceiptFields>({
    values: ["mail", "q/ä".repeat(9)].map((queue) => ({
      shard: 3,
      queue,
      message: 70_000,
      attempt: 1,
      nonce: 2 ** 47,
    })),
    encode: (receipt) => Uint8Array.fromBase64(encodeAckToken(receipt), { alphabet }).slice(0, -4),
    decode: (input) =>
      decodeAckToken(textOf(input)) ?? decodeAckToken(withChecksum(input).toBase64({ alphabet, omitPadding: true })),
    refusals: [],
  });
}

function readsRequestId(input: Uint8Array): boolean {
  const id = numbered.request_id.safeParse(textOf(input)).data;
  if (id !== undefined)
    assertSame(`${id.client}:${id.sequence}:${id.floor}`, textOf(input), "the id changed in a round trip");
  return id !== undefined;
}

function readsHeaders(input: Uint8Array): boolean {
  const lines = textOf(input)
    .replaceAll(/[^\n -~]/g, "")
    .split("\n");
  const names = ["if-match", "if-none-match", "cache-control", "age", "expires"];
  const headers = Object.fromEntries(lines.slice(0, names.length).map((line, i) => [names[i]!, line]));
  assertSame(Object.values(freshnessOf(headers, 1e12, 5)).some(Number.isNaN), false, "a lifetime is not a number");
  return (
    unlessRefused([ApiError], () => {
      writeHeaders.read({}, new Headers(headers));
      return true;
    }) === true
  );
}

const REQUEST_IDS = ["7:2:1", "4503599627370496:9007199254740991:300"];
const HEADERS = [
  '"12", W/"13"\n*\nmax-age=60, private="a,\\"b"\n5',
  '*\n"1"\npublic\n0\nSun, 06 Nov 2044 08:49:37 GMT',
];

export const textTargets: readonly Target[] = [
  { name: "json-slices", weight: 50, open: () => ({ format: "text", samples: documents, run: slicesJson }) },
  { name: "json-streams", weight: 20, open: () => ({ format: "text", samples: documents, run: splitsJson }) },
  {
    name: "utf8",
    weight: 30,
    open: () => ({ samples: ["plain", "é€\ud7ff😀\u{10ffff}", "long é ".repeat(20)].map(bytesOf), run: readsUtf8 }),
  },
  { name: "ack-tokens", weight: 50, open: ackTokens },
  {
    name: "request-ids",
    weight: 20,
    open: () => ({ format: "text", samples: REQUEST_IDS.map(bytesOf), run: readsRequestId }),
  },
  {
    name: "cache-headers",
    weight: 20,
    open: () => ({ format: "text", samples: HEADERS.map(bytesOf), run: readsHeaders }),
  },
];
