/** The operations that list and change the validators (rule P6). */
import type { z } from "zod";
import { ApiError } from "../../../../api/errors.ts";
import { toJsonText } from "../../../../api/json-text.ts";
import { changeValidators, listValidators, type submitEntry } from "../../../../api/ledger/operations.ts";
import { changeBytes, readChange } from "../../../../core/ledger/validator-sets.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import type { LedgerService } from "./ledger-service.ts";

/** Runs `own` if this node signs, and otherwise passes the submit on to a validator that does. */
export type SubmitOrForward = <Own>(
  input: z.output<typeof submitEntry.input>,
  token: string | undefined,
  own: () => Promise<Own>,
) => Promise<Own | z.input<typeof submitEntry.output>>;

export function validatorOperations(register: Register, served: () => LedgerService, submit: SubmitOrForward): void {
  register(listValidators, async () => {
    const service = served();
    const { realm } = service.host.settings;
    const { number, nodes, keys } = service.host.term.set;
    const validators = nodes.map((node, place) => ({ node, public_key: keys[place]?.toHex() ?? "" }));
    return { cluster_id: realm.clusterId, validator_set: number, validators, ...changesText(service) };
  });

  register(changeValidators, async (input, { requester }) => {
    const { replaces_validator_set: replaces, validators, timestamp, signature } = input;
    const service = served();
    const { operatorKey: publicKey = new Uint8Array(32) } = service;
    const keys = validators.map(({ public_key: key }) => Uint8Array.fromHex(key));
    const operation = changeBytes({ replaces, nodes: validators.map(({ node }) => node), keys });
    const client = { type: "signed", publicKey, signature: Uint8Array.fromHex(signature) } as const;
    const wanted = { operation, client, timestamp };
    // Validate before forwarding: another validator would append a malformed change as an ordinary entry.
    if (readChange(operation) === undefined) {
      throw new ApiError("bad_request", { message: "validators: must name each node and each key once" });
    }
    const forwarded = {
      operation: toJsonText({ replaces_validator_set: replaces, validators }),
      public_key: publicKey.toHex(),
      signature,
      timestamp,
    };
    const { sequence } = await submit(forwarded, requester?.token, () => service.changeValidators(wanted));
    return { status: "changed" as const, validator_set: replaces + 1, sequence };
  });
}

/**
 * The reply's `changes` field, which proves each step from the genesis to the present validator set. It is omitted
 * while the first set is still in place.
 */
export function changesText({ changes, texts }: LedgerService) {
  return changes.length === 0 ? {} : { changes: changes.map((change) => texts.entry(change)) };
}
