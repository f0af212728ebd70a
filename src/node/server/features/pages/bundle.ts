import { join } from "node:path";

/**
 * Bundles src/ui for browsers. It spawns a process, because this also runs as a Bun macro, where `Bun.build` is not
 * available.
 */
export async function bundlePage(): Promise<{ script: string; style: string }> {
  const [script, style] = await Promise.all([bundle("main.tsx"), bundle("style.css")]);
  return { script, style };
}

async function bundle(entry: string): Promise<string> {
  const command = [process.execPath, "build", "--production", "--target=browser", `src/ui/${entry}`];
  const cwd = join(import.meta.dir, "../../../../..");
  // A node started by `mufakat up` has no console, so without `windowsHide` Windows would open a window for the child.
  const child = Bun.spawn(command, { cwd, windowsHide: true, stdout: "pipe", stderr: "pipe" });
  const [text, errors, code] = await Promise.all([
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
    child.exited,
  ]);
  if (code !== 0) throw new Error(`The dashboard cannot be bundled: ${errors}`);
  return text;
}
