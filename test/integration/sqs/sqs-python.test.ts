/** Runs the examples of the guide to SQS with the real Python clients. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { codeBlocks, readPage, SQS_PRODUCTION_PAGE, SQS_PAGE, withPorts } from "../../support/docs/manual.ts";
import { Terminal } from "../../support/docs/terminal.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { has } from "../../support/needs.ts";
import { awsEnvironment } from "../../support/sqs/aws-environment.ts";
import { sqsClients } from "../../support/python/environments.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

type Environment = Record<string, string>;

const TASKS = 1_000;
const page = readPage(SQS_PAGE);
const [boto, fifo, celery] = codeBlocks(page, "python");
const [haproxyExample] = codeBlocks(readPage(SQS_PRODUCTION_PAGE), "haproxy");
const folder = temporaryDirectory();
writeFileSync(join(folder.path, "tasks.py"), celery!.code);
afterAll(() => folder[Symbol.dispose]());

let started = 0;

/** Starts a program in the folder of `tasks.py`. Disposal also ends its children. */
function start(command: string[], env: Environment) {
  const log = join(folder.path, `${started++}.log`);
  const file = openSync(log, "a");
  const child = Bun.spawn(command, { cwd: folder.path, env, stdio: ["ignore", file, file], detached: true });
  closeSync(file);
  const output = (): string => readFileSync(log, "utf8");
  return {
    output,
    ended: async () => ({ code: await child.exited, output: output() }),
    prints: (text: string) =>
      eventually(() => output().includes(text), { deadlineMs: 90_000, what: () => `${text} in\n${output()}` }),
    async [Symbol.asyncDispose]() {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, "SIGKILL");
      await child.exited;
    },
  };
}

const python = (code: string, env: Environment) => start([sqsClients.program("python"), "-c", code], env);
// Whenever its prefetch is full, Celery pauses its polling for a second.
const WORKER = "-A tasks worker --concurrency 2 --prefetch-multiplier 50".split(" ");
const worker = (env: Environment) => start([sqsClients.program("celery"), ...WORKER], env);

describe.if(has("python clients", "haproxy"))("a cluster of three nodes", () => {
  let nodes: ProcessCluster;
  let ports: number[];
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 3 });
    ports = nodes.nodes.map(({ clientPort }) => clientPort);
    await nodes.featureLevelRaised();
  });
  afterAll(() => nodes[Symbol.asyncDispose]());

  test("serves the guide's commands of the aws CLI", async () => {
    const environment = {
      ...awsEnvironment(nodes.url("node1")),
      PATH: `${sqsClients.program("")}:${process.env["PATH"]}`,
    };
    await using terminal = new Terminal(ports, folder.path, environment);
    await terminal.paste(codeBlocks(page, "sh")[0]!);
  });

  test("orders and deduplicates in a FIFO queue, as the guide shows", async () => {
    await using run = python(fifo!.code, awsEnvironment(nodes.url("node2")));
    expect(await run.ended()).toEqual({ code: 0, output: `${fifo!.shown.join()}\n` });
  });

  test("moves a dead letter back, as the guide shows", async () => {
    const guide = readPage(SQS_PRODUCTION_PAGE);
    const example = codeBlocks(guide, "python")[0]!;
    await using run = python(example.code, awsEnvironment(nodes.url("node2")));
    expect(await run.ended()).toEqual({ code: 0, output: `${example.shown.join()}\n` });
    // A redrive is refused until the example's task has ended.
    const redrive = () => cli(["queue", "redrive", "invoices", "--url", nodes.url("node1")]);
    await eventually(async () => (await redrive()).code === 0, { what: "the end of the task" });
    await using terminal = new Terminal(ports, folder.path);
    await terminal.paste(codeBlocks(guide, "sh")[0]!);
  });

  test(`runs ${TASKS} tasks of Celery through HAProxy while the leader is killed, and loses none`, async () => {
    const address = `127.0.0.1:${freePorts(1)[0]}`;
    const balancing = haproxyExample!.code.replace("127.0.0.1:8000", address);
    writeFileSync(join(folder.path, "haproxy.cfg"), `${withPorts(balancing, ports)}\n`);
    const env = awsEnvironment(`http://${address}`);
    await using haproxy = start([Bun.which("haproxy")!, "-db", "-f", "haproxy.cfg"], env);
    // A delivery whose reply dies with the node returns after this timeout. Celery's default is half an hour.
    const creation = { QueueName: "celery", Attributes: { VisibilityTimeout: "5" } };
    const request = { method: "POST", headers: { "x-amz-target": "AmazonSQS.CreateQueue" } };
    const create = () => fetch(`http://${address}`, { ...request, body: JSON.stringify(creation) });
    await eventually(async () => (await create().catch(() => undefined))?.ok, { what: haproxy.output });

    await using consumer = worker(env);
    await consumer.prints("celery@");
    const greeted = () => new Set(consumer.output().match(/Hello, \d+!/g)).size;
    const waitFor = (count: number) =>
      eventually(() => greeted() >= count, {
        deadlineMs: 200_000,
        intervalMs: 50,
        what: () => `${count} tasks, not ${greeted()}:\n${consumer.output().slice(-3_000)}`,
      });
    await using producer = python(`from tasks import greet\nfor n in range(${TASKS}): greet.delay(n)`, env);
    await waitFor(TASKS / 20);
    const { groups } = success(await nodes.client("node1").cluster());
    await nodes.kill(groups[1 + shardOf("celery", groups.length - 1)]!.leader!);
    expect(greeted()).toBeLessThan(TASKS);
    expect(await producer.ended()).toMatchObject({ code: 0 });
    await waitFor(TASKS);
  }, 300_000);
});

describe.if(has("python clients"))("a node with TLS and tokens", () => {
  let nodes: ProcessCluster;
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 1, secure: true });
    await nodes.ready("node1");
  });
  afterAll(() => nodes[Symbol.asyncDispose]());

  const own = () => ({ MUFAKAT_URL: nodes.url("node1"), MUFAKAT_CA: nodes.caFile, MUFAKAT_TOKEN: nodes.adminToken! });

  async function environmentOf(...flags: string[]): Promise<Environment> {
    const { stdout } = await cli(["token", "env", "--json", ...flags], { environment: own() });
    const printed = Object.entries(JSON.parse(stdout) as Environment).filter(([, value]) => value !== null);
    return { ...awsEnvironment(nodes.url("node1")), ...Object.fromEntries(printed), AWS_CA_BUNDLE: nodes.caFile };
  }

  test("serves the guide's boto3 with a session token, and gives it typed exceptions", async () => {
    const failing = `
try: queue.meta.client.get_queue_url(QueueName="absent")
except queue.meta.client.exceptions.QueueDoesNotExist as error: print(error.response["Error"]["Code"])`;
    await using run = python(boto!.code + failing, await environmentOf("--session"));
    const output = `${boto!.shown.join()}\nAWS.SimpleQueueService.NonExistentQueue\n`;
    expect(await run.ended()).toEqual({ code: 0, output });
  });

  test("serves the aws CLI and the guide's Celery with a key pair", async () => {
    const env = await environmentOf();
    await using consumer = worker(env);
    await using producer = python('from tasks import greet\ngreet.delay("Ani")', env);
    expect(await producer.ended()).toMatchObject({ code: 0 });
    await consumer.prints("Hello, Ani!");
    await using listing = start(
      [sqsClients.program("aws"), "sqs", "list-queues", "--endpoint-url", nodes.url("node1")],
      env,
    );
    expect((await listing.ended()).output).toContain(`${nodes.url("node1")}/000000000000/celery`);
  });
});
