// Figures as text. A figure that is unknown is a dash, never 0.

type Figure = number | null | undefined;

const unknown = "–";
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const rough = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

export function count(n: Figure): string {
  return n == null ? unknown : whole.format(n);
}

/** A rate or a ratio, with three significant digits. */
export function decimal(n: Figure): string {
  return n == null ? unknown : (n >= 1000 ? whole : rough).format(n);
}

/** A count with its noun, such as "1 message" or "2 messages". */
export function counted(n: Figure, noun: string): string {
  return `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
}

const namesListed = 10;

/** Names in a sentence, such as "a, b and c". Of a long list it names only the first. */
export function listed(names: string[], total = names.length): string {
  const first = names.slice(0, namesListed);
  return new Intl.ListFormat("en-GB").format(total > first.length ? [...first, `${count(total - first.length)} more`] : first);
}

export function bytes(n: Figure): string {
  if (n == null) return unknown;
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), 4);
  return `${decimal(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** A duration in its two largest units, such as "3 h 20 min". */
export function duration(seconds: Figure): string {
  if (seconds == null) return unknown;
  if (seconds > 0 && seconds < 1) return `${Math.round(seconds * 1000)} ms`;
  if (seconds < 10) return `${Math.round(seconds * 10) / 10} s`;
  const s = Math.round(seconds);
  const pair = (size: number, unit: string, smaller: number, smallerUnit: string) => {
    const rest = Math.floor((s % size) / smaller);
    return `${count(Math.floor(s / size))} ${unit}${rest > 0 ? ` ${rest} ${smallerUnit}` : ""}`;
  };
  if (s >= 86400) return pair(86400, "d", 3600, "h");
  if (s >= 3600) return pair(3600, "h", 60, "min");
  if (s >= 600) return `${Math.floor(s / 60)} min`;
  return s >= 60 ? pair(60, "min", 1, "s") : `${s} s`;
}

/** A time in the browser's zone, such as "2026-03-01 09:00:05". */
export function localTime(at: Date): string {
  return at.toLocaleString("sv-SE");
}

/** The page shows times in the browser's zone, so a time that is typed without a zone means that zone too. */
export function instant(text: string | undefined): string | undefined {
  const [, day, time = "00:00"] = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d(?::\d\d)?))?$/.exec(text ?? "") ?? [];
  const date = new Date(`${day}T${time}`);
  // Date would read 31 February as a day in March. Left as it is, the broker rejects it.
  return day && localTime(date).startsWith(day) ? date.toISOString() : text;
}

/** The names that Queen uses in place of a group. */
const reservedGroups = new Map([
  ["__QUEUE_MODE__", "(no group)"],
  ["__timer__", "(timer)"],
  ["__send__", "(queen.send)"],
]);

export function groupName(group: string): string {
  return reservedGroups.get(group) ?? group;
}

/** Describes the deletion of a queue whose consumers are still running. */
export const stillPolling = (groups: string[]) =>
  `The queue was deleted, but the next pop creates it again. Still polling: ${groups.map(groupName).join(", ")}.`;
