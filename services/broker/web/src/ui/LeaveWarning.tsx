import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { go, guardRoute, hrefWith, leave, type Route } from "../app/router";

interface Props {
  /** Reports whether the edits are still there after a move to this route. */
  keepsEdits: (to: Route) => boolean;
  /** Says what would be lost. */
  children: ComponentChildren;
}

/** Opens the dialog of the LeaveWarning that is rendered, if there is one. */
let warn: ((discard: () => void) => void) | undefined;

/** Runs a step that closes the view without a change of address. If there are unsaved edits, it asks first. */
export function confirmLeaving(step: () => void): void {
  if (warn) warn(step);
  else step();
}

/** While it is rendered, it asks before a link, the Back button, a reload, signing out or closing the tab discards edits. */
export function LeaveWarning({ keepsEdits, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const discard = useRef<() => void>(null);
  useLayoutEffect(() => {
    warn = (step) => {
      discard.current = step;
      dialog.current?.showModal();
    };
    const askBrowser = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", askBrowser);
    const unguard = guardRoute((to) => {
      const kept = keepsEdits(to);
      if (kept) dialog.current?.close();
      else confirmLeaving(() => leave(location.hash || "#/"));
      return kept;
    });
    return () => {
      warn = undefined;
      removeEventListener("beforeunload", askBrowser);
      unguard();
    };
  }, [keepsEdits]);
  // The address may have changed before the dialog opened, so staying puts that of the view back.
  const stay = () => go(hrefWith({}));
  return (
    <dialog ref={dialog} aria-labelledby="leave-title" onClose={stay}>
      <div class="stack">
        <h2 id="leave-title">Leave without saving?</h2>
        <p>{children}</p>
        <div class="row dialog-buttons">
          <button onClick={() => dialog.current?.close()}>Keep editing</button>
          <button class="primary destructive" onClick={() => discard.current?.()}>
            Discard and leave
          </button>
        </div>
      </div>
    </dialog>
  );
}
