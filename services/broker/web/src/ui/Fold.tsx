import type { ComponentChildren } from "preact";
import { hrefWith, useRoute } from "../app/router";
import "./fold.css";

/** One line in a table that unfolds to its details. The open row is the parameter `open` of the address. */
export function Fold({ id, summary, children }: { id: string; summary: ComponentChildren; children: ComponentChildren }) {
  const open = useRoute().params.open === id;
  return (
    <div class="fold">
      <a href={hrefWith({ open: open ? "" : id })} aria-expanded={open}>
        {summary}
      </a>
      {open && <div class="stack">{children}</div>}
    </div>
  );
}
