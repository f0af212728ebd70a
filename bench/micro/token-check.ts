import { bench, do_not_optimize, group, run } from "mitata";
import { bearerToken } from "../../routes/http/guard.ts";
import { readEntry } from "../../src/api/cache/entries.ts";
import { acquireLock } from "../../src/api/locks.ts";
import { systemClock } from "../../src/node/io/clocks.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import { AccessGate } from "../../src/node/server/plumbing/access/gate.ts";
import { ownInput } from "../../src/node/server/plumbing/access/namespaces.ts";
import { bearerHeaders } from "../../src/node/server/plumbing/access/secret.ts";
import { TokenStore } from "../../src/node/server/plumbing/access/token-store.ts";
import type { Requester } from "../../src/node/server/plumbing/handlers/handler.ts";
import { GuardedApp } from "../../test/support/http/guarded-app.ts";

/** Measures the check of an expiring token with four grants, in a full table. */

await using node = new GuardedApp();
const allow = ["locks:accounts.*", "locks:billing.*", "queues:billing.*", "cache:billing.*"];
let token = "";
for (let i = 0; i < limits.maxAccessTokens; i++)
  token = await node.token("writer", { allow, lifeMs: limits.maxTokenLifeMs });
const gate = new AccessGate(new TokenStore({ ...node.options, clock: systemClock }), true, systemClock);
const request = new Request("http://127.0.0.1/", { headers: bearerHeaders(token) });
const input = { lock_name: "billing.4711", owner: "worker-1" };

function authenticate(): Requester {
  return gate.authenticate(acquireLock, bearerToken(request), () => undefined) as Requester;
}

function authorize(requester: Requester): unknown {
  return gate.authorize(acquireLock, requester, input) && requester.rights && ownInput(requester.rights, input);
}

await gate.store.verify();
const connected = authenticate();
const checks: Record<string, () => unknown> = {
  "of an HTTP request": () => authorize(authenticate()),
  "of a cache hit": () => gate.admits(readEntry, bearerToken(request), { key: "billing.4711" }),
  "of a request on a connection": () => authorize(connected),
};

group("the token check", () => {
  for (const [name, check] of Object.entries(checks)) {
    bench(name, async function* () {
      await gate.store.verify();
      yield () => do_not_optimize(check());
    });
  }
});

await run();
