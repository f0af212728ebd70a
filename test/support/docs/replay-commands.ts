/** A block of shell commands from a document, with its expected output. */
export interface CommandBlock {
  /** The line number in the document, for failure messages. */
  readonly line: number;
  readonly script: string;
  /** The expected output from the block's comments, in order. `…` matches any text. */
  readonly shown: readonly string[];
}

/** Returns the blocks that send requests to a node, in order. @param asks matches a line that sends one */
export function readCommands(markdown: string, asks = /curl /): CommandBlock[] {
  const lines = markdown.split("\n");
  const blocks: CommandBlock[] = [];
  for (let i = 0; i < lines.length; i++) {
    if (lines[i] !== "```sh") continue;
    const end = lines.indexOf("```", i);
    const block = lines.slice(i + 1, end);
    const shown = block.filter((line) => line.startsWith("# ")).map((line) => line.slice(2));
    if (block.some((line) => asks.test(line))) blocks.push({ line: i + 1, script: block.join("\n"), shown });
    i = end;
  }
  return blocks;
}

const MARK = "-- block";

/**
 * Runs the blocks in order in one shell.
 *
 * @param ports the ports of the nodes that the document calls `localhost:8001`, `8002`, …
 * @returns the standard output of each block
 */
export async function paste(blocks: readonly CommandBlock[], ports: readonly number[], cwd = "."): Promise<string[]> {
  const script = blocks.map((block) => `echo '${MARK}'\n${block.script}\n`).join("");
  const here = script.replaceAll(/localhost:800(\d)/g, (_all, node: string) => `127.0.0.1:${ports[Number(node) - 1]}`);
  const shell = Bun.spawn(["bash", "-u", "-c", here], { cwd, stdin: "ignore", stdout: "pipe", stderr: "ignore" });
  const output = await new Response(shell.stdout).text();
  await shell.exited;
  return output.split(`${MARK}\n`).slice(1);
}

/** Looks for the `shown` texts in the output, in order. @returns the first missing text, or undefined */
export function missing(output: string, shown: readonly string[]): string | undefined {
  let rest = output;
  for (const text of shown) {
    const match = new RegExp(
      text
        .split("…")
        .map((part) => RegExp.escape(part))
        .join("[^]*?"),
    ).exec(rest);
    if (match === null) return text;
    rest = rest.slice(match.index + match[0].length);
  }
  return undefined;
}
