import type { CensusRecord, HistoryRecord, OperationRecord } from "../history.ts";
import type { Check, Violation } from "./violation.ts";

/** A message, job or fencing token of the pipelines. Only one request, its *put*, ever stores an item of this name. */
interface Item {
  readonly name: string;
  readonly place: string;
  /** The put, or the census that found the item after the last restore. */
  readonly origin: OperationRecord | CensusRecord;
  /** When the put was confirmed, or a consumer first got the item. Infinite if neither happened. */
  thereByUs: number;
  /** The requests that name the item, and have or may have removed it. */
  readonly removals: OperationRecord[];
  /** The requests that have received or listed the item. */
  readonly takes: OperationRecord[];
}

/**
 * The earliest time whose state a census can reflect. The census must include every request that had returned by then.
 */
interface Moment {
  readonly atUs: number;
  /** The request that began at that time, and whose effect the census shows. */
  readonly witness?: OperationRecord | CensusRecord;
}

const LOST = "confirmed items are never lost";
const REMOVED = "a removed item stays removed";
const ONE_MOMENT = "a backup is one moment";

/** The requests that hand out a handle, and those that need the handle of the latest delivery (rule U1). */
const DELIVERIES: ReadonlySet<unknown> = new Set(["receive", "ReceiveMessage"]);
const BY_HANDLE: ReadonlySet<unknown> = new Set(["ack", "DeleteMessage"]);

/**
 * A *census* lists every item in the cluster. Each item of the pipelines must be in it, unless a request has removed
 * the item. A restore discards the later history, so each census is also the start of the next account.
 */
export const checkItems: Check = ({ records }) => {
  const found: Violation[] = [];
  let account = new CensusPeriod(undefined);
  for (const record of records) {
    if (record.type === "operation") account.take(record);
    if (record.type !== "census") continue;
    found.push(...account.close(record));
    account = new CensusPeriod(record);
  }
  return found;
};

/** The operations between two censuses. */
class CensusPeriod {
  private readonly items = new Map<string, Item>();
  /** The deletions of each queue that have or may have taken effect. */
  private readonly clears = new Map<string, OperationRecord[]>();
  private readonly uses: OperationRecord[] = [];

  constructor(start: CensusRecord | undefined) {
    if (start === undefined) return;
    for (const [place, names] of Object.entries(start.places)) this.add(place, names, start, start.to_us);
  }

  take(record: OperationRecord): void {
    const { operation, input, outcome } = record;
    if (outcome === "error" || !operation.startsWith("items.")) return;
    const place = String(input["place"]);
    if (operation === "items.put") this.add(place, namesIn(input), record, returnedUs(record));
    else if (operation === "items.clear") this.clears.set(place, [...(this.clears.get(place) ?? []), record]);
    // A consumer may finish an item before its put returns, so takes and removals are matched only when all puts are
    // known.
    else if (operation !== "items.return") this.uses.push(record);
  }

  close(census: CensusRecord): Violation[] {
    const strangers = this.uses.flatMap((use) => this.use(use));
    const present = new Set<Item>();
    for (const [place, names] of Object.entries(census.places)) {
      for (const name of names) {
        const item = this.find(place, name);
        if (item === undefined) strangers.push(unknownItemViolation(place, name, census));
        else present.add(item);
      }
    }
    const { moment, missing } = this.explainAbsent(census, present);
    const onTheWay = [...this.checkTakes(), ...this.checkListings(), ...this.checkCounts()];
    return [...strangers, ...missing, ...this.checkPresent(census, present, moment), ...onTheWay];
  }

  private add(place: string, names: readonly string[], origin: Item["origin"], thereByUs: number): void {
    for (const name of names) this.items.set(name, { name, place, origin, thereByUs, removals: [], takes: [] });
  }

  private find(place: string, name: string): Item | undefined {
    const item = this.items.get(name);
    return item?.place === place ? item : undefined;
  }

  private use(record: OperationRecord): Violation[] {
    const isTake = record.operation === "items.take";
    const place = String(record.input["place"]);
    return namesIn(isTake ? record.output : record.input).flatMap((name) => {
      const item = this.find(place, name);
      if (item === undefined) return [unknownItemViolation(place, name, record)];
      if (isTake) item.thereByUs = Math.min(item.thereByUs, record.to_us);
      (isTake ? item.takes : item.removals).push(record);
      return [];
    });
  }

  /**
   * Finds the census's moment, and the items that are wrongly absent. If an item is present, the moment is after the
   * start of its put. If an item existed before the moment and is absent, the moment is after the start of its first
   * removal. That can move the moment later, so that further absent items need an explanation.
   */
  private explainAbsent(census: CensusRecord, present: ReadonlySet<Item>): { moment: Moment; missing: Violation[] } {
    const { from_us: beganUs = Infinity, to_us: endedUs = Infinity } = census.backup ?? {};
    const origins = new Set([...present].map(({ origin }) => origin));
    let moment = [...origins].reduce<Moment>(later, { atUs: beganUs });
    // A put is atomic, so one item that is present proves the whole put.
    const dueUs = (item: Item): number => (origins.has(item.origin) && !isCensus(item.origin) ? 0 : item.thereByUs);
    const absent = [...this.items.values()].filter((item) => !present.has(item) && dueUs(item) < Infinity);
    const missing: Violation[] = [];
    for (const item of absent.toSorted((a, b) => dueUs(a) - dueUs(b))) {
      if (dueUs(item) >= moment.atUs) break;
      const possible = this.removalsOf(item).filter(({ from_us }) => from_us < endedUs);
      const [first] = possible.toSorted((a, b) => a.from_us - b.from_us);
      if (first !== undefined) moment = later(moment, first);
      else if (dueUs(item) < beganUs) missing.push(itemViolation(LOST, item, "is missing", census));
      else
        missing.push(itemViolation(ONE_MOMENT, item, "is missing, but a later request is not", census, moment.witness));
    }
    return { moment, missing };
  }

