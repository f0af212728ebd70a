import { ptr } from "bun:ffi";
import { statfsSync } from "node:fs";
import { libc } from "../libc.ts";
import { platform } from "../platform.ts";

/** The statfs types of copy-on-write file systems: btrfs, ZFS, bcachefs. */
const COPYING = new Set([0x9123683e, 0x2fc12fc1, 0xca451a4e]);

/** From linux/fs.h; the request numbers are those of x86-64 and arm64. */
const FS_IOC_GETFLAGS = 0x8008_6601;
const FS_IOC_SETFLAGS = 0x4008_6602;
const FS_NOCOW_FL = 0x0080_0000;

/** Whether overwriting a file in this directory may need new disk space. */
export function copiesOnWrite(directory: string): boolean {
  if (!platform.hasFileSystemTypes) return false;
  const { type } = statfsSync(directory);
  return COPYING.has(type >>> 0);
}

/**
 * Disables copy-on-write for the file, if the file system supports that (btrfs).
 *
 * @param descriptor an empty file; the flag has no effect once the file has data
 */
export function overwriteInPlace(descriptor: number): void {
  const ioctl = libc()?.ioctl;
  const flags = new Uint32Array(2);
  if (ioctl === undefined || ioctl(descriptor, FS_IOC_GETFLAGS, ptr(flags)) !== 0) return;
  flags[0] = (flags[0] ?? 0) | FS_NOCOW_FL;
  ioctl(descriptor, FS_IOC_SETFLAGS, ptr(flags));
}
