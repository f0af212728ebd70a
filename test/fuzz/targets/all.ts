import type { Target } from "../target.ts";

const groups = [
  async () => (await import("./peers.ts")).peerTargets,
  async () => (await import("./storage.ts")).storageTargets,
  async () => (await import("./machines.ts")).machineTargets,
  async () => (await import("./ledger.ts")).ledgerTargets,
  async () => (await import("./connection.ts")).connectionTargets,
  async () => (await import("./text.ts")).textTargets,
  async () => (await import("./settings.ts")).settingsTargets,
  async () => (await import("./access.ts")).accessTargets,
  async () => (await import("./audit.ts")).auditTargets,
  async () => (await import("./sqs.ts")).sqsTargets,
];

/** Returns all targets, or the named one. It stops at that one, since loading all takes longer than a short run. */
export async function loadTargets(name?: string): Promise<Target[]> {
  const targets: Target[] = [];
  for (const load of groups) {
    targets.push(...(await load()).filter((target) => name === undefined || target.name === name));
    if (name !== undefined && targets.length > 0) break;
  }
  return targets;
}
