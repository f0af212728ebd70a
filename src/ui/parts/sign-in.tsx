import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Card, Notice } from "./layout.tsx";

const KEY = "mufakat.token";

/** Keeps the token for this tab. If the browser forbids storage, the token lasts until a reload. */
export function useToken(): readonly [string | undefined, (token: string | undefined) => void] {
  const [token, setToken] = useState(() => storage()?.getItem(KEY) ?? undefined);
  const change = (next: string | undefined): void => {
    if (next === undefined) storage()?.removeItem(KEY);
    else storage()?.setItem(KEY, next);
    setToken(next);
  };
  return [token, change];
}

function storage(): Storage | undefined {
  try {
    return sessionStorage;
  } catch {
    return undefined;
  }
}

export function SignIn({ refusal, onToken }: { refusal: string | undefined; onToken: (token: string) => void }): VNode {
  const [text, setText] = useState("");
  return (
    <Card title="Sign in" note="This cluster needs a token" isHalf>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault();
          onToken(text.trim());
        }}
      >
        <label>
          Token
          <input
            type="password"
            autocomplete="off"
            required
            maxLength={512}
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
        </label>
        <button class="solid accent">Sign in</button>
      </form>
      {refusal && <Notice tone="bad">{refusal}</Notice>}
      <p class="muted">
        The token stays in this tab. To create one that changes nothing: mufakat token create --role reader
      </p>
    </Card>
  );
}
