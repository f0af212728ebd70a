import { test } from "bun:test";
import { has } from "../../support/needs.ts";
import { buildFor, checkFirstRun, targetNamed } from "../../support/platforms/first-run.ts";

test.if(has("qemu", "registry"))(
  "under qemu, three arm64 nodes run the README's program, survive their leader and keep a message across a restart",
  () =>
    checkFirstRun({ program: ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu", buildFor(targetNamed("linux-arm64"))] }),
  900_000,
);
