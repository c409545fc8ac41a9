import { useState } from "preact/hooks";
import { href } from "./router";
import { allows, type Identity } from "./session";
import { sections, views } from "./views";

export function Navigation({ identity, current }: { identity: Identity; current: string }) {
  // Only a narrow screen has the button, and hides the entries until it is pressed.
  const [open, setOpen] = useState(false);
  const allowed = views.filter(({ access }) => !access || allows(identity, access));
  return (
    <nav class="navigation" aria-label="Views">
      <button class="quiet" aria-expanded={open} onClick={() => setOpen(!open)}>
        Menu
      </button>
      <div class="navigation-sections">
        {sections.map((section) => {
          const entries = allowed.filter(({ entry }) => entry?.[0] === section);
          return (
            entries.length > 0 && (
              <div key={section} role={section ? "group" : undefined} aria-label={section || undefined}>
                {section && <span aria-hidden="true">{section}</span>}
                {entries.map(({ name, entry }) => (
                  <a
                    key={name}
                    href={href(name)}
                    aria-current={name === current ? "page" : undefined}
                    onClick={() => setOpen(false)}
                  >
                    {entry?.[1]}
                  </a>
                ))}
              </div>
            )
          );
        })}
      </div>
    </nav>
  );
}
