import { type Cluster, connect } from "../../../../src/library/client/index.ts";
import { eventually } from "../../../support/eventually.ts";
import { differencesOf } from "../../checks/stores/bank.ts";
import type { BooksRecord, CommitRecord, TotalRecord } from "../../history.ts";
import type { Recovery } from "../../recovery.ts";
import { clientError, liveMessages, Programs, type Service, type ServiceContext } from "../service.ts";
import { readEffects, readEntries } from "./books.ts";
import { Copies } from "./copies.ts";
import { ACCOUNTS, BANK, EVENTS, OPENING_BALANCE, ORDERED, RECEIPTS, totalOf } from "./plan.ts";
import { SingleKeys } from "./single-keys.ts";
import { startTeller } from "./teller.ts";
import { runTellerProcess } from "./teller-process.ts";

const TELLERS = 3;
const ORDER_MS = 100;
/** No further transfer is ordered while the queue has those of this many orders. */
const BACKLOG_ORDERS = 20;
const AUDIT_MS = 400;
/** The longest time for which the queue of receipts is full, and then open. */
const FULL_MS = 3_000;
const DEADLINE = { deadlineMs: 45_000, intervalMs: 250 };

/** Moves money between the accounts of a store, as `plan.ts` describes. */
export class Bank implements Service {
  /** The number of transfers that the tellers have confirmed. */
  transfers = 0;
  private readonly copies: Copies;
  private clients: Programs;
  private tellers: Programs;
  private tellerProcesses: Promise<void>[] = [];

  private constructor(
    private readonly context: ServiceContext,
    private readonly orderSize: number,
  ) {
    this.copies = new Copies(context);
    this.clients = new Programs(context);
    this.tellers = new Programs(context);
  }

  /** @param orderSize the number of transfers in one order, at most 127. It sets the bank's pace. */
  static async open(context: ServiceContext, orderSize = 3): Promise<Bank> {
    const { urls, isSimulated } = context;
    await using operator = connect([...urls]);
    await operator.queue(BANK).configure({ maxDeliveries: 0, backoffMs: 0 });
    await operator.topic(EVENTS).subscribe(EVENTS);
    const opening = operator.store<number>(BANK).transaction();
    for (const key of ACCOUNTS) opening.set(key, OPENING_BALANCE);
    await opening.commit();
    const bank = new Bank(context, orderSize);
    bank.resume();
    const keys = new SingleKeys(context);
    for (const name of ["bank-writer1", "bank-writer2"])
      keys.start(bank.clients, name, { readChance: 0.4, callers: 3 });
    // A reader that stays with a partitioned node would get its stale answers. It does not write, because a read waits for
    // its client's writes. Only simulated nodes never leave the cluster.
    for (const [at, onlyUrl] of (isSimulated ? urls : [undefined]).entries()) {
      keys.start(bank.clients, `bank-reader${at + 1}`, { readChance: 1, callers: 1, onlyUrl });
    }
    return bank;
  }

  /** Starts the transfers, also after {@link closeBooks}. */
  resume(): void {
    const clients = (this.clients = new Programs(this.context));
    const tellers = (this.tellers = new Programs(this.context));
    const { context } = this;
    this.repeat(clients, "bank-orders", ORDER_MS, (cluster) => this.order(cluster));
    this.repeat(clients, "bank-auditor", AUDIT_MS, (cluster) => this.audit(cluster));
    // While the queue is full, the receipts wait in their lane.
    this.repeat(clients, "bank-operator", FULL_MS, (cluster) =>
      cluster.queue(RECEIPTS).configure({ maxMessages: context.prng.int(2) }),
    );
    const onCommitted = (number: number, version: number): void => {
      this.transfers++;
      this.record("transfer", number, version);
    };
    const options = { prng: context.prng, concurrency: 2 * this.orderSize, onCommitted };
    for (let at = 0; at < TELLERS; at++) {
      const name = `bank-teller${at + 1}`;
      if (context.isSimulated) {
        tellers.start(name, (cluster) => Promise.race([startTeller(cluster, options).done, tellers.sleep(Infinity)]));
      } else this.tellerProcesses.push(runTellerProcess(context, tellers, { ...options, name, isProxied: at === 0 }));
    }
  }

  /** Stops the orders, lets the tellers finish, and records what the bank then has. The listeners keep running. */
  async closeBooks(recovery: Pick<Recovery, "demand">): Promise<void> {
    const { urls, history } = this.context;
    await this.clients.stop();
    await using operator = connect([...urls]);
    await recovery.demand("the transfers are applied, and their effects arrive", () =>
      eventually(() => isIdle(operator), { ...DEADLINE, what: "no transfer and no effect waits" }),
    );
    await this.stopTellers();
    await recovery.demand("the bank's books can be read", async () => {
      const entries = await readEntries(operator);
      const effects = await readEffects(operator);
      const areEqual = () => this.copies.show().every((copy) => differencesOf(copy, entries).length === 0);
      // The check of the books reports a copy that still differs.
      await eventually(areEqual, { ...DEADLINE, what: "equal copies" }).catch(() => {});
      history.add<BooksRecord>({ type: "books", entries, effects, copies: this.copies.show(), to_us: history.nowUs() });
    });
  }

  async finish(recovery: Pick<Recovery, "demand">): Promise<void> {
    await this.closeBooks(recovery);
    await this[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.clients.stop(), this.stopTellers(), this.copies.stop()]);
  }

  private async stopTellers(): Promise<void> {
    await Promise.all([this.tellers.stop(), ...this.tellerProcesses.splice(0)]);
  }

  private repeat(programs: Programs, name: string, maxPauseMs: number, round: (cluster: Cluster) => Promise<unknown>) {
    programs.start(name, async (cluster) => {
      while (!programs.isStopping) {
        await round(cluster).catch(clientError);
        await programs.sleep(this.context.prng.next() * maxPauseMs);
      }
    });
  }

  /** Only the dedupe id keeps a repeated order from publishing its transfers again. */
  private async order(cluster: Cluster): Promise<void> {
    const { orderSize } = this;
    const [store, queue] = [cluster.store<number>(BANK), cluster.queue<number>(BANK)];
    const [before = 0, backlog] = await Promise.all([store.get(ORDERED), liveMessages(queue)]);
    if (backlog >= BACKLOG_ORDERS * orderSize) return;
    do {
      const order = store.transaction({ dedupeId: `after-${before}` }).increment(ORDERED, orderSize);
      for (let number = before + 1; number <= before + orderSize; number++) order.publish(queue, number);
      this.record("order", before + orderSize, Number((await order.commit()).version));
    } while (this.context.prng.chance(0.1));
  }

  private async audit(cluster: Cluster): Promise<void> {
    const { history } = this.context;
    const accounts = await cluster.store<number>(BANK).readMany(ACCOUNTS);
    const total = totalOf(accounts.map((entry) => entry?.value));
    history.add<TotalRecord>({ type: "total", total, to_us: history.nowUs() });
  }

  private record(kind: CommitRecord["kind"], number: number, version: number): void {
    const { history } = this.context;
    history.add<CommitRecord>({ type: "commit", kind, number, version, to_us: history.nowUs() });
  }
}

/** It looks at the places in the order in which a transfer passes them, so that it misses none that moves meanwhile. */
async function isIdle(operator: Cluster): Promise<boolean> {
  await operator.queue(RECEIPTS).configure({ maxMessages: 0 });
  return (
    (await liveMessages(operator.queue(BANK))) === 0 &&
    (await operator.call("stores.stats", { store: BANK })).effects === 0 &&
    (await operator.topic(EVENTS).stats()).backlogEvents === 0
  );
}
