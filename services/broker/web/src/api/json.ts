// Payloads can hold numbers that a float cannot. Such a number is kept as its digits, in the form that
// JSON.stringify writes back unchanged.

const native = JSON as { rawJSON?: (text: string) => object; isRawJSON?: (value: unknown) => boolean };

/** False in older browsers, which round such numbers. */
export const keepsDigits = native.rawJSON !== undefined;

export function parseExact(text: string): unknown {
  return JSON.parse(text, (_key, value: unknown, context?: { source?: string }) => {
    const source = context?.source;
    return typeof value === "number" && source !== undefined && source !== String(value)
      ? (native.rawJSON?.(source) ?? value)
      : value;
  });
}

/** Reports whether a parsed value is an array or an object, as opposed to a number that is kept as digits. */
export function hasMembers(value: unknown): value is object {
  return typeof value === "object" && value !== null && !native.isRawJSON?.(value);
}

/** Valid JSON that is never parsed, because parsing also reorders numeric names and drops repeated ones. */
export class JsonText {
  constructor(readonly text: string) {}
}

/** Strings, and the punctuation between them. */
const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]/g;

/** Parses an object, and returns one of its members as JsonText. */
export function parseKeepingText(text: string, member: string): unknown {
  const parsed: unknown = JSON.parse(text);
  let depth = 0;
  let previous = "";
  let start: number | undefined;
  for (const { 0: token, index } of text.matchAll(tokens)) {
    if (depth === 1 && token === ":" && previous === JSON.stringify(member)) start = index + 1;
    if (depth === 1 && start !== undefined && (token === "," || token === "}")) {
      return Object.assign({}, parsed, { [member]: new JsonText(text.slice(start, index).trim()) });
    }
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    previous = token;
  }
  return parsed;
}

/** Like JSON.stringify, but the members of the outermost object can be JsonText. */
export function stringify(body: unknown): string | undefined {
  if (!hasMembers(body) || Array.isArray(body)) return JSON.stringify(body);
  const members = Object.entries(body)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${JSON.stringify(name)}:${value instanceof JsonText ? value.text : JSON.stringify(value)}`);
  return `{${members.join(",")}}`;
}
