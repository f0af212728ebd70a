import { expect, test } from "bun:test";

// This test fails if the large buffers of `BackgroundCollector.collectAll` no longer make Bun start a full collection.
test.each([
  ["", []],
  [", also if the runtime's own collection gets in the way", ["--race"]],
  [", also if that happens in a small container", ["--race", "--small"]],
])(
  "a heap of 200 MiB stays under 300 MiB while 400 MiB of its old buffers become garbage%s",
  async (_, flags) => {
    const { stdout } = Bun.spawn([
      process.execPath,
      `${import.meta.dir}/../../../support/programs/old-garbage.ts`,
      ...flags,
    ]);
    expect(Number.parseInt(await new Response(stdout).text(), 10)).toBeWithin(200, 300);
  },
  60_000,
);
