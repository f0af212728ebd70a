import { expect, test } from "bun:test";
import { type ApiDocument, tourOf } from "../../support/http/api-tour.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";

test("a client can call every operation from /openapi.json alone, and /docs needs no external assets", async () => {
  await using cluster = await ProcessCluster.start({
    size: 3,
    ledger: true,
    tokens: "require",
    flags: ["--chaos", "--push-to=http://127.0.0.1:3000"],
  });
  const url = cluster.url("node2");
  const document = (await (await fetch(`${url}/openapi.json`)).json()) as ApiDocument;
  expect(Object.keys(await tourOf(url, document, cluster.adminToken)).length).toBeGreaterThanOrEqual(40);

  const page = await fetch(`${url}/docs`);
  expect(page.headers.get("content-security-policy")).toContain("default-src 'self'");
  const html = await page.text();
  const files = [...html.matchAll(/(?:src|href)="([^"]+)"/g)]
    .map(([, file = ""]) => file)
    .filter((file) => !file.startsWith("data:"));
  expect(files).toHaveLength(3);
  for (const file of files) {
    const asset = await fetch(new URL(file, `${url}/docs`));
    expect([file, asset.status]).toEqual([file, 200]);
    expect((await asset.text()).length).toBeGreaterThan(50);
  }
  expect((await fetch(`${url}/docs/package.json`)).status).toBe(404);
}, 120_000);
