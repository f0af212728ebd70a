import { type CacheFloor, CacheJudge } from "../../../src/sim/checks/cache-judge.ts";
import { Violation as BrokenRule } from "../../../src/sim/checks/violation.ts";
import type { TortureRequest } from "../requests.ts";
import { type Check, type Violation, violation } from "./violation.ts";

interface Moment {
  readonly atUs: number;
  readonly request: TortureRequest;
  readonly isEnd: boolean;
}

/** Feeds all requests and answers to the simulator's `CacheJudge` in real-time order (rule H1). */
export const checkCachedValues: Check = ({ holds }) => {
  const requests = holds.requests.filter(({ operation }) => operation.startsWith("cache."));
  // Clients cannot know which values a crash loses, so allow every miss.
  const judge = new CacheJudge(false);
  const floors = new Map<TortureRequest, CacheFloor>();
  const found = [...unwritten(requests), ...undone(requests)];
  for (const { request, isEnd } of momentsOf(requests)) {
    const floor = floors.get(request);
    if (!isEnd) floors.set(request, judge.floor(String(request.input["key"])));
    else if (floor !== undefined) {
      try {
        hear(judge, floor, request);
      } catch (error) {
        if (!(error instanceof BrokenRule)) throw error;
        found.push(violation(error.rule, error.message, request));
      }
    }
  }
  return found;
};

/** On a tie, starts come before ends, so the two requests count as concurrent. */
function momentsOf(requests: readonly TortureRequest[]): Moment[] {
  const moments = requests.flatMap((request): Moment[] => [
    { atUs: request.invokedUs, request, isEnd: false },
    { atUs: request.attempts[0]?.to_us ?? 0, request, isEnd: true },
  ]);
  return moments.toSorted((a, b) => a.atUs - b.atUs || Number(a.isEnd) - Number(b.isEnd));
}

function hear(
  judge: CacheJudge,
  floor: CacheFloor,
  { operation, input, output, outcome, attempts }: TortureRequest,
): void {
  const condition = input["if_version"];
  const expected = typeof condition === "string" && condition !== "none" ? condition : undefined;
  const version = String(output["version"]);
  if (outcome === "ok" && operation === "cache.read") judge.hit(floor, version, JSON.stringify(output["data"]));
  else if (outcome === "ok" && operation === "cache.write") {
    judge.changed(floor, version, JSON.stringify(input["data"]), expected);
  } else if (outcome === "ok" && operation === "cache.delete") judge.removed(floor);
  else if (attempts[0]?.code === "version_mismatch") judge.refused(floor, versionThere(attempts[0].output));
}

function versionThere(output: TortureRequest["output"] | undefined): string | undefined {
  const error = output?.["error"] as { readonly details?: { readonly version?: string | null } } | undefined;
  return error?.details?.version ?? undefined;
}

/** Every value read comes from a write that had been sent and was not refused. */
function unwritten(requests: readonly TortureRequest[]): Violation[] {
  const writes = requests.filter(({ operation }) => operation === "cache.write");
  const byValue = new Map(writes.map((write) => [write.input["data"], write]));
  return requests.flatMap((read) => {
    if (read.operation !== "cache.read" || read.outcome !== "ok") return [];
    const write = byValue.get(read.output["data"]);
    if (write !== undefined && write.outcome !== "error" && write.invokedUs < read.returnedUs) return [];
    const what = `${String(read.input["key"])} is ${JSON.stringify(read.output["data"])}`;
    return [violation("a cached value was written", what, ...(write === undefined ? [] : [write]), read)];
  });
}

/** Once a client has given up a write and has confirmed a later change of the key, no read returns the first value. */
function undone(requests: readonly TortureRequest[]): Violation[] {
  return [...Map.groupBy(requests, ({ input }) => input["key"])].flatMap(([key, ofKey]) => {
    const given = ofKey.filter(({ operation, outcome }) => operation === "cache.write" && outcome === "unknown");
    return given.flatMap((write) => {
      const later = ofKey.find((other) => isConfirmedAfter(other, write));
      if (later === undefined) return [];
      const { data } = write.input;
      const read = ofKey.find(({ operation, output, invokedUs }) => {
        return operation === "cache.read" && output["data"] === data && invokedUs > later.returnedUs;
      });
      if (read === undefined) return [];
      const what = `${String(key)} is ${JSON.stringify(data)}, which its client had given up and replaced`;
      return [violation("Q5 a late write undoes nothing", what, write, later, read)];
    });
  });
}

function isConfirmedAfter({ operation, outcome, attempts, invokedUs }: TortureRequest, write: TortureRequest): boolean {
  const isChange = operation === "cache.write" || operation === "cache.delete";
  const [given] = write.attempts;
  return isChange && outcome === "ok" && attempts[0]?.client === given?.client && invokedUs >= (given?.to_us ?? 0);
}
