import type { ComponentChildren } from "preact";
import { brokerUrl } from "../api/client";
import { namedTenant, token } from "../api/token";
import { CopyButton } from "./CopyButton";

/**
 * Says why a list is empty, and may show a command that would fill it. People paste it without a thought, so it must
 * use example names only: a real one would reach real consumers, and a misspelled one would be created.
 */
export function Empty({ command, children }: { command?: string; children: ComponentChildren }) {
  return (
    <div class="empty stack">
      <p>{children}</p>
      {command && <Command text={command} />}
    </div>
  );
}

export function Command({ text }: { text: string }) {
  return (
    <div class="command">
      <code>{text}</code>
      <CopyButton text={() => text} />
    </div>
  );
}

/** Builds a curl command for this broker. Names in the path must be URL-encoded; the shell sees only quoted text. */
export function curl(path: string, body?: unknown, method?: string): string {
  const quote = (text: string) => `'${text.replaceAll("'", `'\\''`)}'`;
  const tenant = namedTenant.get();
  return [
    "curl",
    method && `-X ${method}`,
    token.get() !== null && '-H "Authorization: Bearer $TOKEN"',
    tenant !== null && `-H ${quote(`x-queen-tenant: ${tenant}`)}`,
    quote(brokerUrl + path),
    body !== undefined && `-d ${quote(JSON.stringify(body))}`,
  ]
    .filter(Boolean)
    .join(" ");
}
