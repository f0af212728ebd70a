import { afterEach, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PartialFile } from "../../../../src/node/offline/partial-file.ts";
import { saveBackup } from "../../../../src/node/offline/save-backup.ts";
import { backupFile } from "../../../support/cluster/backup-file.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { PRIVATE_MODE } from "../../../support/storage/file-modes.ts";

const folder = mkdtempSync(join(tmpdir(), "mufakat-save-"));
const file = join(folder, "backup");
const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true });
});

const whole = backupFile([Uint8Array.from({ length: 300_000 }, (_, i) => (i * 7) % 251)]);

/** A node that answers with these bytes, and then ends the connection or leaves it open. */
async function node(body: Uint8Array, { status = 200, ends = true, says = body.length } = {}): Promise<string> {
  const server = createServer((socket) => {
    socket.on("error", () => {});
    socket.once("data", () => {
      socket.write(`HTTP/1.1 ${status} X\r\nContent-Length: ${says}\r\n\r\n`);
      if (ends) socket.end(body);
      else socket.write(body);
    });
  });
  servers.push(server);
  const { promise, resolve } = Promise.withResolvers<void>();
  server.listen(0, "127.0.0.1", resolve);
  await promise;
  const address = server.address();
  return `http://127.0.0.1:${typeof address === "object" && address !== null ? address.port : 0}`;
}

async function save(url: string, replaces = false, silenceMs = 60_000) {
  return saveBackup({ url, file, replaces, silenceMs }, () => {});
}

async function refusal(work: Promise<unknown>): Promise<Error> {
  const error: unknown = await work.then(
    () => new Error("it was not refused"),
    (caught: unknown) => caught,
  );
  return error as Error;
}

describe("saving a backup", () => {
  // Rule M2.
  test("renames the file only after verifying it on disk, and makes it readable only by its owner", async () => {
    const saved = await save(await node(whole));
    expect(saved).toMatchObject({ bytes: whole.length, head: { clusterName: "orders" }, snapshot: { index: 1_000 } });
    expect(readdirSync(folder)).toEqual(["backup"]);
    expect(readFileSync(file).equals(whole)).toBe(true);
    expect(statSync(file).mode & 0o777).toBe(PRIVATE_MODE);
  });

  test("leaves no file after a damaged, truncated or invalid download", async () => {
    const damaged = whole.slice();
    damaged[100_000] = 255 - (damaged[100_000] ?? 0);
    expect(await refusal(save(await node(damaged)))).toMatchObject({ code: "damaged_backup" });
    const cut = await refusal(save(await node(whole.subarray(0, 200_000))));
    expect(cut).toMatchObject({ code: "damaged_backup", message: expect.stringContaining("truncated") });
    const broken = await refusal(save(await node(whole.subarray(0, 200_000), { says: whole.length })));
    expect(["BackupError", "NoBackupError"]).toContain(broken.name);
    expect(await refusal(save(await node(new TextEncoder().encode("<html>Please log in</html>"))))).toMatchObject({
      code: "not_a_backup",
    });
    expect(readdirSync(folder)).toEqual([]);
  });

  test("gives up on an unresponsive or unreachable node", async () => {
    const stuck = await node(whole.subarray(0, 100), { ends: false, says: whole.length });
    const silent = await refusal(save(stuck, false, 300));
    expect([silent.name, silent.message]).toEqual([
      "NoBackupError",
      expect.stringContaining("no data received for 0.3 s"),
    ]);
    expect((await refusal(save(`http://127.0.0.1:${freePorts(1)[0]}`))).name).toBe("NoBackupError");
    expect(readdirSync(folder)).toEqual([]);
  });

  test("passes on the node's error", async () => {
    const body = new TextEncoder().encode('{"error":{"code":"backup_under_way","message":"Wait."}}');
    const error = await refusal(save(await node(body, { status: 409 })));
    expect(error).toMatchObject({ answer: { status: 409, body: { error: { code: "backup_under_way" } } } });
    expect(readdirSync(folder)).toEqual([]);
  });

  test("overwrites a file only on request, and only with a complete backup", async () => {
    writeFileSync(file, "older");
    expect((await refusal(save(await node(whole)))).message).toContain("exists: choose another name");
    await refusal(save(await node(whole.subarray(0, 99)), true));
    expect(readFileSync(file, "utf8")).toBe("older");
    await save(await node(whole), true);
    expect(readFileSync(file).length).toBe(whole.length);
  });

  test("leaves no copy behind if the download cannot get its name", () => {
    mkdirSync(join(file, "inside"), { recursive: true });
    expect(() => {
      using partial = new PartialFile(file);
      partial.finish(file);
    }).toThrow();
    expect(readdirSync(folder)).toEqual(["backup"]);
  });

  test("reports an unwritable destination", async () => {
    const options = { url: await node(whole), file: join(folder, "no", "such", "folder"), replaces: false };
    expect((await refusal(saveBackup(options, () => {}))).message).toContain("cannot be written (ENOENT)");
  });
});

describe("two backups to the same file", () => {
  test("never put the unfinished download of one in place of the file", async () => {
    writeFileSync(file, "older");
    let isReplaced = false;
    const replace = (stage: string, done: number, total: number) => {
      if (stage !== "checking" || done < total || isReplaced) return;
      // This is what a second command does when its download begins.
      isReplaced = true;
      rmSync(`${file}.partial`);
      writeFileSync(`${file}.partial`, "other");
    };
    const error = await refusal(saveBackup({ url: await node(whole), file, replaces: true }, replace));
    expect(error.message).toContain("Another command is writing");
    expect([file, `${file}.partial`].map((path) => readFileSync(path, "utf8"))).toEqual(["older", "other"]);
  });

  test("leave the one that the node serves alone", async () => {
    const [served, busy] = [await node(whole), await node(Buffer.from("{}"), { status: 409 })];
    const ends = await Promise.allSettled([save(served), save(busy)]);
    expect(ends.map(({ status }) => status)).toEqual(["fulfilled", "rejected"]);
    expect([readdirSync(folder), readFileSync(file).equals(whole)]).toEqual([["backup"], true]);
  });
});
