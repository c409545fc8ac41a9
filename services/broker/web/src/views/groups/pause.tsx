// What the pause of a group and the pause of one partition share.

import type { Values } from "../../ui/Action";
import { Field } from "../../ui/Form";
import { counted, duration } from "../../ui/format";
import { Notice } from "../../ui/Page";
import { inEffect } from "../queues/changes";
import { requireQueue } from "../queues/detail";

const choicesInSeconds = [900, 3600, 4 * 3600, 86400];

export function PauseField() {
  return (
    <Field label="Pause">
      <select name="seconds">
        <option value="">Until someone resumes it</option>
        {choicesInSeconds.map((seconds) => (
          <option key={seconds} value={seconds}>
            For {duration(seconds)}
          </option>
        ))}
      </select>
    </Field>
  );
}

export function pauseBody({ seconds }: Values): { until?: string } {
  return seconds ? { until: new Date(Date.now() + Number(seconds) * 1000).toISOString() } : {};
}

export function pauseLength({ seconds }: Values): string {
  return seconds ? `for ${duration(Number(seconds))}` : "until it is resumed";
}

/** The backlog of a paused group counts towards the queue's limit, so a pause can stop the producers. */
export async function sizeWarning(queue: string) {
  const limit = Number(inEffect((await requireQueue(queue)).options, "maxSize"));
  return (
    limit > 0 && (
      <Notice tone="warn">
        <strong>This can block the producers.</strong> The queue rejects pushes once it has {counted(limit, "pending message")}.
      </Notice>
    )
  );
}
