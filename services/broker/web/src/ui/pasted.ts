/** Removes what comes with a value that is copied from a log, from JSON or from a mail: white space, quotes and a comma after them. */
export function unquoted(text: string): string {
  return /^["'`“„‘«](.+)["'`”“’»][,;]?$/s.exec(text.trim())?.[1]?.trim() || text.trim();
}

/** Like unquoted, but leaves plain double quotes. They can be part of an id, such as an ETag, and the broker tries both. */
export function pastedId(text: string): string {
  const id = unquoted(text);
  return text.trim() === `"${id}"` ? text.trim() : id;
}
