/** Which workers hand their cluster to a sandbox. test/integration/jobs/bullmq-register.test.ts runs whole programs. */
import { afterEach, expect, test } from "bun:test";
import { once } from "node:events";
import { join } from "node:path";
import { Queue, setDefaultBackendFactory, Worker } from "bullmq";
import { backend } from "../../../../src/library/bullmq/index.ts";
import { connect } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { projectRoot } from "../../../support/source-files.ts";

afterEach(() => setDefaultBackendFactory(undefined));

test("a sandbox that cannot reach an in-memory cluster fails its job instead of using Redis", async () => {
  await using memory = memoryCluster();
  setDefaultBackendFactory(backend(memory));
  const options = { connection: { host: "127.0.0.1", port: freePorts(1)[0]! } };
  const queue = new Queue("orders", options);
  const worker = new Worker("orders", join(projectRoot, "test/consumers/bullmq/add-mail.cjs"), options);
  const [[, error]] = await Promise.all([once(worker, "failed"), queue.add("", options)]);
  await Promise.all([worker.close(), queue.close()]);
  expect(String(error)).toContain("cannot reach its worker's cluster");
}, 60_000);

test("only the default backend is handed over, with the application's own options and a hidden token", async () => {
  await using cluster = connect(`127.0.0.1:${freePorts(1)[0]}`, { token: "secret" });
  const factory = backend(cluster);
  const workerForkOptions = { cwd: "/", env: { COLOUR: "red" }, execArgv: ["--no-warnings"] };
  const worker = new Worker("orders", null, { connection: {}, workerForkOptions }, factory);
  await worker.close();
  expect(worker.opts.workerForkOptions).toBe(workerForkOptions);

  setDefaultBackendFactory(factory);
  const execArgv = ["--no-warnings", "--require", join(projectRoot, "src/library/bullmq/register.ts")];
  expect(worker.opts.workerForkOptions).toMatchObject({ ...workerForkOptions, execArgv });
  expect(JSON.stringify(worker.opts)).not.toContain("secret");
});
