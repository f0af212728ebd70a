import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../source-files.ts";
import { TSC } from "../../../deploy/build/npm/tools.ts";

export interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
}

/**
 * Type-checks the manifests against the Kubernetes API types. This also finds unknown fields, which the server ignores
 * and the JSON schemas allow.
 */
export function faultsOf(manifests: readonly Manifest[]): string {
  const folder = join(projectRoot, "node_modules/.cache/mufakat-manifests");
  mkdirSync(folder, { recursive: true });
  const file = join(folder, `manifests-${process.pid}.ts`);
  const checks = manifests.map((manifest) => {
    const module = `kubernetes-models/${manifest.apiVersion}`;
    return `${JSON.stringify(manifest)} satisfies import(${JSON.stringify(module)}).I${manifest.kind};`;
  });
  writeFileSync(file, `${checks.map((check, index) => `export const m${index} = ${check}`).join("\n")}\n`);
  try {
    const flags = ["--noEmit", "--strict", "--skipLibCheck", "--module", "preserve", "--ignoreConfig", "--types", ""];
    const { stdout } = Bun.spawnSync([...TSC, ...flags, file], { cwd: folder });
    return stdout.toString();
  } finally {
    rmSync(file);
  }
}
