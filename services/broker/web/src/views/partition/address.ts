import { href, type Log } from "../../app/router";

/** How many later messages the timeline shows above the one that a link points to. */
const context = 3;

/** The address of a partition's timeline, opened at one message. */
export function timelineAt({ queue, partition, ordered }: Log, offset: number, payloads?: string): string {
  return href("partition", { queue, partition, ordered, start: offset + context, offset, payloads });
}

/** Reads the parameter `ordered` from the address. */
export function orderedParam(text: string | undefined): false | undefined {
  return text === "false" ? false : undefined;
}

/** Reads an offset from the address. Anything but digits is undefined. */
export function offsetParam(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}
