/** Drives a copy of the application in test/consumers/pm2, under a pm2 daemon of its own. */
import { expect } from "bun:test";
import { appendFileSync, cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runIn } from "../consumer-projects.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const API_PROCESSES = 2;
/** These keep pm2 from looking for updates, and from starting its monitoring agent. */
const OFFLINE = ["PM2_DISCRETE_MODE=true", "PM2_DISABLE_VERSION_CHECK=true", "PM2_NO_INTERACTION=true"];

export class Pm2Shop implements AsyncDisposable {
  private readonly folder = temporaryDirectory();
  private readonly port = freePorts(1)[0]!;
  private readonly added: string[] = [];

  /** @param installed the compiled application, with its packages */
  constructor(installed: string, redisUrl: string) {
    for (const name of ["package.json", "dist"]) cpSync(join(installed, name), this.pathOf(name), { recursive: true });
    symlinkSync(join(installed, "node_modules"), this.pathOf("node_modules"));
    this.append(".env", `REDIS_URL=${redisUrl}\nPORT=${this.port}\n`);
    this.append("ran.txt", "");
    this.configure("");
  }

  /** @param members further settings of both applications, as source text */
  configure(members: string): void {
    const text = `
      const shared = { wait_ready: true, listen_timeout: 60000, kill_timeout: 30000, autorestart: false,
        error_file: "errors.txt", merge_logs: true, ${members} };
      exports.apps = [
        { ...shared, name: "api", script: "dist/api.js", exec_mode: "cluster", instances: ${API_PROCESSES} },
        { ...shared, name: "worker", script: "dist/worker.js" },
      ];`;
    writeFileSync(this.pathOf("ecosystem.config.cjs"), text);
  }

  read(file: string): string {
    return readFileSync(this.pathOf(file), "utf8");
  }

  append(file: string, text: string): void {
    appendFileSync(this.pathOf(file), text);
  }

  prepend(file: string, text: string): void {
    writeFileSync(this.pathOf(file), text + this.read(file));
  }

  shell(script: string): Promise<string> {
    return runIn(this.folder.path, "env", ...OFFLINE, `PM2_HOME=${this.pathOf("pm2")}`, "sh", "-ec", script);
  }

  /** Replaces the daemon as a reboot does. The new one starts outside the application's folder. */
  async resurrect(): Promise<void> {
    // pm2 also signals the child process of a running job, which would fail that job.
    await this.expectEachJobRanOnce();
    await this.shell("pm2 kill; cd /; pm2 resurrect");
  }

  /** Adds jobs until each process of the API has added one. */
  async addThroughApi(): Promise<void> {
    const url = `http://127.0.0.1:${this.port}`;
    await this.until("the API to listen", () => fetch(url, { keepalive: false }).then(Boolean, () => false));
    const pids = new Set<string>();
    await this.until("a job from each process", async () => {
      const response = await fetch(`${url}/${this.nextName()}`, { method: "POST", keepalive: false });
      expect(response.status).toBe(201);
      return pids.add(await response.text()).size === API_PROCESSES;
    });
  }

  async addThroughScript(): Promise<void> {
    await this.shell(`node dist/script.cjs ${this.nextName()}`);
  }

  async expectEachJobRanOnce(): Promise<void> {
    const ran = (): string[] => this.read("ran.txt").split("\n").slice(0, -1);
    await this.until("all jobs to run", () => ran().length >= this.added.length);
    expect(ran().toSorted()).toEqual(this.added.toSorted());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.shell("pm2 kill");
    this.folder[Symbol.dispose]();
  }

  private nextName(): string {
    const name = `mail${this.added.length}`;
    this.added.push(name);
    return name;
  }

  private pathOf(file: string): string {
    return join(this.folder.path, file);
  }

  private async until(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    await eventually(isDone, {
      deadlineMs: 60_000,
      intervalMs: 250,
      what: () => `${what}\n${this.read("errors.txt")}`,
    });
  }
}
