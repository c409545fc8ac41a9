import { useEffect, useRef } from "preact/hooks";
import { namedTenant, signedIn, token } from "../api/token";
import icon from "../icon.svg";
import { confirmLeaving } from "../ui/LeaveWarning";
import { defaultTenant } from "../views/tenants/tenant";
import { liveUpdates, reloadAll } from "./clock";
import { go, href } from "./router";
import type { Identity } from "./session";
import { useStore } from "./store";
import { darkTheme, toggleTheme } from "./theme";

export function Header({ identity }: { identity: Identity }) {
  const live = useStore(liveUpdates);
  const dark = useStore(darkTheme);
  return (
    <header class="header">
      <a class="brand" href={href("")}>
        <img src={icon} alt="" width={26} height={26} />
        Queen
      </a>
      <SearchBox />
      <div class="header-tools">
        <label class="check">
          <input type="checkbox" checked={live} onChange={() => liveUpdates.set(!live)} />
          Live
        </label>
        <button class="quiet" onClick={reloadAll}>
          Refresh
        </button>
        <button class="quiet" onClick={toggleTheme}>
          {dark ? "Light theme" : "Dark theme"}
        </button>
        {identity.authenticated && (
          <span class="muted user">
            {identity.subject} ({identity.roles.join(", ")})
            {identity.queues && <span title={identity.queues.join("\n")}>, some queues only</span>}
          </span>
        )}
        {namedTenant.get() !== null && (
          <span class="muted user">{identity.tenant === defaultTenant ? "Default tenant" : `Tenant ${identity.tenant}`}</span>
        )}
        {signedIn() && (
          <button class="quiet" onClick={() => confirmLeaving(() => token.clear())}>
            Sign out
          </button>
        )}
      </div>
    </header>
  );
}

function SearchBox() {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const focus = (event: KeyboardEvent) => {
      if (event.key !== "/" || (event.target as Element).closest("input, textarea, select, dialog")) return;
      event.preventDefault();
      input.current?.select();
    };
    addEventListener("keydown", focus);
    return () => removeEventListener("keydown", focus);
  }, []);
  return (
    <form
      class="header-search"
      role="search"
      onSubmit={(event) => {
        event.preventDefault();
        go(href("find", { text: input.current?.value, open: 1 }));
      }}
    >
      <input
        ref={input}
        type="search"
        aria-label="Find a key or a transaction id"
        placeholder="Find a key or a transaction id  ( / )"
      />
    </form>
  );
}
