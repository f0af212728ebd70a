import { Validator } from "@seriousme/openapi-schema-validator";
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { runProperty } from "../../support/run-property.ts";
import { z } from "zod";
import { type DescribedOperation, type GeneratedRequest, requestsOf } from "../../fuzz/api-requests.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { fixedAndVariedSeeds } from "../../support/seed.ts";

const RUNS = Number(process.env["MUFAKAT_API_RUNS"] ?? 8);
/** The reply fields that later requests reuse. */
const REUSED = new Set(["session", "ack_token", "fill_token", "id", "key"]);

const PREPARATIONS = [
  [/^queues\.(n?ack|extend)/, "queues.publish", "/queue/prepared"],
  [/^queues\.(n?ack|extend)/, "queues.receive", "/queue/prepared"],
  [/^queues\.(message|drop|(redrive|promote|deadLetter)Message)/, "queues.publish", "/queue/mail"],
  [/^stores\.get/, "stores.set", "/store/shop/keys/order:42"],
  [/^cache\.read/, "cache.write", "/cache/user:7"],
  [/^cache\.(complete|extend)Fill/, "cache.delete", "/cache/prepared"],
  [/^cache\.(complete|extend)Fill/, "cache.beginFill", "/cache-fill/prepared?wait=0"],
] as const;

interface ApiDocument {
  readonly paths: Record<string, Record<string, Omit<DescribedOperation, "method" | "path">>>;
}

/** The document with each reference replaced by its target. */
async function resolved(document: ApiDocument): Promise<ApiDocument> {
  const validator = new Validator();
  expect(await validator.validate({ ...document })).toEqual({ valid: true });
  return validator.resolveRefs() as unknown as ApiDocument;
}

/** Sends requests to one node, and checks each reply against the document that the node serves. */
class CheckedApi {
  readonly operations: DescribedOperation[];
  readonly seen = new Map<string, unknown[]>();
  readonly succeeded = new Set<string>();
  private readonly validators = new Map<object, z.ZodType>();

  constructor(
    private readonly url: string,
    document: ApiDocument,
  ) {
    this.operations = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, described]) => ({ ...described, path, method: method.toUpperCase() })),
    );
  }

  /** Returns the status. */
  async send(
    { operationId, method, responses }: DescribedOperation,
    request: GeneratedRequest,
    token: string | undefined,
  ): Promise<number> {
    const headers = { ...request.headers, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
    const response = await fetch(this.url + request.target, { method, headers, body: request.body ?? null });
    const { status } = response;
    const text = await response.text();
    const shown = `${operationId} answered ${status} ${text.slice(0, 300)}`;
    expect(status, shown).not.toBe(500);
    expect(Object.keys(responses), shown).toContain(String(status));
    if (status === 200) this.succeeded.add(operationId);
    const { content } = responses[status]!;
    if (content === undefined) return status;
    // A cached value that is served raw has the type that its writer chose.
    const type = response.headers.has("mufakat-served-by")
      ? "*/*"
      : response.headers.get("content-type")!.split(";")[0]!;
    expect(Object.keys(content), shown).toContain(type);
    const { schema, examples = {} } = content[type]!;
    if (schema === undefined) return status;
    const body = JSON.parse(text, (name, value: unknown) => {
      // A listed token id would let a later request revoke the tokens of this test.
      if (REUSED.has(name) && typeof value === "string" && operationId !== "tokens.list")
        this.seen.set(name, [value, ...(this.seen.get(name) ?? []).slice(0, 1)]);
      return value;
    }) as { error?: { code: string } };
    expect(this.validatorOf(schema).safeParse(body).error?.issues, shown).toBeUndefined();
    if (status >= 400) expect(Object.keys(examples), shown).toContain(body.error!.code);
    return status;
  }

  /** Creates the delivery, fill or value that an operation needs in order to succeed. */
  async prepare({ operationId }: DescribedOperation, token: string | undefined): Promise<void> {
    for (const [needs, name, target] of PREPARATIONS) {
      if (!needs.test(operationId)) continue;
      const operation = this.operations.find((each) => each.operationId === name)!;
      await this.send(operation, { target, headers: {}, body: operation.requestBody && '{"data":1}' }, token);
    }
  }

  private validatorOf(schema: object): z.ZodType {
    if (!this.validators.has(schema))
      this.validators.set(schema, z.fromJSONSchema(schema as z.core.JSONSchema.JSONSchema));
    return this.validators.get(schema)!;
  }
}

