import { href } from "./router";
import { allows, type Identity } from "./session";
import { views } from "./views";

export function Navigation({ identity, current }: { identity: Identity; current: string }) {
  return (
    <nav class="navigation" aria-label="Views">
      {views
        .filter(({ label, access }) => label && (!access || allows(identity, access)))
        .map(({ name, label }) => (
          <a key={name} href={href(name)} aria-current={name === current ? "page" : undefined}>
            {label}
          </a>
        ))}
    </nav>
  );
}
