import { $ } from "bun";
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { cli } from "../../support/cli/cli-context.ts";
import { baseImage, removeImage } from "../../support/containers/docker.ts";
import { writeDownload } from "../../support/containers/download.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

setDefaultTimeout(300_000);

const available = has("docker", "buildx", "git");
const IMAGE = `mufakat-test/built-${process.pid}`;

/** Unpacks the files of {@link IMAGE} into a folder, and removes the image. */
async function unpack(folder: string): Promise<void> {
  const id = (await $`docker create ${IMAGE} unused`.text()).trim();
  try {
    await $`docker export ${id} | tar -x -C ${folder}`;
  } finally {
    await $`docker rm --volumes ${id}`.quiet();
    removeImage(IMAGE);
  }
}

describe.if(available).each([
  ["BuildKit", "1"],
  ["the legacy builder", "0"],
])("with %s", (_, buildKit) => {
  const env = { ...process.env, DOCKER_BUILDKIT: buildKit };

  test("no key or .env file enters a build", async () => {
    using download = temporaryDirectory();
    writeDownload(download.path);
    const context = async (): Promise<string[]> => {
      using files = temporaryDirectory();
      await Bun.write(join(download.path, "Dockerfile"), "FROM scratch\nCOPY . /context\n");
      await $`docker build --tag ${IMAGE} ${download.path}`.env(env).quiet();
      await unpack(files.path);
      return [...new Bun.Glob("**").scanSync({ cwd: join(files.path, "context"), dot: true })].toSorted();
    };
    const clean = await context();
    expect(clean).toContain("src/main.ts");
    expect(clean.filter((name) => /\.env|\.npmrc/.test(name))).toEqual([]);

    for (const place of [
      ".",
      "keys",
      ".mufakat",
      "dist",
      "deploy",
      "deploy/local",
      "deploy/build",
      "routes",
      "src",
      "src/api",
      "src/node/keys",
    ]) {
      const folder = join(download.path, place);
      for (const name of [".env", ".env.local", ".env.ts", "production.env", ".npmrc", "id_ed25519", "mufakat.toml"])
        await Bun.write(join(folder, name), "planted");
      expect(await cli(["init", folder, "--nodes", "node1=127.0.0.1:9001"])).toMatchObject({ code: 0 });
    }
    expect(await context()).toEqual(clean);
  });

  test("a plain docker build makes the production image from dist/mufakat", async () => {
    await $`docker build -f deploy/Dockerfile --build-arg BASE=${baseImage()} --tag ${IMAGE} .`
      .cwd(projectRoot)
      .env(env)
      .quiet();
    try {
      expect(await $`docker run --rm ${IMAGE} version`.text()).toContain(packageJson.version);
    } finally {
      removeImage(IMAGE);
    }
  });
});

test.if(available && has("qemu", "registry"))(
  "npm run image builds for a platform that this machine cannot run",
  async () => {
    using download = temporaryDirectory();
    using files = temporaryDirectory();
    writeDownload(download.path);
    symlinkSync(join(projectRoot, "node_modules"), join(download.path, "node_modules"));
    const base = `${IMAGE}-base`;
    await $`sh ${projectRoot}/test/support/containers/glibc-base-image.sh ${base} aarch64`;
    try {
      await $`npm run image -- --arch arm64 --base ${base} --name ${IMAGE}`.cwd(download.path).quiet();
      expect(await $`docker image inspect ${IMAGE}`.json()).toMatchObject([
        {
          Os: "linux",
          Architecture: "arm64",
          Config: { Labels: { "org.opencontainers.image.version": packageJson.version } },
        },
      ]);
      await unpack(files.path);
    } finally {
      for (const image of [IMAGE, `${IMAGE}:${packageJson.version}`, base]) removeImage(image);
    }
    const inImage = ["qemu-aarch64", "-L", files.path, join(files.path, "usr/local/bin/mufakat")];
    for (const command of [inImage, [join(download.path, "dist/mufakat")]])
      expect(await $`${command} version`.text()).toContain(packageJson.version);
  },
);

test("npm run image refuses an unknown architecture", async () => {
  const { exitCode, stderr } = await $`${process.execPath} deploy/build/image.ts --arch mips`
    .cwd(projectRoot)
    .nothrow()
    .quiet();
  expect(exitCode).toBe(64);
  expect(stderr.toString()).toContain("arm64");
});
