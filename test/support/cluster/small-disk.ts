import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmSync,
  rmdirSync,
  statfsSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errorCode } from "../../../src/core/kernel/thrown.ts";
import type { ProcessCluster } from "./process-cluster.ts";

const MIB = 1024 * 1024;

/** A fixed-size tmpfs that a test fills and empties. It needs permission to mount. */
export class SmallDisk implements Disposable {
  private readonly ballast: string;

  /**
   * @param path the mount point, which is created if missing
   * @param inodes the maximum number of files and directories; defaults to the kernel's choice
   */
  constructor(
    readonly path: string,
    sizeMib: number,
    inodes?: number,
  ) {
    mkdirSync(path, { recursive: true });
    const failure = mount(path, sizeMib, inodes);
    if (failure !== undefined) throw new Error(`cannot mount a tmpfs at ${path}: ${failure}`);
    // The file is hidden, so a node does not reject the directory for containing foreign files.
    this.ballast = join(path, ".ballast");
  }

  /** This is a getter because the check mounts a file system. */
  static get available(): boolean {
    return canMount();
  }

  /** Fills the disk until `leftMib` remain free, rounded to whole blocks. */
  fill(leftMib = 0): void {
    const { bavail, bsize } = statfsSync(this.path);
    const bytes = bavail * bsize - leftMib * MIB;
    try {
      if (bytes > 0) writeFileSync(this.ballast, Buffer.alloc(bytes, 1));
    } catch (error) {
      // A running node may take some of the space first.
      if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
    }
  }

  /** Resizes the disk so that `freeMib` are free. */
  leave(freeMib: number): void {
    const { blocks, bfree, bsize } = statfsSync(this.path);
    const sizeMib = Math.ceil(((blocks - bfree) * bsize) / MIB) + freeMib;
    spawnSync("mount", ["-o", `remount,size=${sizeMib}m`, this.path]);
  }

  /** Uses up all free inodes. */
  takeInodes(): void {
    for (let { ffree } = statfsSync(this.path); ffree > 0; ffree--) writeFileSync(`${this.ballast}-${ffree}`, "");
  }

  clear(): void {
    for (const name of readdirSync(this.path)) if (name.startsWith(".ballast")) rmSync(join(this.path, name));
  }

  [Symbol.dispose](): void {
    // Unmount lazily, because a process may still be exiting.
    spawnSync("umount", ["-l", this.path]);
  }
}

/** Mounts a small disk at each node's data directory. Create it before the nodes start. */
export class SmallDisks implements Disposable {
  private readonly byNode = new Map<string, SmallDisk>();

  constructor(cluster: ProcessCluster, sizeMib: number) {
    for (const { id, dataDirectory } of cluster.nodes) this.byNode.set(id, new SmallDisk(dataDirectory, sizeMib));
  }

  of(id: string): SmallDisk {
    return this.byNode.get(id)!;
  }

  [Symbol.dispose](): void {
    for (const disk of this.byNode.values()) disk[Symbol.dispose]();
  }
}

/** A small copy-on-write file system (btrfs), backed by an image file next to its mount point. */
export class CopyingDisk implements Disposable {
  /** This is a getter because the check creates a file system. */
  static get available(): boolean {
    return SmallDisk.available && hasBtrfs();
  }

  private readonly ballast: string;

  /** @param path the mount point, which is created if missing */
  constructor(readonly path: string) {
    mkdirSync(path, { recursive: true });
    const failure = mountBtrfs(path);
    if (failure !== undefined) throw new Error(`cannot mount a btrfs at ${path}: ${failure}`);
    this.ballast = join(path, ".ballast");
  }

  /** Uses up all space for data. */
  fill(): void {
    const descriptor = openSync(this.ballast, "a");
    for (const bytes of [MIB, 4096]) {
      const piece = randomBytes(bytes);
      try {
        for (;;) writeSync(descriptor, piece);
      } catch (error) {
        if (errorCode(error) !== "ENOSPC") throw error;
      }
      fsyncSync(descriptor);
    }
    closeSync(descriptor);
  }

  clear(): void {
    rmSync(this.ballast, { force: true });
    // btrfs frees deleted data only after a sync.
    spawnSync("sync", ["-f", this.path]);
  }

  [Symbol.dispose](): void {
    spawnSync("umount", ["-l", this.path]);
    rmSync(imageOf(this.path), { force: true });
  }
}

function imageOf(path: string): string {
  return `${path}.image`;
}

function mountBtrfs(path: string): string | undefined {
  const image = imageOf(path);
  writeFileSync(image, "");
  // This is about the minimum size of a btrfs.
  truncateSync(image, 120 * MIB);
  for (const [command = "", ...inputs] of [
    ["mkfs.btrfs", "--quiet", image],
    ["mount", "-o", "loop", image, path],
  ]) {
    const { status, stderr, error } = spawnSync(command, inputs);
    if (status !== 0) return error?.message ?? String(stderr);
  }
  return undefined;
}

function hasBtrfs(): boolean {
  const path = mkdtempSync(join(tmpdir(), "mufakat-btrfs-"));
  const mounted = mountBtrfs(path) === undefined;
  if (mounted) spawnSync("umount", [path]);
  rmSync(imageOf(path), { force: true });
  rmdirSync(path);
  return mounted;
}

function mount(path: string, sizeMib: number, inodes?: number): string | undefined {
  const options = `size=${sizeMib}m${inodes === undefined ? "" : `,nr_inodes=${inodes}`}`;
  const { status, stderr, error } = spawnSync("mount", ["-t", "tmpfs", "-o", options, "tmpfs", path]);
  return status === 0 ? undefined : (error?.message ?? String(stderr));
}

function canMount(): boolean {
  if (process.getuid?.() !== 0) return false;
  const path = mkdtempSync(join(tmpdir(), "mufakat-mount-"));
  const mounted = mount(path, 1) === undefined;
  if (mounted) spawnSync("umount", [path]);
  if (existsSync(path)) rmdirSync(path);
  return mounted;
}
