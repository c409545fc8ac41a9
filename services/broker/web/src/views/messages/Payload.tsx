// The payload of a listed message, which can be cut, unreadable, or hidden by the user.

import { useState } from "preact/hooks";
import type { Schema } from "../../api/client";
import { go, hrefWith, links, useRoute } from "../../app/router";
import { bytes } from "../../ui/format";
import { Json, JsonPreview } from "../../ui/Json";
import "./messages.css";

type Message = Schema<"ListedMessage">;

export function usePayloadsHidden(): boolean {
  return useRoute().params.payloads === "hidden";
}

export function PayloadSwitch() {
  const hidden = usePayloadsHidden();
  return (
    <label class="check">
      <input type="checkbox" checked={hidden} onChange={() => go(hrefWith({ payloads: hidden ? "" : "hidden" }))} />
      Hide payloads
    </label>
  );
}

const unreadable = {
  segment_corrupt: "The stored payload is damaged.",
  encryption_key_missing: "The payload is encrypted, and this broker lacks the key.",
};

/** The payload on one line. */
export function PayloadLine({ message }: { message: Message }) {
  if (usePayloadsHidden()) return <span class="muted">Hidden</span>;
  if (message.error) return <span class="muted">{unreadable[message.error]}</span>;
  if (message.payloadPreview !== undefined) {
    return (
      <>
        <span class="muted small">Start of {bytes(message.payloadBytes)}: </span>
        <code>{message.payloadPreview.slice(0, 300)}…</code>
      </>
    );
  }
  return message.payloadAvailable ? (
    <JsonPreview value={message.payload} />
  ) : (
    <span class="muted">The payload is not stored any more.</span>
  );
}

/** The payload on one line that unfolds to a tree. */
export function FoldedPayload({ message, unfolded }: { message: Message; unfolded: boolean }) {
  const [open, setOpen] = useState(unfolded);
  const cut = message.payloadPreview !== undefined;
  if (usePayloadsHidden()) return null;
  if (message.error || !(cut || message.payloadAvailable)) return <PayloadLine message={message} />;
  return (
    <details class="folded-payload" open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <PayloadLine message={message} />
      </summary>
      {open &&
        (cut ? (
          <p>
            It is too large for a list.{" "}
            <a href={links.message(message.queue, message.partition, message.offset)}>Open the message</a> to see all of it.
          </p>
        ) : (
          <Json value={message.payload} />
        ))}
    </details>
  );
}
