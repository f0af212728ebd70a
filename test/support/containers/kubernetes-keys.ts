import { readFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../cli/run-command.ts";
import { projectRoot } from "../source-files.ts";

/** The flags of `mufakat init` in the header of deploy/kubernetes.yaml, as a shell expands them. */
export async function kubernetesInitFlags(): Promise<string[]> {
  const manifest = readFileSync(join(projectRoot, "deploy/kubernetes.yaml"), "utf8");
  const commands = manifest.slice(manifest.indexOf("#   "), manifest.indexOf("#   kubectl")).replaceAll(/^#/gm, "");
  const { stdout } = await runCommand(["bash", "-c", commands.replace("mufakat init keys", "echo")]);
  return stdout.trim().split(" ");
}
