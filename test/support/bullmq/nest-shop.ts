/** Installs and drives the NestJS service in test/consumers/nest, and its bull-board. */
import { expect } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { cleanEnvironment } from "../cluster/process-cluster.ts";
import { installLocked, runIn, writeJson } from "../consumer-projects.ts";
import { readPage, withPorts } from "../docs/manual.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { projectRoot } from "../source-files.ts";
import { DESKTOP } from "../telemetry/browser.ts";

const CUSTOMERS = 8;

/** Creates the project, with the tarball of `mufakat`, and compiles it. */
export async function installShop(project: string, tarball: string, name: "nest" | "pm2" = "nest"): Promise<void> {
  await installLocked(project, name, "--ignore-scripts", "--omit=optional", tarball);
  cpSync(join(projectRoot, "test/consumers", name), join(project, "src"), { recursive: true });
  const decorators = { experimentalDecorators: true, emitDecoratorMetadata: true };
  const checks = { strict: true, target: "es2022", module: "nodenext", skipLibCheck: true, types: ["node"] };
  writeJson(project, "tsconfig.json", {
    compilerOptions: { ...checks, ...decorators, rootDir: "src", outDir: "dist" },
  });
  await runIn(project, join(projectRoot, "node_modules/.bin/tsc"));
}

export class Shop implements AsyncDisposable {
  private readonly port = freePorts(1)[0]!;
  private readonly url = `http://127.0.0.1:${this.port}`;
  private readonly process: Bun.Subprocess<"ignore", "pipe", "pipe">;
  private readonly orders: string[] = [];
  private answered = 0;
  private output = "";
  private errors = "";

  private constructor(cwd: string, redisPort: number, variables: object = {}) {
    const env = { ...cleanEnvironment(), ...variables, PORT: String(this.port), REDIS_PORT: String(redisPort) };
    this.process = Bun.spawn(["node", "dist/main.js"], { cwd, env, stdio: ["ignore", "pipe", "pipe"] });
    void this.collect(this.process.stdout, "output");
    void this.collect(this.process.stderr, "errors");
  }

  static onRedis(project: string, port: number): Shop {
    return new Shop(project, port);
  }

  /**
   * Starts the service with the README's variables. It keeps its Redis settings, which point to a port where nothing
   * listens.
   */
  static onMufakat(project: string, ports: readonly number[]): Shop {
    const lines = withPorts(readPage("README.md"), ports).matchAll(/^(MUFAKAT_URL|NODE_OPTIONS)="?([^"\n]+)/gm);
    return new Shop(project, freePorts(1)[0]!, Object.fromEntries([...lines].map((line) => line.slice(1))));
  }

  /** Places orders before, during and after the fault. Every order must get its total, and every job must run once. */
  async serve(fault: () => Promise<void>): Promise<void> {
    await this.until("the service to listen", () => this.output.includes("listening"));
    const closing = new AbortController();
    const customers = Array.from({ length: CUSTOMERS }, async () => {
      while (!closing.signal.aborted) await this.order();
    });
    const disturb = async (): Promise<void> => {
      await this.progress();
      await fault();
      await this.progress();
    };
    await Promise.all([disturb().finally(() => closing.abort()), ...customers]);
    const jobs = this.orders.flatMap((id) => [id, `${id}-item2`, `${id}-item3`]).toSorted();
    await this.until("all lines", () => this.ids("completed order").length >= this.orders.length);
    expect(this.ids("started order")).toEqual(jobs);
    expect(this.ids("completed order")).toEqual(this.orders.toSorted());
    expect(this.ids("started repeat")).toEqual([...new Set(this.ids("started repeat"))]);
  }

  /** Retries and promotes the mails, lists the orders, opens a flow and a sandboxed job's log, and cleans the mails. */
  async useBoard(browser: Browser): Promise<void> {
    await using page = await browser.newPage({ viewport: DESKTOP });
    page.setDefaultTimeout(60_000);
    const open = (path: string): Promise<unknown> => page.goto(`${this.url}/board/queue/${path}`);
    const shows = (name: string): Promise<void> => page.getByRole("link", { name, exact: true }).waitFor();

    await open("mails?status=failed");
    await page.getByText("The mailbox is full").first().waitFor();
    await confirm(page, "Retry all");
    await page.getByRole("link", { name: "DELAYED 1" }).click();
    await confirm(page, "Promote all");
    await page.getByRole("link", { name: "COMPLETED 2" }).click();
    await shows("reminder reminder");

    await open("orders?status=completed");
    await shows(`COMPLETED ${this.orders.length}`);
    await page
      .getByRole("link", { name: /^order\d+ total$/ })
      .first()
      .click();
    await page.getByRole("group", { name: /^price, completed, queue items, id order\d+-item3$/ }).waitFor();
    await open("items/order0-item2");
    await page.getByRole("tab", { name: "Logs" }).click();
    await page.getByText("priced in a child process").waitFor();

    // The board cleans only the jobs that finished at least five seconds ago.
    const isCleaned = async (): Promise<boolean> => {
      await open("mails?status=completed");
      if ((await page.getByRole("link", { name: /^COMPLETED/ }).textContent())?.match(/\d/) === null) return true;
      await Promise.all([page.waitForResponse(/clean/), confirm(page, "Clean all", "Clean all")]);
      return false;
    };
    await eventually(isCleaned, { deadlineMs: 60_000, intervalMs: 1_000, what: "no completed mail" });
    expect([this.ids("started bouncing"), this.ids("started reminder")].flat()).toEqual([
      "bouncing",
      "bouncing",
      "reminder",
    ]);
  }

  /** Lets NestJS close its queues and workers. @returns all that the service has printed as errors */
  async stop(): Promise<string> {
    this.process.kill("SIGTERM");
    await this.until("the service to stop", () => this.process.signalCode !== null || this.process.exitCode !== null);
    return this.errors;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.process.kill("SIGKILL");
    await this.process.exited;
  }

  private async order(): Promise<void> {
    const id = `order${this.orders.length}`;
    this.orders.push(id);
    const response = await fetch(`${this.url}/orders/${id}`, { method: "POST" });
    expect(await response.json(), this.errors).toEqual({ total: 50 });
    // The pause only limits the load.
    if (++this.answered % 2 === 0) await Bun.sleep(150);
  }

  private async progress(): Promise<void> {
    const orders = this.answered + 3 * CUSTOMERS;
    const ticks = this.ids("started repeat").length + 1;
    await this.until(
      "orders and a cron job",
      () => this.answered >= orders && this.ids("started repeat").length >= ticks,
    );
  }

  /** The sorted ids in the lines that begin with these words. */
  private ids(beginning: string): string[] {
    const lines = this.output.split("\n").filter((line) => line.startsWith(beginning));
    return lines.map((line) => line.split(" ")[1]!).toSorted();
  }

  private async until(what: string, isDone: () => boolean): Promise<void> {
    await eventually(isDone, { deadlineMs: 60_000, what: () => `${what}\n${this.output.slice(-500)}${this.errors}` });
  }

  private async collect(stream: ReadableStream<Uint8Array<ArrayBuffer>>, into: "output" | "errors"): Promise<void> {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) this[into] += text;
  }
}

async function confirm(page: Page, action: string, answer = "Confirm"): Promise<void> {
  await page.getByRole("button", { name: action }).click();
  await page.locator("[role$=dialog]").getByRole("button", { name: answer }).click();
}
