import { dlopen, FFIType, type Library } from "bun:ffi";

const { i32, ptr, u32, u64 } = FFIType;
const FUNCTIONS = {
  ioctl: { args: [i32, u64, ptr], returns: i32 },
  setsockopt: { args: [i32, i32, i32, ptr, u32], returns: i32 },
} as const;

let library: Library<typeof FUNCTIONS> | undefined;

/** The system calls that neither Bun nor Node offers. Undefined if Linux's C library is not found. */
export function libc(): Library<typeof FUNCTIONS>["symbols"] | undefined {
  const musl = `libc.musl-${process.arch === "arm64" ? "aarch64" : "x86_64"}.so.1`;
  for (const name of ["libc.so.6", musl]) {
    try {
      return (library ??= dlopen(name, FUNCTIONS)).symbols;
    } catch {
      // Try the next name.
    }
  }
  return undefined;
}
