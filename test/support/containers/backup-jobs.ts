/** The steps of the shipped backup jobs, as they would run with other directories and addresses. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../source-files.ts";

export interface JobStep {
  readonly args: string[];
  readonly environment: Record<string, string>;
}

export interface JobPlaces {
  /** The working directory of the steps. */
  readonly backups: string;
  /** The directory with `ca.pem` and `backup.token`. */
  readonly keys: string;
  readonly urls: string;
}

interface Container {
  readonly image: string;
  readonly args: string[];
  readonly env?: { name: string; value: string }[];
}

export interface BackupPod {
  readonly metadata: { readonly labels: Record<string, string> };
  readonly spec: { readonly initContainers: Container[]; readonly containers: Container[] };
}

const deploy = (name: string): string => readFileSync(join(projectRoot, "deploy", name), "utf8");

export function backupPod(): BackupPod {
  const objects = Bun.YAML.parse(deploy("kubernetes-backup.yaml")) as {
    kind: string;
    spec: { jobTemplate: { spec: { template: BackupPod } } };
  }[];
  return objects.find(({ kind }) => kind === "CronJob")!.spec.jobTemplate.spec.template;
}

export function systemdSteps({ keys, urls }: JobPlaces): JobStep[] {
  return [...deploy("mufakat-backup.service").matchAll(/^ExecStart=\S+ (.*)$/gm)].map(([, line = ""]) => ({
    args: line.split(" ").map((word) => word.replace(/\$\{CREDENTIALS_DIRECTORY\}/, keys)),
    environment: { MUFAKAT_URL: urls },
  }));
}

export function kubernetesSteps({ backups, keys, urls }: JobPlaces): JobStep[] {
  const moved = (text: string): string => text.replace(/^\/backups/, backups).replace(/^\/etc\/mufakat/, keys);
  const { initContainers, containers } = backupPod().spec;
  return [...initContainers, ...containers].map(({ args, env = [] }) => ({
    args: args.map(moved),
    environment: Object.fromEntries(env.map(({ name, value }) => [name, name === "MUFAKAT_URL" ? urls : moved(value)])),
  }));
}
