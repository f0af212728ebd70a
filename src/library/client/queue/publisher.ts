import { limits } from "../api/limits.ts";
import {
  Batcher,
  type Call,
  isOpen,
  MAX_REQUESTS,
  type Outbox,
  outlastCopies,
  type Part,
  requestFor,
  type Sender,
  sendHalves,
} from "../batcher.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { MufakatError } from "../errors.ts";

/** The parts of publishing that differ between a queue's messages and a topic's events. */
export interface Destination<Given, Wire, Published> {
  /** Also names the request field that holds the queue's or topic's name. */
  readonly kind: "queue" | "topic";
  /** Serialises the items, so that later changes to their objects are not published, and splits them at the limits. */
  split(items: readonly Given[]): Part<Wire>[];
  /** The groups whose order the items must keep. */
  groupsOf(items: readonly Given[]): string[];
  /** @returns a result for each item */
  send(name: string, items: Wire[], options: RequestOptions): Promise<Published[]>;
}

/** Shared by the calls of a request that a full queue has refused, while they are retried in smaller requests. */
interface FullQueue {
  /** The last refusal of a single call. */
  error?: MufakatError;
  /** The number of messages in the call that got `error`. */
  messages?: number | undefined;
}

/** Combines one client's publishes into a request per queue or topic and turn of the event loop. */
export class Publisher<Given, Wire, Published> implements Sender {
  readonly subject: string;
  readonly maxItems = limits.maxPublishMessages;
  private readonly batcher: Batcher;

  constructor(
    private readonly caller: Caller,
    private readonly destination: Destination<Given, Wire, Published>,
  ) {
    this.subject = `The publish to ${destination.kind}`;
    this.batcher = new Batcher(caller, ["messages", "publishes"]);
  }

  /** @throws {MufakatError} at once, if a message is invalid */
  publish(name: string, messages: readonly Given[], options: RequestOptions = {}): Promise<Published[]> {
    const { destination } = this;
    const parts: Part[] = destination.split(messages);
    return this.batcher.submit(this, name, parts, destination.groupsOf(messages), options) as Promise<Published[]>;
  }

  async send(outbox: Outbox, given: readonly Call[], full: FullQueue = {}): Promise<void> {
    const { kind } = this.destination;
    const batch = given.filter(isOpen);
    const [first] = batch;
    if (first === undefined) return;
    if (full.error !== undefined && batch.length > 1) return this.sendSingly(outbox, batch, full);
    const error = knownRefusal(full, first) ?? (await this.request(outbox.name, batch));
    if (error === undefined) return;
    const isInvalid = error.outcome === "definite" && /^(bad_request|too_large)$/.test(error.code);
    const isFull = error.outcome === "definite" && String(error.details?.["limit"]).startsWith("queueMax");
    if ((isInvalid || isFull) && batch.length > 1 && !error.message.startsWith(`${kind}:`)) {
      // The node refuses the whole request. Halving it also finds the messages that still fit into a bounded queue.
      return sendHalves(batch, (half) => this.send(outbox, half, full));
    }
    if (isFull && error !== full.error) Object.assign(full, { error, messages: first.parts[0]?.items.length });
    for (const publish of batch) publish.end(error);
    const groups = new Set(batch.flatMap((publish) => publish.groups));
    if (isInvalid || groups.size === 0) return;
    if (error.code !== "aborted") cancelGroups(outbox, kind, groups, error);
    await outlastCopies(this.caller, error);
  }

  /** A call that has published some parts had an effect, so its failure is never definite. */
  failure(error: MufakatError, { results, parts }: Call): MufakatError {
    const { code, retryable, status, url, cause } = error;
    const indexed = withCallIndexes(error, results.length);
    const { fields } = indexed;
    // `publish` sends its one message as a batch, but its caller has written no list.
    const isSingle = results.length === 0 && parts.length === 1 && parts[0]?.items.length === 1;
    const message = isSingle ? indexed.message.replace(/(?<=^|; )(events|messages)\.0\./g, "") : indexed.message;
    const uncertain = error.outcome === "unknown" ? parts[0]?.items.length : 0;
    const details = { ...error.details, ...(fields && { fields }), published: [...results], uncertain };
    const outcome = results.length > 0 ? "unknown" : error.outcome;
    return new MufakatError(code, message, { retryable, status, url, cause, details, outcome });
  }

  /**
   * Sends each call in its own request, because in a full queue only small calls and duplicates may still fit. Calls
   * that have no group in common are sent concurrently.
   */
  private async sendSingly(outbox: Outbox, batch: Call[], full: FullQueue): Promise<void> {
    while (batch.length > 0) {
      const groups = new Set<string>();
      const end = batch.findIndex((publish, at) => {
        if (at === MAX_REQUESTS || publish.groups.some((group) => groups.has(group))) return true;
        for (const group of publish.groups) groups.add(group);
        return false;
      });
      const together = batch.splice(0, end === -1 ? batch.length : end);
      await Promise.all(together.map((publish) => this.send(outbox, [publish], full)));
    }
  }

  private async request(name: string, batch: readonly Call[]): Promise<MufakatError | undefined> {
    const lists = batch.map(({ parts }) => parts[0]?.items ?? []);
    const results = await requestFor(this.caller, batch, "change", (options) =>
      this.destination.send(name, lists.flat() as Wire[], options),
    );
    if (!Array.isArray(results)) return results;
    let at = 0;
    batch.forEach((publish, index) => {
      for (let left = lists[index]?.length ?? 0; left > 0; left--) publish.results.push(results[at++]);
      publish.isUncertain = false;
      publish.parts.shift();
      if (publish.parts.length === 0) publish.end();
    });
    return undefined;
  }
}

/**
 * Skips the request if a call with as many messages or fewer was just refused. A call with a dedupe id is sent, because
 * a duplicate needs no room.
 */
function knownRefusal({ error, messages = 0 }: FullQueue, { parts: [own] }: Call): MufakatError | undefined {
  if (error?.details?.["limit"] !== "queueMaxMessages" || own === undefined) return undefined;
  const isHopeless = own.items.length >= messages && own.items.every(lacksDedupeId);
  return isHopeless ? error : undefined;
}

/**
 * A node counts the items of its request, as in `events.500.key`. This adds the items of the call's earlier requests.
 */
function withCallIndexes({ message, details }: MufakatError, earlier: number): { message: string; fields?: object[] } {
  const shift = (text: string): string =>
    text.replaceAll(/(?<=(?:^|; )(?:events|messages)\.)\d+/g, (index) => String(Number(index) + earlier));
  const fields = details?.["fields"] as { readonly field: string }[] | undefined;
  return {
    message: shift(message),
    ...(Array.isArray(fields) && { fields: fields.map((each) => ({ ...each, field: shift(each.field) })) }),
  };
}

function lacksDedupeId(message: unknown): boolean {
  return (message as { readonly dedupe_id?: string }).dedupe_id === undefined;
}

/** Fails the calls that wait behind a failed request, so that their caller can repeat them all in order. */
function cancelGroups({ calls }: Outbox, kind: "queue" | "topic", groups: Set<string>, cause: MufakatError): void {
  const message = `An earlier publish ${kind === "queue" ? "of the group" : "to the topic"} failed: ${cause.message}`;
  for (const publish of calls) {
    if (!publish.groups.some((group) => groups.has(group))) continue;
    for (const group of publish.groups) groups.add(group);
    publish.end(new MufakatError("cancelled", message, { cause, retryable: cause.retryable }));
  }
}
