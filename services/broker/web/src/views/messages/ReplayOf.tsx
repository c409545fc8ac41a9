import type { Schema } from "../../api/client";
import { href } from "../../app/router";

/** Links to the message that a replay repeats. That is a search, because the original can be in another queue. */
export function OriginalLink({ original: { transactionId } }: { original: Schema<"ReplayOf"> }) {
  return <a href={href("find", { text: transactionId })}>{transactionId}</a>;
}

export function ReplayNote({ original }: { original?: Schema<"ReplayOf"> }) {
  if (!original) return null;
  return (
    <p class="muted small">
      Replay of <OriginalLink original={original} />
    </p>
  );
}
