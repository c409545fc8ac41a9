// What the dialogs that save options show before and after.

import type { Schema } from "../../api/client";
import { Facts, Notice } from "../../ui/Page";
import { inWords, type Change } from "./changes";

export function ChangeList({ changed }: { changed: Change[] }) {
  const lines = changed.map(
    ({ option, from, to }) => [option.label, `${inWords(option, from)} → ${inWords(option, to)}`] as const,
  );
  return <Facts of={Object.fromEntries(lines)} />;
}

export function Warnings({ warnings = [] }: { warnings?: Schema<"OptionWarning">[] }) {
  return (
    <>
      {warnings.map(({ option, message }) => (
        <Notice key={option} tone="warn">
          <code>{option}</code>: {message}
        </Notice>
      ))}
    </>
  );
}