  private checkPresent(census: CensusRecord, present: ReadonlySet<Item>, moment: Moment): Violation[] {
    return [...present].flatMap((item) => {
      const removal = this.removalsOf(item).find((each) => returnedUs(each) < moment.atUs && surelyRemoves(each, item));
      if (removal === undefined) return [];
      if (removal.to_us < (census.backup?.from_us ?? Infinity))
        return [itemViolation(REMOVED, item, "is back", census, removal)];
      return [
        itemViolation(ONE_MOMENT, item, "lacks its removal, but not a later request", census, removal, moment.witness),
      ];
    });
  }

  /**
   * Finds items that were delivered after their removal. A consumer removes such an item again, so no census would show
   * it.
   */
  private checkTakes(): Violation[] {
    return [...this.items.values()].flatMap((item) => {
      // A job's take is stamped when its run starts. By then another worker may have claimed and completed it.
      const last = latest(item.takes.filter(({ input }) => input["by"] !== "worker"));
      if (last === undefined) return [];
      const removal = this.removalsOf(item).find((each) => each.to_us < last.from_us && surelyRemoves(each, item));
      return removal === undefined ? [] : [itemViolation(REMOVED, item, "is back", removal, last)];
    });
  }

  /** A listing of a whole queue shows each earlier item, unless one of its removals has begun. */
  private checkListings(): Violation[] {
    const all = this.uses.filter(({ input, outcome }) => input["by"] === "browse" && outcome === "ok");
    const listings = Map.groupBy(all, ({ input }) => input["place"]);
    return [...this.items.values()].flatMap((item) => {
      const untilUs = Math.min(...this.removalsOf(item).map(({ from_us }) => from_us));
      const lacking = listings
        .get(item.place)
        ?.find((each) => item.thereByUs < each.from_us && each.to_us < untilUs && !item.takes.includes(each));
      return lacking === undefined ? [] : [itemViolation(LOST, item, "is missing", lacking)];
    });
  }

  /**
   * Checks the count that each deletion of a queue reports, because a deletion would otherwise hide an earlier loss.
   * The count must include every item that no other request can have removed.
   */
  private checkCounts(): Violation[] {
    const least = new Map<OperationRecord, number>();
    for (const item of this.items.values()) {
      const [first, second] = this.removalsOf(item).toSorted((a, b) => a.from_us - b.from_us);
      if (first === undefined || !surelyRemoves(first, item) || (second?.from_us ?? Infinity) < first.to_us) continue;
      least.set(first, (least.get(first) ?? 0) + 1);
    }
    return [...least].flatMap(([{ n, input, output }, count]) => {
      const purged = output?.["purged"];
      if (typeof purged !== "number" || purged >= count) return [];
      const what = `${String(input["place"])} had at least ${count} items, but its deletion counted ${purged}`;
      return [{ rule: LOST, what, records: [n] }];
    });
  }

  /** The requests that have or may have removed the item. */
  private removalsOf(item: Item): OperationRecord[] {
    const { place, origin, removals } = item;
    const clears = (this.clears.get(place) ?? []).filter((clear) => returnedUs(clear) > origin.from_us);
    return [...removals.filter((each) => surelyRemoves(each, item) || !isOutdated(each, item)), ...clears];
  }
}

/**
 * Whether the item was delivered again after the removal's handle was issued. If so, the removal had no effect: the
 * item still existed, and the new delivery made the handle invalid.
 */
function isOutdated({ input, from_us }: OperationRecord, { takes }: Item): boolean {
  if (!BY_HANDLE.has(input["by"])) return false;
  const deliveries = takes.filter((take) => DELIVERIES.has(take.input["by"]));
  const own = deliveries.find(({ output }) =>
    (output?.["handles"] as unknown[] | undefined)?.includes(input["handle"]),
  );
  return deliveries.some((other) => other.from_us > (own?.to_us ?? from_us));
}

function latest(records: readonly OperationRecord[]): OperationRecord | undefined {
  return records.toSorted((a, b) => a.from_us - b.from_us).at(-1);
}

function surelyRemoves({ operation, outcome, input, from_us }: OperationRecord, item: Item): boolean {
  if (outcome !== "ok") return false;
  // SQS also confirms a deletion whose receipt handle has no effect any more.
  return operation === "items.clear" ? item.thereByUs < from_us : input["by"] !== "DeleteMessage";
}

function later(moment: Moment, witness: OperationRecord | CensusRecord): Moment {
  return witness.from_us > moment.atUs ? { atUs: witness.from_us, witness } : moment;
}

/** A request with an unknown outcome may take effect at any later time. */
function returnedUs({ outcome, to_us }: OperationRecord): number {
  return outcome === "ok" ? to_us : Infinity;
}

function isCensus(record: HistoryRecord): boolean {
  return record.type === "census";
}

function namesIn(fields: OperationRecord["output"]): readonly string[] {
  return (fields?.["items"] ?? []) as readonly string[];
}

function unknownItemViolation(place: string, name: string, { n }: HistoryRecord): Violation {
  return { rule: "every item was put in its place", what: `${name} appears in ${place}`, records: [n] };
}

function itemViolation(
  rule: string,
  item: Item,
  what: string,
  ...proof: readonly (HistoryRecord | undefined)[]
): Violation {
  const numbers = [item.origin, ...proof].flatMap((record) => record?.n ?? []);
  return { rule, what: `${item.name} of ${item.place} ${what}`, records: numbers.toSorted((a, b) => a - b) };
}
