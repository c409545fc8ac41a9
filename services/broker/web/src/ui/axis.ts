// The steps and labels of a chart's axes.

import { count, duration, localTime } from "./format";

export type Format = (value: number | null) => string;

const [minute, hour, day] = [60, 3600, 86400];

/** 1, 2, 5, 10, 20, 50 and so on. */
const wholeSteps = Array.from({ length: 15 }, (_, power) => [1, 2, 5].map((n) => n * 10 ** power)).flat();

/** The steps between times of day, in seconds. */
export const clockSteps = [
  ...[1, 2, 5, 10, 15, 30].map((n) => n * minute),
  ...[1, 2, 3, 6, 12].map((n) => n * hour),
  ...wholeSteps.map((n) => n * day),
];

const durationSteps = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, ...clockSteps];

/** The steps that a format shows without rounding. uPlot's own decimal steps suit all other formats. */
export function stepsFor(format: Format): { incrs?: number[] } {
  if (format === duration) return { incrs: durationSteps };
  return format === count ? { incrs: wholeSteps } : {};
}

/** Widens a range of times that is too short to have a step, such as that of a single point. */
export function clockRange(first: number | null, last: number | null): [number | null, number | null] {
  return first === null || last === null ? [null, null] : [Math.min(first, last - 5 * minute), last];
}

/** A time such as "03-01 09:00". */
export function dayAndTime(seconds: number): string {
  return localTime(new Date(seconds * 1000)).slice(5, 16);
}

/** Leaves out the day where the steps are short, and the time where they are whole days. */
export function clockLabel(seconds: number, step: number): string {
  const text = dayAndTime(seconds);
  if (step >= day) return text.slice(0, 5);
  return step >= 6 * hour ? text : text.slice(6);
}
