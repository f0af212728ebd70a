/** Installs and packs a download without git, under each supported major version of npm. */
import { expect, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { copyWorkingTree, runIn, writeJson } from "../../support/consumer-projects.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const VERSIONS = ["11.21.3", "12.2.3"];
const MAX_PACK_LINES = 10;
const PACK_CLIENT = 'await require("./deploy/build/npm/packages.ts").packClient(process.cwd())';

test.if(has("linux", "registry")).each(VERSIONS)(
  "npm %s installs the project, and packs packages that work",
  async (version) => {
    using folder = temporaryDirectory();
    const tools = join(folder.path, "tools");
    writeJson(tools, "package.json", {});
    await runIn(tools, "npm", "install", "--prefer-offline", `npm@${version}`);
    const bin = join(tools, "node_modules/.bin");
    for (const name of ["node", "sh", "ls", "readlink", "uname"]) symlinkSync(Bun.which(name)!, join(bin, name));
    const run = (at: string, ...command: string[]): Promise<string> =>
      runIn(at, "env", "-u", "npm_config_loglevel", `PATH=${bin}`, ...command);

    const download = join(folder.path, "my download");
    const application = join(folder.path, "my app");
    copyWorkingTree(download);
    writeJson(application, "package.json", {});
    expect(await run(download, "npm", "ci", "--prefer-offline")).not.toContain("EBADENGINE");
    const printed = await run(download, "npm", "pack", "--pack-destination", application);
    expect(printed.split("\n").length).toBeLessThan(MAX_PACK_LINES);
    const client = (await run(download, process.execPath, "--print", PACK_CLIENT)).split("\n")[0]!;

    await run(application, "npm", "install", "--prefer-offline", `./mufakat-${packageJson.version}.tgz`, client);
    expect(await run(application, "npx", "--no", "mufakat", "version")).toStartWith(`mufakat ${packageJson.version}`);
    expect(await run(application, "node", "--print", 'typeof require("@mufakat/client").connect')).toBe("function\n");
  },
  1_800_000,
);
