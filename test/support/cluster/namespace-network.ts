import { existsSync, readdirSync, readFileSync } from "node:fs";
import type { ClusterNetwork, ReplicaAddress } from "./cluster-network.ts";

const NAMESPACES = "/run/netns";
const PREFIX = "mufakat";
/** A rarely used part of the private range 10/8. */
const SUBNETS = Array.from({ length: 200 }, (_, i) => `10.77.${i}`);

/** Returns the reason why network namespaces are unavailable, or undefined if they work. */
export function namespacesMissing(): string | undefined {
  if (process.platform !== "linux") return "network namespaces need Linux";
  if (process.getuid?.() !== 0) return "network namespaces need root";
  const tools = ["ip", "iptables"].filter((tool) => Bun.which(tool) === null);
  if (tools.length > 0) return `${tools.join(" and ")} not found`;
  const probe = `${PREFIX}-${self()}-probe`;
  if (run(["ip", "netns", "add", probe]).failed) return "`ip netns add` is refused here";
  const refused = run(["ip", "netns", "exec", probe, "iptables", "-w", "-L", "INPUT"]).failed;
  run(["ip", "netns", "delete", probe]);
  return refused ? "`iptables` is refused in a network namespace" : undefined;
}

/**
 * Gives each node a network namespace and connects them through a bridge in a separate namespace. Clients have their
 * own link to the bridge, so they reach every node during a partition. The receiver drops the packets, so each
 * direction can be cut separately.
 *
 * Every name identifies this process, so {@link sweepNamespaces} can find the leftovers of a dead one.
 */
export class NamespaceNetwork implements ClusterNetwork {
  readonly flags = ["--insecure"];
  private readonly subnet = freeSubnet();
  private readonly switchName = `${PREFIX}-${self()}-switch`;
  /** The clients' end of the link to the bridge. The kernel limits the name to 15 characters. */
  private readonly clientLink = `mfk${process.pid}`;
  private readonly cut = new Set<string>();

  constructor(private readonly nodes: readonly ReplicaAddress[]) {
    try {
      this.create();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  host(id: string): string {
    return `${this.subnet}.${this.number(id)}`;
  }

  peerAddress(id: string, peerPort: number): string {
    return `${this.host(id)}:${peerPort}`;
  }

  programAt(id: string, program: readonly string[]): readonly string[] {
    return ["ip", "netns", "exec", this.namespace(id), ...program];
  }

  block(from: string, to: string): void {
    const pair = `${from}>${to}`;
    if (this.cut.has(pair)) return;
    this.cut.add(pair);
    this.rule(to, "-A", from);
  }

  unblock(from: string, to: string): void {
    if (this.cut.delete(`${from}>${to}`)) this.rule(to, "-D", from);
  }

  /** Disconnects the node from both peers and clients. */
  unplug(id: string): void {
    must(["ip", "-n", this.switchName, "link", "set", `port${this.number(id)}`, "down"]);
  }

  heal(): void {
    for (const pair of this.cut) {
      const [from = "", to = ""] = pair.split(">");
      this.unblock(from, to);
    }
    for (const { id } of this.nodes) {
      must(["ip", "-n", this.switchName, "link", "set", `port${this.number(id)}`, "up"]);
    }
  }

  close(): void {
    for (const { id } of this.nodes) removeNamespace(this.namespace(id));
    // Removing the switch would delete the link too, but only after a delay.
    run(["ip", "link", "delete", this.clientLink]);
    removeNamespace(this.switchName);
  }

  private rule(at: string, change: "-A" | "-D", from: string): void {
    const iptables = ["iptables", "-w", change, "INPUT", "-s", this.host(from), "-j", "DROP"];
    must(["ip", "netns", "exec", this.namespace(at), ...iptables]);
  }

  private namespace(id: string): string {
    return `${PREFIX}-${self()}-${id}`;
  }

  private number(id: string): number {
    return this.nodes.findIndex((node) => node.id === id) + 1;
  }

  private create(): void {
    const { switchName, clientLink } = this;
    must(["ip", "netns", "add", switchName]);
    inside(switchName, ["link add bridge type bridge", "link set bridge up"]);
    must(["ip", "link", "add", clientLink, "type", "veth", "peer", "name", "clients", "netns", switchName]);
    inside(switchName, ["link set clients master bridge up"]);
    must(["ip", "addr", "add", `${this.subnet}.254/24`, "dev", clientLink]);
    must(["ip", "link", "set", clientLink, "up"]);
    for (const { id } of this.nodes) {
      const name = this.namespace(id);
      const port = `port${this.number(id)}`;
      must(["ip", "netns", "add", name]);
      inside(name, [`link add eth0 type veth peer name ${port} netns ${switchName}`]);
      inside(switchName, [`link set ${port} master bridge up`]);
      inside(name, [`addr add ${this.host(id)}/24 dev eth0`, "link set eth0 up", "link set lo up"]);
    }
  }
}

/** Removes the namespaces that dead test processes left, and kills the processes in them. */
export function sweepNamespaces(): string[] {
  const left = existsSync(NAMESPACES) ? readdirSync(NAMESPACES) : [];
  const dead = left.filter((name) => {
    const [, pid, start] = /^mufakat-(\d+)-(\d+)-/.exec(name) ?? [];
    return pid !== undefined && startOf(pid) !== start;
  });
  dead.forEach(removeNamespace);
  return dead;
}

function removeNamespace(name: string): void {
  if (!existsSync(`${NAMESPACES}/${name}`)) return;
  for (const pid of run(["ip", "netns", "pids", name]).output.split("\n")) {
    if (pid !== "") run(["kill", "-9", pid]);
  }
  run(["ip", "netns", "delete", name]);
}

/** Read once, because a simulated process sees another. */
const PID = String(process.pid);

/** Identifies this process, even if its pid is reused later. */
export function self(): string {
  return `${PID}-${startOf(PID) ?? "0"}`;
}

/** Returns a process's start time in ticks since boot, or undefined if it does not exist. */
export function startOf(pid: string): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // The second field is a name in parentheses that may contain any character.
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19];
  } catch {
    return undefined;
  }
}

function freeSubnet(): string {
  const taken = run(["ip", "-o", "-4", "addr", "show"]).output;
  const free = SUBNETS.filter((subnet) => !taken.includes(` ${subnet}.`));
  const subnet = free[process.pid % free.length];
  if (subnet === undefined) throw new Error("no subnet of 10.77/16 is free");
  return subnet;
}

function inside(namespace: string, commands: readonly string[]): void {
  for (const command of commands) must(["ip", "-n", namespace, ...command.split(" ")]);
}

function must(command: readonly string[]): void {
  const { failed, output } = run(command);
  if (failed) throw new Error(`${command.join(" ")}: ${output.trim()}`);
}

function run(command: readonly string[]): { readonly failed: boolean; readonly output: string } {
  const { exitCode, stdout, stderr } = Bun.spawnSync([...command], { stdin: "ignore", stdout: "pipe", stderr: "pipe" });
  return { failed: exitCode !== 0, output: `${stdout.toString()}${stderr.toString()}` };
}
