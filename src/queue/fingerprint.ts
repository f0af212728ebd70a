import { crc32c } from "../kernel/crc32c.ts";
import { Hash } from "../kernel/hash.ts";
import { hashText } from "../kernel/hash-table.ts";
import type { BasicCommand, QueueCommand } from "./commands.ts";
import type { NewMessage } from "./types.ts";

/** Equal for equivalent requests. Leaves out the wall time that the ingress adds. */
export function fingerprint(command: QueueCommand): number {
  const hash = new Hash().text(command.type);
  switch (command.type) {
    case "publish":
      hash.text(command.queue);
      for (const message of command.messages) addMessage(hash, message);
      return hash.finish();
    case "setSchedule": {
      const { id, cron, zone, missed, message } = command.schedule;
      hash.text(command.queue).text(id).text(cron).text(zone).text(missed);
      addMessage(hash, { ...message, dedupeId: undefined });
      return hash.finish();
    }
    case "settle":
      // A nack loses its reason below `CORRECTIONS_LEVEL`, and its retry may arrive after the level has risen.
      return hash.value({ ...command, settlement: { ...command.settlement, reason: undefined } }).finish();
    default:
      return hash.value(command).finish();
  }
}

/**
 * A 31-bit hash of a command's kind, queue and number of items. It tells whether a stored result fits a command and,
 * unlike {@link fingerprint}, reads no message.
 */
export function shapeOf(command: BasicCommand): number {
  const kind = command.type === "settle" ? command.settlement.type : command.type;
  const items =
    command.type === "publish" ? command.messages.length : command.type === "settle" ? command.receipts.length : 0;
  return (Math.imul(hashText(kind), 31) + hashText(command.queue) + items) & 0x7fff_ffff;
}

function addMessage(hash: Hash, message: NewMessage): void {
  const { body, delayMs, priority, dedupeId, groupKey, expiresMs } = message;
  hash.integer(body.length).integer(crc32c(body, 0, body.length) >>> 0);
  hash.integer(delayMs).integer(priority).integer(expiresMs).value(dedupeId).value(groupKey);
}
