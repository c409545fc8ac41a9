import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { go, guardRoute, hrefWith, leave, type Route } from "../app/router";

interface Props {
  /** Reports whether the edits are still there after a move to this route. */
  keepsEdits: (to: Route) => boolean;
  /** Says what would be lost. */
  children: ComponentChildren;
}

/** While it is rendered, it asks before a link, the Back button, a reload or closing the tab discards edits. */
export function LeaveWarning({ keepsEdits, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const askBrowser = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", askBrowser);
    const unguard = guardRoute((to) => {
      const kept = keepsEdits(to);
      if (kept) dialog.current?.close();
      else dialog.current?.showModal();
      return kept;
    });
    return () => {
      removeEventListener("beforeunload", askBrowser);
      unguard();
    };
  }, [keepsEdits]);
  // The address has changed before the dialog opens, so staying puts that of the view back.
  const stay = () => go(hrefWith({}));
  return (
    <dialog ref={dialog} aria-labelledby="leave-title" onCancel={stay}>
      <div class="stack">
        <h2 id="leave-title">Leave without saving?</h2>
        <p>{children}</p>
        <div class="row dialog-buttons">
          <button onClick={stay}>Keep editing</button>
          <button class="primary destructive" onClick={() => leave(location.hash || "#/")}>
            Discard and leave
          </button>
        </div>
      </div>
    </dialog>
  );
}
