/** Appends each job's name to ran.txt. pm2 runs it in fork mode. */
import { execFileSync } from "node:child_process";
import { appendFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { Processor, WorkerHost } from "@nestjs/bullmq";
import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import type { Job } from "bullmq";
import { queueModules } from "./queues.js";

@Processor("mails")
class Mails extends WorkerHost {
  async process({ name }: Job): Promise<void> {
    // Node cannot resolve the application's packages from this folder.
    appendFileSync("ran.txt", execFileSync("node", ["-p", JSON.stringify(name)], { cwd: tmpdir() }));
  }
}

@Module({ imports: queueModules, providers: [Mails] })
class WorkerModule {}

const app = await NestFactory.createApplicationContext(WorkerModule, { logger: ["error", "warn"] });
app.enableShutdownHooks();
process.send?.("ready");
