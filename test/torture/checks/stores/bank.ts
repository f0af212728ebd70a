/** Rules S1 and S3 to S5, as the bank of `workload/stores/plan.ts` sees them. */
import type { BooksRecord, CommitRecord, HistoryRecord } from "../../history.ts";
import { ACCOUNTS, APPLIED, OPENING_BALANCE, ORDERED, TOTAL, transferOf } from "../../workload/stores/plan.ts";
import type { Violation } from "../violation.ts";

/** The books, with the transfers that they show as applied. */
interface Books extends BooksRecord {
  readonly ordered: number;
  /** By the transfer's number. The value says how often it was applied. */
  readonly applied: ReadonlyMap<number, BooksRecord["entries"][string]>;
}

export function checkBank({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  const found: Violation[] = [...checkTotals(records), ...checkVersions(records)];
  let kept: CommitRecord[] = [];
  for (const record of records) {
    if (record.type === "commit") kept.push(record);
    // The backup may lack what was confirmed after it was requested.
    if (record.type === "restored") kept = kept.filter(({ to_us }) => to_us < record.backup_us);
    if (record.type !== "books") continue;
    const books = { ...record, ordered: record.entries[ORDERED]?.value ?? 0, applied: appliedIn(record) };
    for (const check of [checkTransfers, checkCommits, checkBalances, checkEffects, checkCopies]) {
      for (const violation of check(books, kept)) found.push(violation);
    }
  }
  return found;
}

/** The keys whose values in the copy are not those of the store. */
export function differencesOf({ prefix, values }: BooksRecord["copies"][number], entries: BooksRecord["entries"]) {
  const keys = new Set([...Object.keys(values), ...Object.keys(entries)]);
  return [...keys].filter((key) => values[key] !== (key.startsWith(prefix) ? entries[key]?.value : undefined));
}

function appliedIn({ entries }: BooksRecord): Books["applied"] {
  const marks = Object.entries(entries).filter(([key]) => key.startsWith(APPLIED));
  return new Map(marks.map(([key, entry]) => [Number(key.slice(APPLIED.length)), entry]));
}

function violated(rule: string, what: string, ...proof: readonly { readonly n: number }[]): Violation {
  return { rule, what, records: proof.map(({ n }) => n) };
}

function checkTotals(records: readonly HistoryRecord[]): Violation[] {
  return records.flatMap((record) => {
    if (record.type !== "total" || record.total === TOTAL) return [];
    const { listener, total } = record;
    const rule = listener === undefined ? "S1 the total never changes" : "S5 a listener sees whole transactions";
    return violated(rule, `${listener ?? "a read"} has the total ${total} instead of ${TOTAL}`, record);
  });
}

/** A version belongs to one transaction. After a restore, it is also above those of the discarded ones. */
function checkVersions(records: readonly HistoryRecord[]): Violation[] {
  const rule = "a version never repeats";
  const owners = new Map<number, CommitRecord>();
  let highest: CommitRecord | undefined;
  let beforeRestore: CommitRecord | undefined;
  return records.flatMap((record) => {
    if (record.type === "restored") beforeRestore = highest;
    if (record.type !== "commit") return [];
    const { kind, number, version } = record;
    const owner = owners.get(version) ?? record;
    owners.set(version, owner);
    if (version > (highest?.version ?? 0)) highest = record;
    if (owner.kind !== kind || owner.number !== number) {
      return violated(rule, `two transactions have the version ${version}`, owner, record);
    }
    if (beforeRestore === undefined || version > beforeRestore.version) return [];
    return violated(rule, `version ${version} is not above those before the restore`, beforeRestore, record);
  });
}

function* checkTransfers(books: Books): Iterable<Violation> {
  const { ordered, applied } = books;
  for (let number = 1; number <= ordered; number++) {
    if (!applied.has(number)) yield violated("S3 no transfer is lost", `transfer ${number} was not applied`, books);
  }
  for (const [number, { value }] of applied) {
    if (value > 1)
      yield violated("S3 a transfer takes effect once", `transfer ${number} was applied ${value} times`, books);
    if (number > ordered) yield violated("S1 a transaction is whole", `transfer ${number} lacks its order`, books);
  }
}

/** A transfer that was confirmed, lost and then applied again has another version than the confirmed one. */
function* checkCommits(books: Books, commits: readonly CommitRecord[]): Iterable<Violation> {
  for (const commit of commits) {
    const { kind, number, version } = commit;
    const mark = books.applied.get(number);
    const isKept =
      kind === "order" ? number <= books.ordered : mark !== undefined && (mark.version === version || mark.value > 1);
    if (!isKept)
      yield violated(
        "a confirmed transaction stays",
        `the ${kind} ${number} of version ${version} is gone`,
        commit,
        books,
      );
  }
}

function* checkBalances(books: Books): Iterable<Violation> {
  const balances = new Map(ACCOUNTS.map((key) => [key, OPENING_BALANCE]));
  for (const [number, { value: times }] of books.applied) {
    const { from, to, amount } = transferOf(number);
    balances.set(from, balances.get(from)! - times * amount).set(to, balances.get(to)! + times * amount);
  }
  for (const [key, balance] of balances) {
    const found = books.entries[key]?.value;
    if (found === balance) continue;
    yield violated("S1 a transaction is whole", `${key} has ${found}, and its transfers give ${balance}`, books);
  }
}

function* checkEffects(books: Books): Iterable<Violation> {
  const { applied } = books;
  for (const kind of ["receipt", "event", "job"] as const) {
    const entered = new Set<number>();
    let lastVersion = 0;
    for (const number of books.effects[kind]) {
      const name = `the ${kind} of transfer ${number}`;
      const version = applied.get(number)?.version;
      if (version === undefined) yield violated("S1 a transaction is whole", `${name} has no commit`, books);
      else if (entered.has(number))
        yield violated("S4 an effect enters its target once", `${name} has entered again`, books);
      else {
        if (version < lastVersion)
          yield violated("S4 effects keep the order of their commits", `${name} was overtaken`, books);
        lastVersion = version;
      }
      entered.add(number);
    }
    for (const number of applied.keys()) {
      if (entered.has(number) || !transferOf(number).effects.includes(kind)) continue;
      yield violated("S4 no effect is lost", `the ${kind} of transfer ${number} is missing`, books);
    }
  }
}

function* checkCopies(books: Books): Iterable<Violation> {
  for (const copy of books.copies) {
    const keys = differencesOf(copy, books.entries);
    if (keys.length === 0) continue;
    const what = `${copy.listener} differs in ${keys.length} keys, such as ${keys[0]}`;
    yield violated("S5 a listener's copy ends equal to the store", what, books);
  }
}
