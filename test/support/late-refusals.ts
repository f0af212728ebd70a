const ATTEMPTS = 5;

/**
 * Sends a write again if the node refuses it as late, as the real client does (rule Q5). Otherwise any test could fail
 * when a busy machine stalls a node.
 */
export async function unlessLate<Reply>(
  send: () => Promise<Reply>,
  errorOf: (reply: Reply) => unknown,
): Promise<Reply> {
  for (let attempt = 1; ; attempt++) {
    const reply = await send();
    const { message = "" } = (errorOf(reply) || {}) as { message?: string };
    if (attempt === ATTEMPTS || !/could (undo|have undone) a later one/.test(message)) return reply;
  }
}
