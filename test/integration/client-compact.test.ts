/** The build for browsers and the edge rewrites the client's classes, so the conformance suite also runs on its result. */
import { afterAll, describe } from "bun:test";
import { join } from "node:path";
import { compact } from "../../deploy/build/npm/compact.ts";
import type * as Client from "../../src/client/index.ts";
import { processName } from "../../src/client/process-name.ts";
import { MemoryClock } from "../../src/testing/memory-clock.ts";
import { startMemoryNode } from "../../src/testing/memory-node.ts";
import { socketsTo } from "../../src/testing/memory-socket.ts";
import { clientSuites } from "../conformance/client/subject.ts";
import { projectRoot } from "../support/source-files.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";

const folder = temporaryDirectory();
await Bun.build({ entrypoints: [join(projectRoot, "src/client/index.ts")], outdir: folder.path, plugins: [compact] });
const { connect } = (await import(join(folder.path, "index.js"))) as typeof Client;
const clock = new MemoryClock();
const node = startMemoryNode(clock);
const network = { transport: "connection", WebSocket: socketsTo(node, clock), token: "", discover: false } as const;
afterAll(async () => {
  await node.stop();
  clock.stop();
  folder[Symbol.dispose]();
});

for (const [area, describeArea] of await clientSuites()) {
  describe(`${area} in the compact build`, () => {
    describeArea({
      // This build does not look for a host and a pid, which the suite expects in the default name.
      connect: (options) => connect("memory.invalid:8001", { name: processName(), ...options, ...network }),
      genesis: () => node.genesis,
    });
  });
}
