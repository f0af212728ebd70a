/** The buttons that create, edit and delete a store's key. */
import type { VNode } from "preact";
import { limits } from "../../core/kernel/limits.ts";
import { MufakatError } from "../../library/client/errors.ts";
import { deleteKey, type Expiry, saveKey, type StoreEntry } from "../data/stores.ts";
import { duration, visible } from "../format.ts";
import { Action } from "./actions.tsx";
import { compactTypedJson, DataField } from "./data-field.tsx";

const SHOWN_KEY_LENGTH = 100;

/** @param start the text with which the key's input begins */
export function CreateKey({ store, start }: { store: string; start: string }): VNode {
  const fields = (
    <div class="fields">
      <label class="wide">
        Key
        <input
          name="key"
          defaultValue={start}
          required
          autocapitalize="off"
          autocomplete="off"
          spellcheck={false}
          autofocus
        />
      </label>
      <DataField label="Value" />
      <TtlField placeholder="never expires" />
    </div>
  );
  return (
    <Action
      label="Create key"
      subject={store}
      needs="writer"
      consequence="Applications and their listeners see the key at once. An existing key is not replaced."
      fields={fields}
      run={async (caller, { form }) => {
        const key = form.get("key") as string;
        await saveKey(caller, { store, key, version: "none" }, typedValue(form), typedExpiry(form));
        return `Created key ${visible(key, SHOWN_KEY_LENGTH)}.`;
      }}
    />
  );
}

export function KeyActions({ store, entry }: { store: string; entry: StoreEntry }): VNode {
  const { key, version, value, expires_in_ms: expiresInMs } = entry;
  const seen = { store, key, version };
  const shared = { subject: `The key ${key} of ${store}`, needs: "writer" } as const;
  const expires = expiresInMs !== undefined;
  const fields = (
    <div class="fields">
      <DataField label="Value" json={value.text} />
      <TtlField placeholder={expires ? `unchanged: ${duration(expiresInMs)} left` : "never expires"} />
      {expires && (
        <label class="identity wide">
          <input type="checkbox" name="never" /> Remove the TTL
        </label>
      )}
    </div>
  );
  return (
    <>
      <Action
        {...shared}
        label="Edit"
        confirmLabel="Save"
        consequence="This replaces the value, unless the key has changed since the page showed it."
        fields={fields}
        run={async (caller, { form }) => {
          await saveKey(caller, seen, typedValue(form), typedExpiry(form));
          return `Saved key ${visible(key, SHOWN_KEY_LENGTH)}.`;
        }}
      />
      <Action
        {...shared}
        label="Delete"
        isDestructive
        consequence="This permanently deletes the key, unless it has changed since the page showed it."
        run={async (caller) => {
          await deleteKey(caller, seen);
          return `Deleted key ${visible(key, SHOWN_KEY_LENGTH)}.`;
        }}
      />
    </>
  );
}

function TtlField({ placeholder }: { placeholder: string }): VNode {
  return (
    <label class="wide">
      TTL, in seconds from now
      <input
        type="number"
        name="ttl"
        min={0.001}
        max={limits.maxStoreTtlMs / 1000}
        step="any"
        placeholder={placeholder}
      />
    </label>
  );
}

function typedValue(form: FormData): StoreEntry["value"] {
  return compactTypedJson(form.get("data") as string, "value");
}

/** @throws {MufakatError} */
export function typedExpiry(form: FormData): Expiry {
  const ttl = form.get("ttl") as string;
  if (!form.has("never")) return ttl === "" ? "keep" : Number(ttl);
  if (ttl === "") return "never";
  throw new MufakatError("bad_request", "Either give a new TTL or tick “Remove the TTL”, not both.");
}
