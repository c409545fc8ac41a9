import { useState } from "preact/hooks";
import { hasMembers } from "../api/json";
import { CopyButton } from "./CopyButton";
import { counted } from "./format";

const previewChars = 300;
const openLevels = 3;
const membersAtOnce = 100;

/** A value on one line, for a table. */
export function JsonPreview({ value }: { value: unknown }) {
  const text = JSON.stringify(value) ?? "–";
  return <code>{text.length > previewChars ? text.slice(0, previewChars) + "…" : text}</code>;
}

/** A value as a tree that folds. Only what is unfolded is rendered, so a large payload stays quick. */
export function Json({ value }: { value: unknown }) {
  return (
    <div class="json">
      <div class="json-tree">
        <Node value={value} level={0} />
      </div>
      <CopyButton text={() => JSON.stringify(value, null, 2)} />
    </div>
  );
}

function Node({ name, value, level }: { name?: string; value: unknown; level: number }) {
  const members: [string, unknown][] = hasMembers(value) ? Object.entries(value) : [];
  const [open, setOpen] = useState(level === 0 || (level < openLevels && members.length <= 12));
  const [shown, setShown] = useState(membersAtOnce);
  const label = name !== undefined && <span class="json-name">{name}: </span>;
  if (members.length === 0) {
    return (
      <div>
        {label}
        <span class={typeof value === "string" ? "json-string" : "json-literal"}>{JSON.stringify(value)}</span>
      </div>
    );
  }
  return (
    <details open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        {label}
        <span class="muted">
          {Array.isArray(value) ? `[${counted(members.length, "item")}]` : `{${counted(members.length, "member")}}`}
        </span>
      </summary>
      {open && (
        <div class="json-members">
          {members.slice(0, shown).map(([key, member]) => (
            <Node key={key} name={key} value={member} level={level + 1} />
          ))}
          {members.length > shown && (
            <button type="button" class="small" onClick={() => setShown(shown + membersAtOnce)}>
              Show more
            </button>
          )}
        </div>
      )}
    </details>
  );
}
