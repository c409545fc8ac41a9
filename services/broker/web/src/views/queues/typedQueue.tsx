// Writing to a queue creates it, so a dialog in which the name is typed must not take a misspelled one.

import { api } from "../../api/client";
import type { Values } from "../../ui/Action";
import { Choice } from "../../ui/Form";
import { findQueue } from "./detail";

const label = "Create the queue if it does not exist";

export function MayCreateQueue() {
  return <Choice name="createQueue" label={label} />;
}

/** Throws unless the queue exists, or the user has selected MayCreateQueue. */
export async function checkTypedQueue(queue: string, values: Values): Promise<void> {
  if (values.createQueue || (await findQueue(queue))) return;
  const { queues } = await api.get("/api/v1/resources/queues", { query: { sort: "name", limit: 1000 } });
  const [closest] = queues
    .map(({ name }) => ({ name, edits: distance(name.toLowerCase(), queue.toLowerCase()) }))
    .filter(({ edits }) => edits <= maxTypos)
    .sort((a, b) => a.edits - b.edits);
  const hint = closest ? `Did you mean “${closest.name}”? ` : "";
  throw new Error(`No queue has the name “${queue}”. ${hint}Correct the name, or select “${label}”.`);
}

const maxTypos = 2;

/** The Levenshtein distance. */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) next.push(Math.min(next[j]! + 1, row[j + 1]! + 1, row[j]! + (a[i] === b[j] ? 0 : 1)));
    row = next;
  }
  return row[b.length]!;
}
