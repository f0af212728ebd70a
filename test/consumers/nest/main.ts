/** A NestJS service that knows only BullMQ. It prints a line whenever a job starts or completes. */
import "reflect-metadata";
import { createBullBoard } from "@bull-board/api";
import { BullMQAdapter } from "@bull-board/api/bullMQAdapter";
import { ExpressAdapter } from "@bull-board/express";
import {
  BullModule,
  getQueueToken,
  InjectFlowProducer,
  InjectQueue,
  OnQueueEvent,
  Processor,
  QueueEventsHost,
  QueueEventsListener,
  WorkerHost,
} from "@nestjs/bullmq";
import { Controller, Module, Param, Post } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { FlowProducer, Job, Queue } from "bullmq";

@Processor("orders", { concurrency: 8 })
class Orders extends WorkerHost {
  async process(job: Job): Promise<number> {
    console.log(`started ${job.id}`);
    return Object.values(await job.getChildrenValues<number>()).reduce((sum, price) => sum + price, 0);
  }
}

@QueueEventsListener("orders")
class OrderEvents extends QueueEventsHost {
  @OnQueueEvent("completed")
  onCompleted({ jobId }: { jobId: string }): void {
    console.log(`completed ${jobId}`);
  }
}

@Processor("mails")
class Mails extends WorkerHost {
  async process(job: Job): Promise<void> {
    console.log(`started ${job.id}`);
    if (job.name === "bouncing" && job.attemptsStarted === 1) throw new Error("The mailbox is full");
  }
}

@Processor("reports")
class Reports extends WorkerHost {
  async process(job: Job): Promise<void> {
    console.log(`started ${job.id}`);
  }
}

@Controller()
class Shop {
  constructor(
    @InjectFlowProducer("checkout") private readonly flows: FlowProducer,
    @InjectQueue("mails") private readonly mails: Queue,
    @InjectQueue("reports") private readonly reports: Queue,
    private readonly events: OrderEvents,
  ) {}

  async onApplicationBootstrap(): Promise<void> {
    await this.events.queueEvents.waitUntilReady();
    await this.reports.upsertJobScheduler("sales", { pattern: "* * * * * *" });
    await this.mails.add("bouncing", {}, { jobId: "bouncing" });
    await this.mails.add("reminder", {}, { jobId: "reminder", delay: 3_600_000 });
  }

  @Post("orders/:id")
  async order(@Param("id") id: string): Promise<{ total: number }> {
    const children = [2, 3].map((count) => ({
      name: "price",
      queueName: "items",
      data: { count },
      opts: { jobId: `${id}-item${count}` },
    }));
    const { job } = await this.flows.add({ name: "total", queueName: "orders", opts: { jobId: id }, children });
    return { total: await job.waitUntilFinished(this.events.queueEvents) };
  }
}

const sandboxed = { path: new URL("price.js", import.meta.url), concurrency: 2 };

@Module({
  imports: [
    BullModule.forRoot({ connection: { host: "127.0.0.1", port: Number(process.env.REDIS_PORT) } }),
    BullModule.registerQueue({ name: "orders" }, { name: "mails" }, { name: "reports" }),
    BullModule.registerQueue({ name: "items", processors: [sandboxed] }),
    BullModule.registerFlowProducer({ name: "checkout" }),
  ],
  controllers: [Shop],
  providers: [Orders, OrderEvents, Mails, Reports],
})
class ShopModule {}

const app = await NestFactory.create(ShopModule, { logger: ["error", "warn"] });
const serverAdapter = new ExpressAdapter().setBasePath("/board");
const queues = ["orders", "items", "mails", "reports"].map((name) => new BullMQAdapter(app.get(getQueueToken(name))));
createBullBoard({ queues, serverAdapter });
app.use("/board", serverAdapter.getRouter()).enableShutdownHooks();
await app.listen(Number(process.env.PORT), "127.0.0.1");
console.log("listening");
