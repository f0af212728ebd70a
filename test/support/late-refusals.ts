/**
 * How long a refused write is retried. After a pause, a node refuses writes for at least 100 ms while it reads its
 * sockets.
 */
const DEADLINE_MS = 5_000;
const INTERVAL_MS = 50;

/**
 * Sends a write again if the node refuses it as late, as the real client does (rule Q5). Otherwise any test could fail
 * when a busy machine stalls a node.
 */
export async function unlessLate<Reply>(
  send: () => Promise<Reply>,
  errorOf: (reply: Reply) => unknown,
): Promise<Reply> {
  let untilMs: number | undefined;
  for (;;) {
    const reply = await send();
    const { message = "" } = (errorOf(reply) || {}) as { message?: string };
    if (!/could (undo|have undone) a later one/.test(message)) return reply;
    untilMs ??= performance.now() + DEADLINE_MS;
    if (performance.now() >= untilMs) return reply;
    await Bun.sleep(INTERVAL_MS);
  }
}

/** Like `fetch`, but repeats a write that was refused as late. */
export async function fetchUnlessLate(url: string, init?: RequestInit): Promise<Response> {
  const send = async () => {
    const response = await fetch(url, init);
    return { response, message: response.status === 503 ? await response.clone().text() : "" };
  };
  return (await unlessLate(send, (reply) => reply)).response;
}
