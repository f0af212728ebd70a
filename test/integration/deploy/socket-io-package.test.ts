/** Uses the built `mufakat/socket.io` as an application does. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildDeclarations } from "../../../deploy/build/npm/declarations.ts";
import { TSC } from "../../../deploy/build/npm/tools.ts";
import { runIn, writeJson } from "../../support/consumer-projects.ts";
import { buildPackage } from "../../support/runtimes/runtimes.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const NAMES = { Server: "socket.io", createAdapter: "mufakat/socket.io", memoryCluster: "mufakat/testing" };
const IMPORTS = Object.entries(NAMES).map(([name, from]) => `import { ${name} } from "${from}";`);
const REQUIRES = Object.entries(NAMES).map(([name, from]) => `const { ${name} } = require("${from}");`);
const PROGRAM = `
const cluster = memoryCluster();
const [one, other] = [1, 2].map(() => new Server().adapter(createAdapter(cluster.connect())));
other.on("ask", (answer) => answer("hello"));
one.serverSideEmitWithAck("ask").then(async (answers) => {
  console.log(answers.join());
  for (const io of [one, other]) await io.of("/").adapter.close();
  await cluster.close();
});`;

const folder = temporaryDirectory();
beforeAll(() => buildPackage(folder.path), 240_000);
afterAll(() => folder[Symbol.dispose]());

test.each([
  ["program.mjs", IMPORTS],
  ["program.cjs", REQUIRES],
])("%s connects two servers under Node, and then exits", async (name, head) => {
  writeFileSync(join(folder.path, name), head.join("\n") + PROGRAM);
  expect(await runIn(folder.path, "node", name)).toBe("hello\n");
});

test("the declarations fit those of Socket.IO, in both module formats", async () => {
  buildDeclarations(folder.path);
  const files = ["types.mts", "types.cts"];
  const program = `${IMPORTS.join("\n")}
    new Server({ adapter: createAdapter(memoryCluster()) }).adapter(createAdapter(memoryCluster(), { topic: "chat" }));
    // @ts-expect-error The declarations know that a topic's name is a string.
    createAdapter(memoryCluster(), { topic: 7 });`;
  for (const name of files) writeFileSync(join(folder.path, name), program);
  const compilerOptions = { strict: true, noEmit: true, skipLibCheck: true, module: "node16", types: [] };
  writeJson(folder.path, "types.json", { compilerOptions, files });
  expect(await runIn(folder.path, ...TSC, "-p", "types.json")).toBe("");
}, 240_000);
