// The options of a queue, as the editor explains them. priority is left out, because only pops by label use it.

import type { Schema } from "../../api/client";
import { declared } from "./catalog.gen";

export type Stored = Schema<"LabelledQueueOptions">;

export interface Option {
  /** The name in the API. */
  key: keyof Stored;
  section: (typeof headings)[number]["id"];
  label: string;
  effect: string;
  /** The built-in default. Its type selects the input. */
  default: number | boolean | string;
  unit?: "seconds" | "ms" | "messages" | "retries" | "leases" | "times";
  /** What 0 means. */
  zero?: string;
  min?: number;
  max?: number;
  fractions?: boolean;
  /** The text is an object of weights, as JSON. */
  weights?: boolean;
  choices?: [value: string, text: string][];
  /** The option without which this one has no effect. */
  needs?: keyof typeof prerequisites;
}

const prerequisites = {
  retentionEnabled: { off: "false", warning: "This has no effect until you switch retention on." },
  retryDelay: { off: "0", warning: "This has no effect without a retry delay." },
  fairnessSeparator: { off: "", warning: "This has no effect without a separator for fair shares." },
};

/** Says why the option has no effect, given the values of the others. */
export function inactive(option: Option, value: (key: Option["key"]) => string): string | false {
  if (!option.needs || value(option.key) === String(option.default)) return false;
  const { off, warning } = prerequisites[option.needs];
  return value(option.needs) === off && warning;
}

const headings = [
  { id: "delivery", title: "Delivery", note: "When messages become available, and how long a consumer has for them." },
  {
    id: "failures",
    title: "Failures",
    note: "An ordered message that keeps failing holds up the rest of its partition until it is given up. An unordered one holds up no other.",
  },
  {
    id: "retention",
    title: "Retention",
    note: "Without one of these rules, no message is ever deleted. Ages count from the push.",
  },
  { id: "size", title: "Size and encryption", note: "What the queue accepts, and how it is stored." },
  { id: "labels", title: "Labels", note: "Consumers that pop by label stop reading this queue if you change the label." },
] as const;

export const sections = headings.map((heading) => ({ ...heading, options: declared.filter((o) => o.section === heading.id) }));
