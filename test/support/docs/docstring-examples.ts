import { sourceFiles } from "../source-files.ts";

export interface DocstringExample {
  /** Where the example is, as `file:line`. */
  readonly place: string;
  readonly code: string;
}

/** @throws if an `@example` has no TypeScript fence */
export function docstringExamples(): DocstringExample[] {
  return sourceFiles("src/library", "src/testing").flatMap(({ path, text }) =>
    [...text.matchAll(/@example.*?\*\//gs)].flatMap(({ 0: comment, index }) => {
      const place = `${path}:${text.slice(0, index).split("\n").length}`;
      const fences = [...comment.replace(/^ *\* ?/gm, "").matchAll(/```ts\n(.*?)```/gs)];
      if (fences.length === 0) throw new Error(`the example at ${place} has no \`\`\`ts fence`);
      return fences.map(([, code = ""]) => ({ place, code }));
    }),
  );
}

/** A TypeScript program that runs each example against a new cluster, and prints `ok PLACE` or the failure. */
export async function programOf(examples: readonly DocstringExample[]): Promise<string> {
  const exported = [
    "mufakat",
    "mufakat/bullmq",
    "mufakat/hono",
    "mufakat/keyv",
    "mufakat/next",
    "mufakat/socket.io",
    "mufakat/testing",
  ].map(async (entry) => `import { ${Object.keys(await import(entry)).join(", ")} } from "${entry}";`);
  const runs = examples.map(
    ({ place, code }) => `
      try {
        await using cluster = memoryCluster({ fetch: () => new Response() });
        { ${code} }
        report("ok ${place}");
      } catch (error) {
        report("${place}: " + String(error));
      }`,
  );
  // Workers and the node log their failures instead of throwing them.
  const silence = "const report = console.log; console.log = () => {}; console.error = report;";
  const peers =
    'import { Hono } from "hono"; import { Keyv } from "keyv"; import { Queue, setDefaultBackendFactory, Worker } from "bullmq"; import { Server } from "socket.io";';
  // With this variable, `mufakat/next` keeps its entries in memory.
  const building = 'process.env.NEXT_PHASE = "phase-production-build";';
  return [...(await Promise.all(exported)), peers, building, silence, ...runs].join("\n");
}
