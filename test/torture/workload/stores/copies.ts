import { type Cluster, MufakatError } from "../../../../src/library/client/index.ts";
import type { BooksRecord, TotalRecord } from "../../history.ts";
import { clientError, Programs, type ServiceContext } from "../service.ts";
import { ACCOUNT, ACCOUNTS, BANK, totalOf } from "./plan.ts";

interface Copy {
  readonly prefix: string;
  readonly values: ReadonlyMap<string, number>;
}

/** Listeners that keep copies of the bank's store until they are stopped, also through a restore. */
export class Copies {
  private readonly programs: Programs;
  private readonly copies = new Map<string, Copy>();

  constructor(private readonly context: ServiceContext) {
    this.programs = new Programs(context);
    const plans = [
      ["", undefined],
      [ACCOUNT, undefined],
      ["", context.urls[0]],
    ] as const;
    for (const [at, [prefix, url]] of plans.entries()) {
      const name = `bank-listener${at + 1}`;
      // The first node may leave the cluster, unless the cluster is simulated.
      this.programs.start(name, (cluster) => this.listen(cluster, name, prefix), context.isSimulated ? url : undefined);
    }
  }

  show(): BooksRecord["copies"] {
    return [...this.copies].map(([listener, { prefix, values }]) => ({
      listener,
      prefix,
      values: Object.fromEntries(values),
    }));
  }

  stop(): Promise<void> {
    return this.programs.stop();
  }

  /** Keeps two copies: the listener's own, and one that follows from the handler's calls. */
  private async listen(cluster: Cluster, name: string, prefix: string): Promise<void> {
    const { history } = this.context;
    const told = new Map<string, number>();
    this.copies.set(`the handler of ${name}`, { prefix, values: told });
    this.copies.set(name, { prefix, values: new Map() });
    let last: number | undefined;
    const note = (values: ReadonlyMap<string, number> | undefined): void => {
      const total = values && totalOf(ACCOUNTS.map((key) => values.get(key)));
      if (total === undefined || total === last) return;
      history.add<TotalRecord>({ type: "total", listener: name, total: (last = total), to_us: history.nowUs() });
    };
    let values: ReadonlyMap<string, number> | undefined;
    while (!this.programs.isStopping) {
      const listening = cluster.store<number>(BANK).listen(
        (changes) => {
          for (const { key, value } of changes) {
            if (value === undefined) told.delete(key);
            else told.set(key, value);
          }
          note(told);
          note(values);
        },
        { prefix, onError() {} },
      );
      const listener = await listening.catch(clientError);
      if (!(listener instanceof MufakatError)) this.copies.set(name, { prefix, values: (values = listener.values) });
      await this.programs.sleep(values === undefined ? 100 : Infinity);
    }
  }
}
