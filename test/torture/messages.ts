import { type Body, soundBody } from "./bodies.ts";
import type { Fields } from "./history.ts";
import type { TortureRequest } from "./requests.ts";
import { type Settlement, settlementsOf } from "./settlements.ts";

/** One publish of a message, alone or in a batch. */
export interface Publish {
  readonly request: TortureRequest;
  /** The position in the batch. */
  readonly place: number;
  /** Undefined if the publish was not confirmed. */
  readonly id: string | undefined;
  readonly duplicate: boolean;
}

/** The history of one message, identified by the name in its body. */
export interface Message {
  readonly name: string;
  readonly queue: string;
  /** The publish options: `delay`, `priority`, `group`, `expires`. */
  readonly asked: Fields;
  readonly publishes: Publish[];
  /** Sorted by attempt. */
  deliveries: Delivery[];
  /** The earliest time at which it can have been published. Infinite if every publish was refused. */
  publishedFromUs: number;
  /** The latest such time. Infinite if no publish was confirmed. */
  publishedByUs: number;
  /** Requests that dropped it by its id, or may have. */
  readonly drops: TortureRequest[];
}

/** A dead letter as a list showed it. */
export interface DeadLetter {
  readonly name: string;
  readonly failures: number;
  readonly reason: string;
  /** The reason given in a nack. */
  readonly said: unknown;
  readonly request: TortureRequest;
}

/** The history of one queue. */
export class QueueFacts {
  readonly messages = new Map<string, Message>();
  readonly deadLetters: DeadLetter[] = [];
  readonly statistics: TortureRequest[] = [];
  /** Dead letters may have been redriven. */
  isRedriven = false;
  maxDeliveries: number | undefined;
  /** When the last write returned, or was sent if its outcome is unknown. */
  changedUs = 0;

  constructor(readonly name: string) {}

  changedBy({ invokedUs, returnedUs }: TortureRequest): void {
    this.changedUs = Math.max(this.changedUs, returnedUs === Infinity ? invokedUs : returnedUs);
  }
}

/** A delivered or listed message that matches no publish. */
export interface Stranger {
  readonly queue: string;
  readonly id: string;
  readonly request: TortureRequest;
}

/** Indexes a history's queue operations by queue and message. */
export class Messages {
  readonly queues = new Map<string, QueueFacts>();
  readonly strangers: Stranger[] = [];
  private readonly byId = new Map<unknown, Message>();

  /** @param requests in the order in which they were sent */
  constructor(requests: readonly TortureRequest[]) {
    for (const request of requests) this.takePublish(request);
    const deliveries = new Map<string, Delivery>();
    for (const request of requests) {
      this.takeLook(request);
      for (const delivery of this.takeDeliveries(request)) deliveries.set(delivery.token, delivery);
    }
    for (const request of requests) {
      for (const [token, settlement] of settlementsOf(request)) {
        const delivery = deliveries.get(token);
        delivery?.settlements.push(settlement);
        if (delivery !== undefined) this.queue(delivery.message.queue).changedBy(request);
      }
    }
    for (const message of this.all()) order(message);
  }

  *all(): Generator<Message, void> {
    for (const { messages } of this.queues.values()) yield* messages.values();
  }

  queue(name: string): QueueFacts {
    let known = this.queues.get(name);
    if (known === undefined) this.queues.set(name, (known = new QueueFacts(name)));
    return known;
  }

  private takePublish(request: TortureRequest): void {
    const { operation, input, output, outcome, invokedUs, returnedUs } = request;
    if (operation !== "queues.publish" && operation !== "queues.publishBatch") return;
    this.queue(String(input["queue"])).changedBy(request);
    const isAlone = operation === "queues.publish";
    const wanted = isAlone ? [input] : (input["messages"] as readonly Fields[]);
    const ids = (isAlone ? [output["id"]] : (output["ids"] ?? [])) as readonly string[];
    const duplicates = isAlone && output["duplicate"] === true ? [0] : ((output["duplicates"] ?? []) as number[]);
    for (const [place, asked] of wanted.entries()) {
      const { name } = asked["data"] as Body;
      const message = this.message(String(input["queue"]), name, asked);
      message.publishes.push({ request, place, id: ids[place], duplicate: duplicates.includes(place) });
      if (ids[place] !== undefined) this.byId.set(ids[place], message);
      if (outcome !== "error") message.publishedFromUs = Math.min(message.publishedFromUs, invokedUs);
      if (outcome === "ok") message.publishedByUs = Math.min(message.publishedByUs, returnedUs);
    }
  }

  private message(queue: string, name: string, asked: Fields): Message {
    const { messages } = this.queue(queue);
    let known = messages.get(name);
    if (known === undefined) {
      const times = { publishedFromUs: Infinity, publishedByUs: Infinity };
      messages.set(name, (known = { name, queue, asked, publishes: [], deliveries: [], drops: [], ...times }));
    }
    return known;
  }

