import { describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { billOfMaterials } from "../../../deploy/build/bill-of-materials.ts";
import { allEntries, entryFields } from "../../../deploy/build/npm/entries.ts";
import packageJson from "../../../package.json" with { type: "json" };
import { ownTarget, targets } from "../../../deploy/build/targets.ts";
import { IMPORTED_LIBRARIES, libraries } from "../../../src/cli/commands/licenses/libraries.ts";
import { notices } from "../../../src/cli/commands/licenses/notices.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

interface Locked {
  readonly version: string;
  readonly integrity?: string;
  readonly os?: readonly string[];
  readonly cpu?: readonly string[];
  readonly libc?: readonly string[];
}

const lock = JSON.parse(readFileSync(join(projectRoot, "package-lock.json"), "utf8")) as {
  readonly packages: Readonly<Record<string, Locked>>;
};

describe("the runtime of every target", () => {
  test.each(targets.map((target) => [target.name, target] as const))("for %s is pinned by checksum", (_, target) => {
    const { os, cpu, libc, runtime } = target;
    expect(lock.packages[`node_modules/${runtime}`]).toMatchObject({
      version: packageJson.devDependencies.bun,
      integrity: expect.stringMatching(/^sha512-/),
      os: [os],
      cpu: [cpu],
      ...(libc === undefined ? {} : { libc: [libc] }),
    });
  });

  test("is found for this machine, if supported", () => {
    const own = ownTarget();
    expect([own?.os ?? process.platform, own?.cpu ?? process.arch]).toEqual([process.platform, process.arch]);
  });
});

describe("the package for npm", () => {
  const { bin, files, optionalDependencies, devDependencies } = packageJson;

  test("depends on the tested Bun version for each of its builds for Linux, macOS and Windows", () => {
    const runtimes = Object.keys(lock.packages)
      .flatMap((path) => /@oven\/bun-(?:linux|darwin|windows)-\w+(?:-musl)?$/.exec(path) ?? [])
      .map((runtime) => [runtime, devDependencies.bun]);
    expect(optionalDependencies).toEqual(Object.fromEntries(runtimes));
  });

  test("exports the entries that the build makes", () => {
    const fields = entryFields(allEntries);
    const own = Object.entries(packageJson).filter(([name]) => name in fields);
    // The order of the conditions matters.
    expect(JSON.stringify(Object.fromEntries(own), null, 2)).toBe(JSON.stringify(fields, null, 2));
  });

  test("brings no install script, and turns off the one that reports installations", async () => {
    const { packages } = (await Bun.file(join(projectRoot, "package-lock.json")).json()) as {
      packages: Record<string, { dev?: boolean; hasInstallScript?: boolean }>;
    };
    expect(Object.entries(packages).filter(([, { dev, hasInstallScript }]) => !dev && hasInstallScript)).toEqual([]);
    expect(packageJson.scarfSettings.enabled).toBe(false);
  });

  test("has a launcher that runs here, and ignores the application's bunfig.toml", () => {
    using application = temporaryDirectory();
    writeFileSync(join(application.path, "bunfig.toml"), 'preload = ["./none.ts"]\n');
    const [interpreter, script] = process.platform === "win32" ? ["node", bin["mufakat-windows"]] : ["sh", bin.mufakat];
    expect(files).toContain(script);
    const command = [Bun.which(interpreter)!, join(projectRoot, script), "version", "--json"];
    const { exitCode, stdout } = Bun.spawnSync(command, { cwd: application.path, env: {} });
    expect([exitCode, JSON.parse(stdout.toString())]).toEqual([0, expect.objectContaining({ bun: Bun.version })]);
  });
});

describe("mufakat licenses", () => {
  test("names every library that is in the executable, and the runtime", async () => {
    const { code, stdout } = await cli(["licenses"]);
    expect(code).toBe(0);
    expect(stdout).toBe(notices());
    expect(stdout).toContain("JavaScriptCore");
    for (const name of [...IMPORTED_LIBRARIES, "asn1js", "denque"]) expect(stdout).toContain(`\n${name} `);
    for (const name of ["typescript", "testcontainers", "@scarf/scarf"]) expect(stdout).not.toContain(`\n${name} `);
  });
});

test("the list of the executable's libraries has each one that the server's sources import", async () => {
  const known = new Set(Object.keys({ ...packageJson.dependencies, ...packageJson.devDependencies }));
  const imported = new Set<string>();
  for (const path of new Bun.Glob("{src,routes}/**/*.{ts,tsx}").scanSync(projectRoot)) {
    const text = /^src.library\b/.test(path) ? "" : await Bun.file(join(projectRoot, path)).text();
    for (const [name] of text.matchAll(/(?<=from "|import\(?\s?")(@[\w-]+\/)?[\w-]+(?=["/])/g)) imported.add(name);
  }
  imported.delete("bun");
  expect([...imported.intersection(known)].toSorted()).toEqual([...IMPORTED_LIBRARIES]);
});

test("the bill of materials lists the runtime and the executable's libraries", () => {
  const { components } = JSON.parse(billOfMaterials()) as { components: { name: string }[] };
  const names = ["bun", ...libraries().map(({ name }) => name)];
  expect(components.map(({ name }) => name).toSorted()).toEqual(names.toSorted());
});
