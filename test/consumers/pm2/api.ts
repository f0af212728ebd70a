/** Only adds jobs. pm2 runs it in cluster mode. */
import { InjectQueue } from "@nestjs/bullmq";
import { Controller, Module, Param, Post } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Queue } from "bullmq";
import { queueModules } from "./queues.js";

@Controller()
class Api {
  constructor(@InjectQueue("mails") private readonly mails: Queue) {}

  @Post(":name")
  async add(@Param("name") name: string): Promise<number> {
    await this.mails.add(name, {});
    return process.pid;
  }
}

@Module({ imports: queueModules, controllers: [Api] })
class ApiModule {}

const app = await NestFactory.create(ApiModule, { logger: ["error", "warn"] });
await app.enableShutdownHooks().listen(Number(process.env.PORT), "127.0.0.1");
process.send?.("ready");
