import { api, type Schema } from "../../api/client";
import { Action } from "../../ui/Action";
import { Time } from "../../ui/Time";

type Timer = Schema<"TimerRow">;
type Name = Pick<Timer, "queue" | "timerKey">;

const gone = "The timer has already fired or was cancelled.";
const firing = "The timer is being fired, so it cannot be changed.";

/** Returns a timer with its payload, or undefined if there is none. */
export async function readTimer({ queue, timerKey }: Name): Promise<Schema<"TimerFound"> | undefined> {
  const timer = await api.get("/api/v1/timers/{queue}/{timerKey}", { path: { queue, timerKey } });
  return timer.found ? timer : undefined;
}

async function current(name: Name): Promise<Schema<"TimerFound">> {
  const timer = await readTimer(name);
  if (!timer) throw new Error(gone);
  return timer;
}

export function Cancel({ timer: { queue, timerKey } }: { timer: Timer }) {
  return (
    <Action
      label="Cancel timer"
      small
      title="Cancel a timer"
      access="read-write"
      destructive
      describe={async () => {
        const { partition, deliverAt } = await current({ queue, timerKey });
        return (
          <p>
            This deletes the timer {timerKey}, which is due at <Time at={deliverAt} />. Its <strong>1 message</strong> will never
            be pushed to the partition {partition} of {queue}.
          </p>
        );
      }}
      run={async () => {
        const { ok, status } = await api.delete("/api/v1/timers/{queue}/{timerKey}", { path: { queue, timerKey } });
        if (!ok) throw new Error(status === "too_late" ? firing : gone);
        return "The timer is cancelled.";
      }}
    />
  );
}

/** Schedules the timer again without a delay. An encrypted timer cannot be, because reading it does not return its payload. */
export function FireNow({ timer }: { timer: Timer }) {
  return (
    <Action
      label="Fire now"
      small
      title="Fire a timer now"
      access="read-write"
      describe={async () => {
        const { queue, timerKey, partition, deliverAt } = await current(timer);
        return (
          <>
            <p>
              This pushes <strong>1 message</strong> to the partition {partition} of {queue} now, instead of at{" "}
              <Time at={deliverAt} />. Every group of that queue receives it, and the timer {timerKey} does not fire again.
            </p>
            <p class="muted">
              The message keeps its payload, headers and transaction id. It gets a new message id, and you are its producer.
            </p>
          </>
        );
      }}
      run={async () => {
        // Read it again, because scheduling a timer that has fired would send a second message.
        const { queue, timerKey, partition, ordered, txn, payload, payloadZstd, headers, encrypted } = await current(timer);
        if (encrypted) throw new Error("The timer was replaced by an encrypted one, which cannot be fired early.");
        const { results } = await api.post("/api/v1/timers", {
          body: {
            operations: [
              { op: "reschedule", queue, timerKey, partition, ordered, txn, payload, payloadZstd, headers, delayMs: 0 },
            ],
          },
        });
        if (!results[0]?.ok) throw new Error(firing);
        return results[0].status === "rescheduled"
          ? "The timer is due now."
          : "The timer fired or was cancelled at the same moment, and was scheduled again. Its message may arrive twice.";
      }}
    />
  );
}
