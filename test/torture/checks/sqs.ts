import type { HistoryRecord, OperationRecord } from "../history.ts";
import type { Check, Violation } from "./violation.ts";

/** The `maxReceiveCount` of the queues that have a dead-letter queue. */
export const MAX_RECEIVES = 3;
/** The errors that a correct request can get. A settlement with an expired handle gets `InvalidParameterValue`. */
const REFUSALS = ["InvalidParameterValue", "RequestThrottled", "ECONNREFUSED"];

export interface SqsDelivery {
  readonly id: string;
  readonly body: string;
  readonly handle: string;
  /** The message's receive count, which keeps rising in the dead-letter queue. */
  readonly count: number;
}

interface ObservedDelivery extends SqsDelivery {
  readonly receive: OperationRecord;
  /** The one deletion or release that was sent with its handle. */
  readonly end: OperationRecord | undefined;
  /** The earliest time at which this delivery's visibility timeout can end. */
  readonly hiddenUntilUs: number;
}

/** Each body is sent once, or again under its deduplication id. */
interface SentMessage {
  readonly body: string;
  /** The confirmed send, or else the last one that may have taken effect. */
  readonly send: OperationRecord;
  readonly id: string | undefined;
  /** The message's deliveries, sorted by their receive count. */
  readonly seen: ObservedDelivery[];
}

/** The guarantees of the SQS protocol, through the AWS SDK. */
export const checkSqs: Check = ({ records }) => {
  const { messages, strangers } = messagesOf(records);
  const groups = Map.groupBy(messages, ({ send, body }) => send.input["group"] ?? body);
  const refused = sqsOperations(records).filter(({ outcome, code = "", output }) => {
    if (code === "InternalFailure") return true;
    return output?.["failed"] !== undefined || (outcome === "error" && !REFUSALS.some((each) => code.startsWith(each)));
  });
  return [
    ...refused.map((each) => sqsViolation("SQS accepts a correct request", `${each.operation}: ${each.code}`, each)),
    ...strangers.map(({ body, receive }) => sqsViolation("SQS delivers only what was sent", body, receive)),
    ...undeleted(records).map(({ body, send, seen }) =>
      sqsViolation("SQS loses no message", body, send, seen.at(-1)?.receive),
    ),
    ...messages.flatMap(checkDeliveries),
    ...[...groups.values()].flatMap((group) => [...checkHidden(group), ...checkOrder(group)]),
  ];
};

/** The confirmed or delivered messages whose latest known delivery no consumer has deleted. */
export function undeleted(records: readonly HistoryRecord[]): SentMessage[] {
  return messagesOf(records).messages.filter(({ id, seen }) => {
    const end = seen.at(-1)?.end;
    return (id !== undefined || seen.length > 0) && (end?.operation !== "sqs.delete" || end.outcome === "error");
  });
}

function checkDeliveries({ body, send, id, seen }: SentMessage): Violation[] {
  return seen.flatMap(({ receive, count, end, hiddenUntilUs, id: shown }, i) => {
    const next = seen[i + 1];
    const isDeleted = end?.operation === "sqs.delete" && end.outcome === "ok" && end.to_us < hiddenUntilUs;
    const rules = {
      "an SQS message has one id and one delivery for each count":
        shown !== (id ?? seen[0]?.id) || next?.count === count,
      "a message that was deleted in time stays deleted": isDeleted && next !== undefined,
      "a dead letter has used up its receives": receive.input["queue"] !== send.input["queue"] && count <= MAX_RECEIVES,
    };
    return Object.entries(rules).flatMap(([rule, isBroken]) =>
      isBroken ? [sqsViolation(rule, body, receive, end, next?.receive)] : [],
    );
  });
}

/** While a delivery is hidden, no other receive of its queue gets the message or a later one of its group. */
function checkHidden(group: readonly SentMessage[]): Violation[] {
  const all = group.flatMap(({ seen }) => seen);
  return all.flatMap(({ body, receive, end, hiddenUntilUs }) => {
    // A dead-letter queue orders a group by when its messages were moved there, so only the order within one receive is
    // known.
    const run = deliveriesOf(receive).map((each) => each.body);
    const earlier = run.slice(0, run.indexOf(body));
    const untilUs = Math.min(hiddenUntilUs, end?.from_us ?? Infinity);
    const rival = all.find(({ body: other, receive: { input, from_us, to_us } }) => {
      if (earlier.includes(other)) return false;
      return input["queue"] === receive.input["queue"] && from_us > receive.to_us && to_us < untilUs;
    });
    return rival === undefined
      ? []
      : [sqsViolation("a delivery hides its message and its group", body, receive, rival.receive)];
  });
}

/** The first deliveries of a group are in the order of its sends. */
function checkOrder(group: readonly SentMessage[]): Violation[] {
  const firsts = group.flatMap(({ seen }) => seen.filter(({ count }) => count === 1));
  const placeOf = ({ receive, handle }: ObservedDelivery): number =>
    deliveriesOf(receive).findIndex((each) => each.handle === handle);
  return firsts.slice(1).flatMap((later, i) => {
    const earlier = firsts[i]!;
    const overtakes =
      later.receive === earlier.receive
        ? placeOf(later) < placeOf(earlier)
        : later.receive.to_us < earlier.receive.from_us;
    return overtakes ? [sqsViolation("a FIFO group keeps its order", later.body, earlier.receive, later.receive)] : [];
  });
}

/** The messages in the order of their sends, and the deliveries of anything else. */
function messagesOf(records: readonly HistoryRecord[]): { messages: SentMessage[]; strangers: ObservedDelivery[] } {
  const operations = sqsOperations(records);
  const sent = new Map<string, SentMessage>();
  for (const send of operations.filter(({ operation, outcome }) => operation === "sqs.send" && outcome !== "error")) {
    const ids = (send.output?.["ids"] ?? []) as string[];
    for (const [i, body] of (send.input["bodies"] as string[]).entries())
      sent.set(body, { body, send, id: ids[i], seen: [] });
  }
  const ends = new Map(operations.map((each) => [each.input["handle"], each]));
  const strangers: ObservedDelivery[] = [];
  for (const receive of operations) {
    const hiddenUntilUs = receive.from_us + Number(receive.input["visibility"]) * 1e6;
    for (const each of deliveriesOf(receive)) {
      (sent.get(each.body)?.seen ?? strangers).push({ ...each, receive, end: ends.get(each.handle), hiddenUntilUs });
    }
  }
  for (const { seen } of sent.values()) seen.sort((a, b) => a.count - b.count);
  return { messages: [...sent.values()], strangers };
}

function sqsOperations(records: readonly HistoryRecord[]): OperationRecord[] {
  return records
    .filter((record) => record.type === "operation")
    .filter(({ operation }) => operation.startsWith("sqs."));
}

function deliveriesOf({ output }: OperationRecord): readonly SqsDelivery[] {
  return (output?.["deliveries"] ?? []) as SqsDelivery[];
}

function sqsViolation(rule: string, what: string, ...records: readonly (OperationRecord | undefined)[]): Violation {
  return { rule, what, records: records.flatMap((record) => record?.n ?? []).sort((a, b) => a - b) };
}
