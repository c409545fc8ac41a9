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
