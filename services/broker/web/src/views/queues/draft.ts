import { useLayoutEffect, useState } from "preact/hooks";
import { tokenState } from "../../api/token";
import type { Draft } from "./changes";

/**
 * Holds the edits of options, where `id` says whose they are. A token that expires closes the editor with no chance to warn,
 * so the edits are then stored for the tab, and return when the editor opens again.
 */
export function useDraft(id: string) {
  const key = `queen.draft:${id}`;
  const [draft, setDraft] = useState(() => JSON.parse(sessionStorage.getItem(key) ?? "{}") as Draft);
  useLayoutEffect(() => sessionStorage.removeItem(key), [key]);
  useLayoutEffect(
    () =>
      tokenState.subscribe(({ rejection }) => {
        if (rejection) sessionStorage.setItem(key, JSON.stringify(draft));
      }),
    [key, draft],
  );
  return [draft, setDraft] as const;
}