  private *takeDeliveries(request: TortureRequest): Generator<Delivery, void> {
    const { operation, input, output, outcome } = request;
    if (!operation.startsWith("queues.receive")) return;
    this.queue(String(input["queue"])).changedBy(request);
    if (outcome !== "ok") return;
    const given = output["messages"] ?? (output["status"] === "consumed" ? [output] : []);
    for (const each of given as readonly Fields[]) {
      const message = this.known(String(input["queue"]), each, request);
      if (message === undefined) continue;
      const delivery = deliveryOf(message, each, request);
      message.deliveries.push(delivery);
      yield delivery;
    }
  }

  private takeLook(request: TortureRequest): void {
    const { operation, input, output, outcome } = request;
    const facts = () => this.queue(String(input["queue"]));
    if (operation.startsWith("queues.redrive") && outcome !== "error") {
      facts().isRedriven = true;
      facts().changedBy(request);
    }
    if (operation === "queues.drop" && outcome !== "error") {
      this.byId.get(input["id"])?.drops.push(request);
      facts().changedBy(request);
    }
    if (outcome !== "ok") return;
    if (operation === "queues.stats") facts().statistics.push(request);
    if (operation === "queues.configure") facts().maxDeliveries = Number(output["max_deliveries"]);
    if (operation !== "queues.dead") return;
    for (const each of output["messages"] as readonly Fields[]) {
      const { name } = this.known(facts().name, each, request) ?? {};
      const reason = String(each["dead_reason"]);
      const failures = Number(each["failures"]);
      if (name !== undefined) facts().deadLetters.push({ name, reason, failures, said: each["reason"], request });
    }
  }

  /** The published message with this body, queue, priority and group. Records a stranger if there is none. */
  private known(queue: string, shown: Fields, request: TortureRequest): Message | undefined {
    const name = soundBody(queue, shown["data"])?.name;
    const message = name === undefined ? undefined : this.queue(queue).messages.get(name);
    const asked = message?.asked;
    const isSame = asked?.["group"] === shown["group"] && (asked?.["priority"] ?? 0) === shown["priority"];
    if (message !== undefined && isSame) return message;
    this.strangers.push({ queue, id: String(shown["id"]), request });
    return undefined;
  }
}

/** Sorts the deliveries. A later attempt cannot begin before an earlier one, even if its receive was sent first. */
function order(message: Message): void {
  message.deliveries.sort((a, b) => a.attempt - b.attempt);
  let takenFromUs = message.publishedFromUs === Infinity ? 0 : message.publishedFromUs;
  for (const delivery of message.deliveries) {
    takenFromUs = Math.max(takenFromUs, delivery.request.invokedUs);
    delivery.takenFromUs = takenFromUs;
  }
}

/** One delivery of a message to a client. */
export interface Delivery {
  readonly message: Message;
  readonly id: string;
  readonly attempt: number;
  readonly token: string;
  readonly request: TortureRequest;
  readonly visibilityUs: number;
  /** In send order. A delivery belongs to one client, which has one request in flight at a time. */
  readonly settlements: Settlement[];
  /** The earliest time at which the delivery can have begun. The receive may have waited for the message. */
  takenFromUs: number;
}

function deliveryOf(message: Message, given: Fields, request: TortureRequest): Delivery {
  return {
    message,
    request,
    settlements: [],
    takenFromUs: request.invokedUs,
    id: String(given["id"]),
    attempt: Number(given["attempt"]),
    token: String(given["ack_token"]),
    visibilityUs: Number(given["visibility_ms"]) * 1_000,
  };
}

/**
 * The time until which the delivery is guaranteed to be in flight: its visibility timeout, counted from `takenFromUs`
 * or from the sending of its last confirmed extension, unless a settlement may have ended it earlier.
 *
 * @param beside a settlement to ignore, because it is the one being checked
 */
export function inFlightUntilUs({ takenFromUs, visibilityUs, settlements }: Delivery, beside?: Settlement): number {
  let untilUs = takenFromUs + visibilityUs;
  let cutUs = Infinity;
  for (const settlement of settlements) {
    const { kind, end, request } = settlement;
    if (settlement === beside || end === "refused" || end === "failed") continue;
    if (kind !== "extend") cutUs = Math.min(cutUs, request.invokedUs);
    else if (end === "done") untilUs = request.invokedUs + settlement.visibilityUs;
    // An extension with unknown outcome may apply at any time and shorten a later one.
    else cutUs = Math.min(cutUs, request.invokedUs + settlement.visibilityUs);
  }
  return Math.min(untilUs, cutUs);
}
