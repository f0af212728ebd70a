import type { Logger } from "../../../../../core/kernel/logger.ts";
import type { RedisAddress } from "../../../../io/redis/address.ts";
import type { RedisTimings } from "../../../../io/redis/connection.ts";
import type { DeploymentMemory } from "../../../../io/redis/deployment.ts";
import { RedisRouter } from "../../../../io/redis/router.ts";
import { RedisKeys } from "./keys.ts";
import { RedisNotifications } from "./notifications.ts";
import type { Receipt } from "../../../../../core/queue/types.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import { ScheduleFirer } from "../embedded/schedule-firer.ts";
import { AllReceivers } from "./all-receivers.ts";
import { QueueCalls } from "./queue-calls.ts";
import { QueueIndex } from "./queue-index.ts";
import { receiptInputs } from "./receipts.ts";
import { Reception } from "./reception.ts";
import { RedisSchedules } from "./redis-schedules.ts";
import { type LostReply, LostDeliveries } from "./lost-deliveries.ts";

export interface RedisQueuesDependencies {
  readonly address: RedisAddress;
  readonly memory?: DeploymentMemory | undefined;
  /** The key prefix. */
  readonly clusterName: string;
  readonly nodeId: string;
  readonly log: Logger;
  /** Returns a random integer in 0…2⁴⁸−1 from a cryptographic source. */
  readonly nonce: () => number;
  readonly wallMs: () => number;
  readonly timings?: Partial<RedisTimings>;
}

/** Polling interval for waiting receivers while pub/sub is unavailable. */
const POLL_MS = 1_000;
const FIRE_MS = 250;
const REPAIR_MS = 1_000;
const LOAD_MS = 30_000;
const SWEEP_MS = 60_000;

/** Creates, starts and stops the components of a node's Redis queues. */
export class RedisParts {
  readonly router: RedisRouter;
  readonly keys: RedisKeys;
  readonly index: QueueIndex;
  readonly calls: QueueCalls;
  readonly reception: Reception;
  readonly receivers: AllReceivers;
  readonly schedules: RedisSchedules;
  private readonly lostDeliveries: LostDeliveries;
  private news: RedisNotifications | undefined;
  private readonly firer: ScheduleFirer;
  private readonly timers: ReturnType<typeof setInterval>[] = [];

  constructor({ address, memory, clusterName, nodeId, log, nonce, wallMs, timings = {} }: RedisQueuesDependencies) {
    this.keys = new RedisKeys(clusterName);
    const name = `${clusterName}-${nodeId}`;
    this.router = new RedisRouter({
      address,
      memory,
      name,
      log,
      timings,
      keeps: "queues",
      clusterName,
      failWith: QueueError,
    });
    this.index = new QueueIndex(this.router, this.keys);
    this.calls = new QueueCalls(this.router, this.keys, this.index, () => nonce().toString(36));
    this.lostDeliveries = new LostDeliveries(this.recoveryStore());
    this.reception = new Reception(this.calls, this.lostDeliveries, nonce);
    this.receivers = new AllReceivers(nonce().toString(36), this.keys, this.receiverStore());
    this.schedules = new RedisSchedules(this.calls, this.index, wallMs);
    this.firer = new ScheduleFirer([this.schedules], log);
    this.router.onChange((isBack) => {
      this.listen();
      if (!isBack) return;
      this.receivers.reregister();
      this.index.doubt();
      void this.calls.defaultBounds.refresh();
      void this.schedules.load();
    });
  }

  /** Whether this node receives pub/sub notifications. */
  get isHearing(): boolean {
    return this.news?.isHearing === true;
  }

  /** @throws {StartError} if Redis is reachable but misconfigured */
  async start(): Promise<void> {
    await this.router.start();
    await this.calls.defaultBounds.refresh();
    this.timers.push(
      setInterval(() => this.firer.tick(this.schedules.nowMs), FIRE_MS),
      setInterval(() => void this.schedules.load(), LOAD_MS),
      setInterval(() => {
        this.schedules.fillGap();
        void this.index.renew();
        void this.calls.defaultBounds.refresh();
      }, REPAIR_MS),
      setInterval(() => void this.index.sweep().catch(() => {}), SWEEP_MS),
    );
  }

  /** Requeues deliveries, ignoring those no longer in flight. @returns those that became dead letters */
  async giveBack(receipts: readonly Receipt[]): Promise<readonly Receipt[]> {
    try {
      return await this.returned(receipts);
    } catch {
      this.lostDeliveries.giveBackLater(receipts);
      return [];
    }
  }

  async close(): Promise<void> {
    for (const timer of this.timers) clearInterval(timer);
    this.receivers.close();
    this.lostDeliveries.close();
    this.news?.close();
    await this.router.close();
  }

  /** Keeps the pub/sub subscription on a usable primary, and moves it if its server is no longer one. */
  private listen(): void {
    const usable = this.router.primaries.filter(({ isUsable }) => isUsable);
    if (this.news !== undefined && usable.includes(this.news.connection)) return;
    this.news?.close();
    this.news =
      usable[0] &&
      new RedisNotifications(usable[0], this.keys.news, {
        onNews: (subject) => this.onNews(subject),
        onHearing: () => {
          this.receivers.lookEverywhere();
          void this.schedules.load();
        },
      });
    this.news?.start();
  }

  private async returned(receipts: readonly Receipt[]): Promise<Receipt[]> {
    const byQueue = Map.groupBy(receipts, ({ queue }) => queue);
    const calls = [...byQueue].map(async ([queue, own]) => {
      const expired = (await this.calls.call("giveBack", queue, receiptInputs(own))) as readonly number[];
      return expired.flatMap((place) => own[place] ?? []);
    });
    return (await Promise.all(calls)).flat();
  }

  private onNews(subject: string): void {
    if (subject === this.keys.scheduled) void this.schedules.load();
    else {
      const space = subject.indexOf(" ");
      this.receivers.poll(subject.slice(0, space), subject.slice(space + 1));
    }
  }

  private receiverStore() {
    return {
      isUsable: (queue: string) => this.calls.isUsable(queue),
      take: async (...args: Parameters<Reception["take"]>) => {
        const taken = await this.reception.take(...args);
        if (this.isHearing) return taken;
        return { ...taken, nextInMs: Math.min(taken.nextInMs ?? POLL_MS, POLL_MS) };
      },
      giveBack: (deliveries: readonly { readonly receipt: Receipt }[]) =>
        void this.giveBack(deliveries.map(({ receipt }) => receipt)),
      leave: (queue: string, name: string) => {
        // Best effort: Redis skips a waiter that is still registered once its wait has expired.
        if (this.calls.isUsable(queue)) this.calls.call("leave", queue, [name]).catch(() => {});
      },
    };
  }

  private recoveryStore() {
    return {
      isUsable: (queue: string) => this.calls.isUsable(queue),
      takenBefore: (lost: LostReply) => this.reception.takenBefore(lost),
      giveBack: (receipts: readonly Receipt[]) => this.returned(receipts),
    };
  }
}