const UNKNOWN_TOKEN = `mfk_${"0".repeat(12)}_${"0".repeat(64)}`;

/** Tokens with fewer rights than the admin's, and tokens that the node must refuse. */
async function otherTokens(cluster: ProcessCluster) {
  const create = async (body: object) =>
    success(await cluster.client("node1").call<{ token: string }>("POST", "/tokens", { body })).token;
  const reader = await create({ role: "reader" });
  const restricted = await create({ role: "writer", allow: ["locks:ord*", "queues:mail", "cache:user:*"] });
  const refused = [undefined, "malformed", UNKNOWN_TOKEN];
  return { reader, refused, all: [reader, restricted, await create({ role: "operator", rate: 1 }), ...refused] };
}

test.each(
  fixedAndVariedSeeds(0, 1).flatMap(
    (seed) =>
      [
        ["off", seed],
        ["require", seed],
      ] as const,
  ),
)(
  "with --tokens %s, every reply to a generated request is documented (seed %d)",
  async (tokens, runSeed) => {
    await using cluster = await ProcessCluster.start({
      size: 1,
      ledger: true,
      ...(tokens === "require" && { tokens }),
    });
    await cluster.ready("node1");
    await cluster.featureLevelRaised();
    using member = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data: (socket) => void socket.end() } });
    const api = new CheckedApi(
      cluster.url("node1"),
      await resolved(success(await cluster.client("node1").call<ApiDocument>("GET", "/openapi.json"))),
    );
    const context = { seen: api.seen, ownAddress: `127.0.0.1:${member.port}` };
    const others = tokens === "require" ? await otherTokens(cluster) : undefined;
    const failures: string[] = [];
    let seed = runSeed * 1_000 + (others === undefined ? 0 : 500);
    for (const operation of api.operations) {
      const role = operation.security?.[0]?.token[0];
      // A backup costs as much as hundreds of other requests.
      const numRuns = operation.operationId === "cluster.backup" ? Math.ceil(RUNS / 8) : RUNS;
      await api.prepare(operation, cluster.adminToken);
      for (const isValid of [true, false]) {
        const property = fc.property(requestsOf(operation, context, isValid), fc.nat(), async (request, choice) => {
          await api.send(operation, request, cluster.adminToken);
          if (others === undefined) return;
          const token = others.all[choice % others.all.length];
          const status = await api.send(operation, request, token);
          // A fast machine exceeds `maxAddressLookups`, the limit of unknown tokens per second.
          const refusals = token === UNKNOWN_TOKEN ? [401, 429] : [401];
          if (role !== undefined && others.refused.includes(token)) expect(refusals).toContain(status);
          if (role !== undefined && role !== "reader" && token === others.reader) expect([400, 403]).toContain(status);
        });
        // Shrinking would repeat requests against a state that they have changed.
        const { failed, counterexample, errorInstance } = await runProperty(property, {
          seed: seed++,
          numRuns,
          endOnFailure: true,
        });
        if (failed) failures.push(`${String(errorInstance)}\n${operation.method} ${JSON.stringify(counterexample)}`);
      }
    }
    expect(failures).toEqual([]);
    if (runSeed === 0) expect(api.succeeded.size).toBeGreaterThan(api.operations.length * 0.7);
  },
  15_000 * RUNS,
);
