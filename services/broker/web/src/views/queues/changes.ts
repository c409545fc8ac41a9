// Converts between stored options, the text of the inputs, and a request.

import type { Schema } from "../../api/client";
import { count, duration } from "../../ui/format";
import { sections, type Option, type Stored } from "./catalog";

/** The text of the inputs that the user has edited. All others follow the stored options. */
export type Draft = Partial<Record<Option["key"], string>>;

/** Returns the saved value of an option, as the text of its input. */
export type Saved = (key: Option["key"]) => string;

export interface Change {
  option: Option;
  from: string;
  to: string;
}

const largestInteger = 2 ** 31 - 1;

/** The value that is in effect. One option depends on a second member, which the editor does not show. */
export function inEffect(stored: Stored, key: Option["key"]): string {
  if (key === "deadLetterQueue") return String(stored.deadLetterQueue || stored.dlqAfterMaxRetries);
  const value = stored[key];
  return typeof value === "object" ? weightsText(value) : String(value);
}

type Weights = Record<string, number>;

/** Sorts the shares, so that equal weights have the same text. */
function weightsText(weights: Weights): string {
  return JSON.stringify(Object.fromEntries(Object.entries(weights).sort(([a], [b]) => (a < b ? -1 : 1))));
}

/** Returns undefined for text that is no object of weights. Empty text means none. */
function parseWeights(text: string): Weights | undefined {
  try {
    const parsed: unknown = JSON.parse(text.trim() || "{}");
    if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) return undefined;
    const valid = (weight: unknown) => typeof weight === "number" && Number.isInteger(weight) && weight >= 1 && weight <= 1000;
    return Object.values(parsed).every(valid) ? (parsed as Weights) : undefined;
  } catch {
    return undefined;
  }
}

/** Returns valid text in the form that `inEffect` has. */
function normalized(option: Option, text: string): string {
  if (problem(option, text)) return text;
  if (option.weights) return weightsText(parseWeights(text) ?? {});
  return typeof option.default === "number" ? String(Number(text)) : text;
}

/** Says what is wrong with the text of an input, if anything. */
export function problem(option: Option, text: string): string | undefined {
  if (option.weights && !parseWeights(text)) return 'Enter shares with whole numbers from 1 to 1,000, as in {"vip": 10}.';
  if (typeof option.default !== "number") return undefined;
  const { min = 0, max = largestInteger, fractions } = option;
  const valid = (fractions ? /^\d+(\.\d+)?$/ : /^\d+$/).test(text.trim()) && Number(text) >= min && Number(text) <= max;
  return valid ? undefined : `Enter a ${fractions ? "" : "whole "}number from ${min} to ${count(max)}.`;
}

export function changes(saved: Saved, draft: Draft): Change[] {
  return sections
    .flatMap(({ options }) => options)
    .flatMap((option) => {
      const text = draft[option.key];
      if (text === undefined) return [];
      const from = saved(option.key);
      const to = normalized(option, text);
      return to === from ? [] : [{ option, from, to }];
    });
}

/** The options of a request in merge mode. */
export function request(list: Change[]): NonNullable<Schema<"QueueOptionsRequest">> {
  const entries = list.flatMap(({ option: { key, default: initial, weights }, to }): [string, unknown][] => {
    if (weights) return [[key, parseWeights(to)]];
    const value = typeof initial === "number" ? Number(to) : typeof initial === "boolean" ? to === "true" : to;
    if (key === "deadLetterQueue")
      return [
        [key, value],
        ["dlqAfterMaxRetries", value],
      ];
    return [[key, value]];
  });
  return Object.fromEntries(entries);
}

/** Stays in seconds where larger units would round the value. */
export function exactDuration(seconds: number): string {
  return seconds % (seconds < 86400 ? 60 : 3600) === 0 ? duration(seconds) : `${count(seconds)} s`;
}

/** A value in words, such as "1 h" or "off". */
export function inWords(option: Option, text: string): string {
  if (typeof option.default === "boolean") return text === "true" ? "on" : "off";
  if (option.weights && text === "{}") return "none";
  if (typeof option.default === "string") return option.choices?.find(([value]) => value === text)?.[1] ?? (text || "none");
  if (text === "") return "not set";
  const value = Number(text);
  if (value === 0 && option.zero) return option.zero;
  if (option.unit === "seconds") return exactDuration(value);
  if (option.unit === "ms") return value % 1000 === 0 ? exactDuration(value / 1000) : `${count(value)} ms`;
  return option.fractions ? text : count(value);
}
