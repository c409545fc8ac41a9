import { useState } from "preact/hooks";
import { token } from "../api/token";
import { Command } from "../ui/Empty";
import { Field } from "../ui/Form";
import { Card, Notice, Page } from "../ui/Page";

export function SignIn({ problem }: { problem?: string }) {
  const [text, setText] = useState("");
  const [malformed, setMalformed] = useState(false);
  const submit = (event: Event) => {
    event.preventDefault();
    const value = text.replace(/^\s*Bearer\s/i, "").replace(/\s/g, "");
    const valid = /^[\w.~+/=-]+$/.test(value);
    setMalformed(!valid);
    if (valid) token.set(value);
  };
  const error = malformed ? "This is not a token. Paste the whole JSON Web Token." : problem;
  return (
    <main class="centered">
      <Page title="Sign in to Queen">
        <Card>
          <form class="stack" onSubmit={submit}>
            {error && <Notice tone="bad">{error}</Notice>}
            <Field label="Token" help="It is kept in this tab only, until you close it or sign out.">
              <input
                type="password"
                required
                autocomplete="off"
                value={text}
                onInput={(event) => setText(event.currentTarget.value)}
              />
            </Field>
            <button class="primary">Sign in</button>
            <p class="muted">Get a token from your identity provider or, where the broker's secret is set, with:</p>
            <Command text="queen-broker token --role read-only" />
          </form>
        </Card>
      </Page>
    </main>
  );
}
