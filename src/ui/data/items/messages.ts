import type { Input, Output } from "../../../library/client/operations.ts";
import { count } from "../../format.ts";
import type { Queue } from "../queue-history.ts";
import {
  type Filter,
  type Item,
  type ItemSource,
  SEARCH_STEP,
  type SingleVerb,
  type State,
  type Verb,
} from "./source.ts";

export type Message = Output<"queues.search">["messages"][number];
type MessageFilter = Omit<Input<"queues.search">, "queue" | "after" | "limit" | "order">;

export const MESSAGE_STATES: Readonly<Record<Message["state"], Pick<State, "label" | "tone">>> = {
  ready: { label: "Ready", tone: "plain" },
  in_flight: { label: "In flight", tone: "accent" },
  delayed: { label: "Delayed", tone: "warn" },
  dead: { label: "Dead letters", tone: "bad" },
};

const READY_ORDER = "newest first within each priority, and retries last";

export function messageSource(stats: Queue): ItemSource {
  const { queue } = stats;
  const states = Object.entries(MESSAGE_STATES).map(([state, facts]) => ({
    ...facts,
    state,
    count: stats[state as Message["state"]],
    order: state === "ready" ? READY_ORDER : "newest first",
  }));
  return {
    page: "queues",
    queue,
    noun: "message",
    states,
    failedState: "dead",
    revision: JSON.stringify([states.map((each) => each.count), stats.published, stats.delivered]),
    failedRevision: `${stats.dead} ${stats.dead_lettered}`,
    verbs: messageVerbs(queue),
    readAgain: async (caller) => messageSource(await caller.call("queues.stats", { queue }, SEARCH_STEP)),
    async find(caller, filter, after, limit) {
      const input = { queue, ...(filter as MessageFilter), after, limit };
      const { messages, ...step } = await caller.call("queues.search", { ...input, order: "newest" }, SEARCH_STEP);
      return { ...step, items: messages.map(toItem) };
    },
    errors: (caller, filter, after) =>
      caller.call("queues.errors", { queue, ...(filter as MessageFilter), after }, SEARCH_STEP),
  };
}

export function messageVerbs(queue: string): Verb[] {
  const redrive: Verb = {
    label: "Redrive",
    pastTense: "Redrove",
    states: ["dead"],
    consequence: "A redriven message becomes ready, and is delivered again.",
    isDestructive: false,
    one: { needs: "writer", run: (caller, { id }) => caller.call("queues.redriveMessage", { queue, id }) },
    matches: {
      spansStates: false,
      skipReason: "had moved meanwhile",
      run: (caller, { state: _, ...conditions }, request) =>
        caller.call("queues.redriveMatches", { queue, ...conditions, ...request }),
    },
  };
  const drop: Verb = {
    label: "Drop",
    pastTense: "Dropped",
    states: ["ready", "delayed", "dead"],
    consequence: "A dropped message is deleted permanently.",
    isDestructive: true,
    one: {
      needs: "operator",
      run: (caller, { id, state }) =>
        caller.call("queues.drop", { queue, id, state: state as Input<"queues.drop">["state"] }),
    },
    matches: {
      spansStates: true,
      canGrow: (state) => state !== "dead",
      skipReason: "were in flight, or had moved meanwhile",
      run: (caller, filter, request) =>
        caller.call("queues.dropMatches", { queue, ...(filter as Filter & { state: "dead" }), all: true, ...request }),
    },
  };
  return [redrive, drop];
}

/** The repairs of a message that holds up its group. They need the embedded queue store. */
export function repairVerbs(queue: string): SingleVerb[] {
  const promote: SingleVerb = {
    label: "Deliver now",
    pastTense: "Ended the delay of",
    states: ["delayed"],
    consequence: "The message becomes ready at once, ahead of those that are still delayed.",
    isDestructive: false,
    one: { needs: "writer", run: (caller, { id }) => caller.call("queues.promoteMessage", { queue, id }) },
  };
  const deadLetter: SingleVerb = {
    label: "Move to dead letters",
    pastTense: "Made a dead letter of",
    states: ["ready", "delayed"],
    consequence:
      "Later messages of its group are delivered without it. It can be redriven, from the SQS dead-letter queue if there is one.",
    isDestructive: false,
    one: { needs: "operator", run: (caller, { id }) => caller.call("queues.deadLetterMessage", { queue, id }) },
  };
  return [promote, deadLetter];
}

/** An expired message may also have the reason of an earlier failure. */
export function reasonOf({ dead_reason: cause, reason }: Message): string | undefined {
  if (cause === "expired") return reason ? `Expired. Its last failure: ${reason}` : "Expired";
  return reason || (cause && "Failed without a reason");
}

/** Takes an SQS message out of its envelope. @returns the body and the envelope's other fields, each as JSON text */
export function unwrap({ data: { text } }: Pick<Message, "data">): { data: string; attributes?: string } {
  if (!text.startsWith('{"$sqs":')) return { data: text };
  const { $sqs: _, body, ...attributes } = JSON.parse(text) as Record<string, unknown>;
  if (typeof body !== "string") return { data: text };
  const data = isJson(body) ? body : JSON.stringify(body);
  return Object.keys(attributes).length === 0 ? { data } : { data, attributes: JSON.stringify(attributes) };
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function toItem(message: Message): Item {
  return {
    id: message.id,
    state: message.state,
    data: unwrap(message).data,
    reason: reasonOf(message),
    time: timeOf(message),
    attempts: count(message.attempt),
  };
}

function timeOf(message: Message): Item["time"] {
  if (message.dead_at_ms !== undefined)
    return [message.dead_reason === "expired" ? "expired" : "failed", message.dead_at_ms];
  if (message.state === "delayed") return ["due", Date.now() + message.due_in_ms];
  return ["published", message.published_at_ms];
}
