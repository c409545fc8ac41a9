// The headers of a message, to read and to edit.

import { Field, parseField } from "./Form";

type HeaderValues = Record<string, string>;

export function HeaderList({ headers }: { headers: HeaderValues }) {
  return (
    <dl class="facts headers">
      {Object.entries(headers).map(([name, value]) => (
        <div key={name}>
          <dt class="muted">{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** The headers below a payload, if there are any. */
export function HeaderBlock({ headers }: { headers?: HeaderValues }) {
  if (!headers) return null;
  return (
    <div role="group" aria-label="Headers">
      <strong class="small">Headers</strong>
      <HeaderList headers={headers} />
    </div>
  );
}

/** The input `headers` of an action. It takes JSON, because a value can hold any character, line breaks included. */
export function HeadersField({ headers }: { headers?: HeaderValues }) {
  return (
    <Field label="Headers (JSON, optional)" help="Names with text values. They are never encrypted.">
      <textarea
        name="headers"
        rows={headers ? 4 : 2}
        spellcheck={false}
        placeholder='{"source": "support"}'
        defaultValue={headers ? JSON.stringify(headers, null, 2) : ""}
      />
    </Field>
  );
}

/** Reads the text of a HeadersField. The broker checks the limits. */
export function readHeaders(text = ""): HeaderValues | undefined {
  if (text.trim() === "") return undefined;
  const parsed = parseField("The headers are", text);
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) {
    throw new Error('The headers must be an object, such as {"source": "support"}.');
  }
  return Object.fromEntries(
    Object.entries(parsed).map(([name, value]: [string, unknown]) => {
      if (typeof value !== "string") throw new Error(`The value of the header "${name}" must be text in double quotes.`);
      return [name, value];
    }),
  );
}
