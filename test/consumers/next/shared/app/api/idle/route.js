// Tells whether the server has ended the work that it does after its responses. The first call starts the watch.
import { subscribe } from "node:diagnostics_channel";

const QUIET_TURNS = 3;
const running = new Set();
let isWatching = false;
let watchedStore;

function track(work) {
  running.add(work);
  void work.catch(() => {}).then(() => running.delete(work));
  return work;
}

function watchServer() {
  isWatching = true;
  // A hosting platform gets Next.js's background work through this symbol.
  globalThis[Symbol.for("@next/request-context")] = { get: () => ({ waitUntil: track }) };
  subscribe("undici:request:create", ({ request }) => running.add(request));
  for (const end of ["trailers", "error"]) subscribe(`undici:request:${end}`, ({ request }) => running.delete(request));
}

function watchStore(store) {
  watchedStore = store;
  const { read, write, invalidate } = store;
  store.read = (...inputs) => track(read(...inputs));
  store.invalidate = (...inputs) => track(invalidate(...inputs));
  store.write = (key, entry) => {
    write(key, entry);
    // A read waits for the write of its key.
    void store.read(key, { tags: [], isDue: () => false });
  };
}

export async function POST() {
  const store = globalThis[Symbol.for("mufakat.nextStore")];
  if (!isWatching) watchServer();
  if (store !== watchedStore) watchStore(store);
  for (let turn = 0; turn < QUIET_TURNS && running.size === 0; turn++) await new Promise((end) => setTimeout(end));
  return Response.json(running.size === 0);
}
