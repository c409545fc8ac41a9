/**
 * Removes what comes with a value that is copied from a log, from JSON or from a mail: white space, invisible
 * characters, quotes and a comma after them.
 */
export function unquoted(text: string): string {
  const trimmed = text.replace(/^[\s\p{Cf}]+|[\s\p{Cf}]+$/gu, "") || text.trim();
  return /^["'`“„‘«](.+)["'`”“’»][,;]?$/s.exec(trimmed)?.[1]?.trim() || trimmed;
}
