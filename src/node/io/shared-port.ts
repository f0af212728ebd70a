/**
 * Moves a port's new connections from one listener of this process to another, on Linux.
 *
 * `SO_REUSEPORT` alone would not do. The kernel would spread the connections over both listeners, and reset those that
 * the first has not accepted when it closes. So a BPF program of one instruction selects the listener that gets all new
 * connections.
 */
import { ptr } from "bun:ffi";
import { closeSync, existsSync, openSync, readdirSync, readlinkSync, readSync } from "node:fs";
import { libc } from "./libc.ts";
import { platform } from "./platform.ts";

/** From Linux's asm-generic/socket.h and bpf_common.h. */
const SOL_SOCKET = 1;
const SO_REUSEPORT = 15;
const SO_ATTACH_REUSEPORT_CBPF = 51;
const BPF_RETURN_CONSTANT = 6;
/** The state of a listener in /proc/net/tcp. */
const LISTENING = "0A";

/** A listening socket of any process. */
interface Row {
  readonly address: string;
  readonly inode: string;
}

/**
 * Lets `listen` bind the port a second time, and sends all new connections there. The first listener was bound without
 * `SO_REUSEPORT`, as every node's is, so another node can bind the port neither before nor after this.
 *
 * @param listen binds with `SO_REUSEPORT`, and returns a function that undoes that
 * @returns a function to call right after the first listener has closed
 * @throws {Error} with the reason, if the first listener keeps the port
 */
export function handOverPort(port: number, listen: () => () => void): () => void {
  if (!platform.canSharePorts) throw new Error("only Linux can hand a port to a new listener");
  const before = ownSockets();
  const rows = listeners(port);
  const [own, ...more] = rows.filter(({ inode }) => before.has(inode));
  const first = before.get(own?.inode ?? "");
  if (first === undefined || more.length > 0) throw new Error(`/proc does not show which socket has port ${port}`);
  const isShared = (found: readonly Row[]): boolean =>
    found.filter(({ address }) => address === own?.address).length > 1;
  if (isShared(rows)) throw new Error(`another process listens on port ${port} too`);
  setOption(first, SO_REUSEPORT, new Int32Array([1]));
  const undo = listen();
  try {
    steer(first, 1);
    const [second, ...others] = [...ownSockets()].filter(([inode]) => !before.has(inode));
    if (second === undefined || others.length > 0)
      throw new Error(`/proc does not show the new socket of port ${port}`);
    // The kernel moves the last listener to the index of one that closes. So the new listener moves to index 0, unless
    // another program has bound the port after it.
    return () => steer(second[1], isShared(listeners(port)) ? 1 : 0);
  } catch (error) {
    undo();
    throw error;
  }
}

/** @param index counts the port's listeners in the order in which they began to listen */
function steer(descriptor: number, index: number): void {
  // One buffer holds a `sock_fprog` and the `sock_filter` that it points to. The explicit `ArrayBuffer` keeps the
  // garbage collector from moving it, which would invalidate that pointer.
  const program = new BigUint64Array(new ArrayBuffer(24));
  program.set([1n, BigInt(ptr(program, 16)), BigInt(BPF_RETURN_CONSTANT) | (BigInt(index) << 32n)]);
  setOption(descriptor, SO_ATTACH_REUSEPORT_CBPF, program.subarray(0, 2));
}

function setOption(descriptor: number, option: number, value: Int32Array | BigUint64Array): void {
  if (libc()?.setsockopt(descriptor, SOL_SOCKET, option, value, value.byteLength) === 0) return;
  throw new Error(`the system refuses socket option ${option}`);
}

/** The descriptors of this process's sockets, by inode. Bun does not expose a server's descriptor. */
function ownSockets(): Map<string, number> {
  const sockets = new Map<string, number>();
  for (const name of readdirSync("/proc/self/fd")) {
    try {
      const [, inode] = /^socket:\[(\d+)\]$/.exec(readlinkSync(`/proc/self/fd/${name}`)) ?? [];
      if (inode !== undefined) sockets.set(inode, Number(name));
    } catch {
      // The descriptor was closed after the directory was listed.
    }
  }
  return sockets;
}

function listeners(port: number): Row[] {
  return ["/proc/self/net/tcp", "/proc/self/net/tcp6"]
    .filter((table) => existsSync(table))
    .flatMap(listeningRows)
    .filter(({ address }) => Number.parseInt(address.slice(-4), 16) === port);
}

/**
 * Reads the listening sockets from a table in /proc. The kernel lists them first, so reading stops at the first
 * connection. A busy machine has very many of those.
 */
function listeningRows(table: string): Row[] {
  const descriptor = openSync(table, "r");
  try {
    const piece = Buffer.alloc(4096);
    const rows: Row[] = [];
    let rest = "";
    for (let count = readSync(descriptor, piece); count > 0; count = readSync(descriptor, piece)) {
      const lines = (rest + piece.toString("latin1", 0, count)).split("\n");
      rest = lines.pop() ?? "";
      for (const fields of lines.map((line) => line.trim().split(/ +/))) {
        if (fields[3] === LISTENING) rows.push({ address: fields[1] ?? "", inode: fields[9] ?? "" });
        else if (fields[0] !== "sl") return rows;
      }
    }
    return rows;
  } finally {
    closeSync(descriptor);
  }
}
