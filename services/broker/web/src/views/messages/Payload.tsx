// The payload of a listed message, which can be cut, unreadable, or hidden by the user.

import { useState } from "preact/hooks";
import type { Schema } from "../../api/client";
import { go, hrefWith, links, useRoute } from "../../app/router";
import { bytes } from "../../ui/format";
import { HeaderBlock } from "../../ui/Headers";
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

/** The payload on one line that unfolds to a tree, if the list has all of it. */
export function FoldedPayload({ message, unfolded }: { message: Message; unfolded: boolean }) {
  const cut = message.payloadPreview !== undefined;
  if (usePayloadsHidden()) return null;
  if (message.payloadAvailable && !message.error && !cut)
    return <FoldedJson value={message.payload} headers={message.headers} unfolded={unfolded} />;
  return (
    <>
      <p>
        <PayloadLine message={message} /> {cut && <a href={links.message(message, message.offset)}>Show all of it</a>}
      </p>
      {!cut && <HeaderBlock headers={message.headers} />}
    </>
  );
}

interface FoldedProps {
  value: unknown;
  headers?: Message["headers"];
  unfolded?: boolean;
}

export function FoldedJson({ value, headers, unfolded = false }: FoldedProps) {
  const [open, setOpen] = useState(unfolded);
  if (usePayloadsHidden()) return null;
  return (
    <details class="folded-payload" open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <JsonPreview value={value} />
      </summary>
      {open && <Json value={value} />}
      {open && <HeaderBlock headers={headers} />}
    </details>
  );
}
