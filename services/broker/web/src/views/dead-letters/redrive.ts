import { api, type Schema } from "../../api/client";
import { counted } from "../../ui/format";
import type { Target } from "./Recipients";
import { parameters, type Selection } from "./selection";

/** Each call counts what remains, so few large calls are quicker than many small ones. */
const messagesPerCall = 10_000;

export type Redriven = Pick<Schema<"Redriven">, "replayed" | "alreadyReplayed" | "remaining" | "skipped" | "onlyGroup">;

function call(selection: Selection, target: Target, dryRun: boolean): Promise<Redriven> {
  return api.post("/api/v1/dlq/redrive", { body: { ...parameters(selection), ...target, dryRun, limit: messagesPerCall } });
}

/** Counts what `redrive` would do. */
export async function previewRedrive(selection: Selection, target: Target): Promise<Redriven> {
  const result = await call(selection, target, true);
  return { ...result, replayed: result.replayed + result.remaining, remaining: 0 };
}

/** Repeats the call until no match remains, or a call changes nothing. */
export async function redrive(selection: Selection, target: Target): Promise<Redriven> {
  let replayed = 0;
  let alreadyReplayed = 0;
  for (;;) {
    const last = await call(selection, target, false).catch((cause: Error) => {
      const progress = replayed > 0 ? `At least ${counted(replayed, "message")} had been redriven. ` : "";
      throw new Error(`${cause.message} (${progress}It is safe to try again.)`);
    });
    replayed += last.replayed;
    alreadyReplayed += last.alreadyReplayed;
    if (last.remaining === 0 || last.replayed + last.alreadyReplayed === 0) return { ...last, replayed, alreadyReplayed };
  }
}
