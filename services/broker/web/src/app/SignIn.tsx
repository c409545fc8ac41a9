import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { namedTenant, signedIn, token } from "../api/token";
import { Command } from "../ui/Empty";
import { Field } from "../ui/Form";
import { Card, Notice, Page } from "../ui/Page";
import { defaultTenant } from "../views/tenants/tenant";

const kept = "It is kept in this tab only, until you close it or sign out.";

export function SignIn({ problem }: { problem?: string }) {
  const [text, setText] = useState("");
  const [malformed, setMalformed] = useState(false);
  const submit = () => {
    const value = text.replace(/^\s*Bearer\s/i, "").replace(/\s/g, "");
    const valid = /^[\w.~+/=-]+$/.test(value);
    setMalformed(!valid);
    if (valid) token.set(value);
  };
  return (
    <Screen error={malformed ? "This is not a token. Paste the whole JSON Web Token." : problem} submit={submit}>
      <Field label="Token" help={kept}>
        <input type="password" required autocomplete="off" value={text} onInput={(event) => setText(event.currentTarget.value)} />
      </Field>
      <button class="primary">Sign in</button>
      <p class="muted">Get a token from your identity provider or, where the broker's secret is set, with:</p>
      <Command text="queen-broker token --role read-only" />
    </Screen>
  );
}

/** Asks for the tenant, for a broker that takes it from a header. A broker that also needs a token has asked for that first. */
export function SignInAsTenant({ problem }: { problem?: string }) {
  const [text, setText] = useState(namedTenant.get() ?? "");
  const [malformed, setMalformed] = useState(false);
  const submit = () => {
    const id = text.trim().toLowerCase();
    const valid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(id);
    setMalformed(!valid);
    if (valid) namedTenant.set(id);
  };
  return (
    <Screen error={malformed ? "This is not a UUID." : problem} submit={submit}>
      <p>This broker needs a tenant in every request. Operators use the default tenant, {defaultTenant}.</p>
      <Field label="Tenant id" help={kept}>
        <input
          required
          autocomplete="off"
          spellcheck={false}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </Field>
      <button class="primary">Sign in</button>
      {signedIn() && (
        <button type="button" onClick={() => token.clear()}>
          Sign out
        </button>
      )}
    </Screen>
  );
}

function Screen({ error, submit, children }: { error?: string; submit: () => void; children: ComponentChildren }) {
  return (
    <main class="centered">
      <Page title="Sign in to Queen">
        <Card>
          <form
            class="stack"
            onSubmit={(event) => {
              event.preventDefault();
              submit();
            }}
          >
            {error && <Notice tone="bad">{error}</Notice>}
            {children}
          </form>
        </Card>
      </Page>
    </main>
  );
}
