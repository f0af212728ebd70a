import { outlivesDelay } from "../../../api/queues/fields.ts";
import { publishMessage } from "../../../api/queues/messages.ts";
import { showMessage } from "../../../api/queues/single-messages.ts";
import { CliError } from "../../support/cli-error.ts";
import { fieldFlag, fieldParser, numberFlag } from "../../support/definition/flags.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { type DeclaredAttribute, MESSAGE_ATTRIBUTES } from "../../../core/queue/message-attributes.ts";

export const queueParameter = { brief: "Name of the queue", placeholder: "QUEUE" } as const;

const attributeFlags = Object.fromEntries(
  MESSAGE_ATTRIBUTES.map(({ field, brief }) => [field, fieldFlag(publishMessage, field, brief, "KEY")]),
) as Record<DeclaredAttribute["field"], ReturnType<typeof fieldFlag>>;

/** Fields of a message that `publish` and `schedule set` have in common. */
export const messageFlags = {
  delay: numberFlag(publishMessage, "delay", "Seconds to delay delivery, not counting outages", "SECONDS"),
  priority: numberFlag(publishMessage, "priority", "0 to 9; higher is delivered first (default 0)", "N"),
  ...attributeFlags,
  expires: numberFlag(
    publishMessage,
    "expires",
    "Seconds until the message is dead-lettered if not received",
    "SECONDS",
  ),
};

/** Picks the values of {@link messageFlags} from a command's flags. */
export function messageFields(flags: FlagValues<typeof messageFlags>): FlagValues<typeof messageFlags> {
  return Object.fromEntries(Object.entries(flags).filter(([name]) => name in messageFlags));
}

/** A message id, as printed by `publish`, `receive` and `peek`. */
export const messageParameter = {
  parse: fieldParser("the id of a message", () => showMessage.input.shape.id),
  brief: "Id of the message, as `queue peek` lists it",
  placeholder: "ID",
} as const;

/** @throws {CliError} if the message would expire before it is due */
export function checkExpiry({ delay = 0, expires = 0 }: FlagValues<typeof messageFlags>): void {
  const { shape } = publishMessage.input;
  if (outlivesDelay.check({ delay: shape.delay.parse(delay), expires: shape.expires.parse(expires) })) return;
  throw new CliError("usage", "--expires must be longer than --delay: the message would expire before it is due.");
}
