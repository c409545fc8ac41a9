import { href } from "../../app/router";
import { Notice } from "../../ui/Page";
import { switches, useSwitches } from "./switchList";

/** Appears on every page while a switch is set, so that none is forgotten. */
export function SwitchBanner() {
  const { data, error } = useSwitches();
  const paused = data ? switches.filter((one) => one.paused(data)) : [];
  if (paused.length === 0) return null;
  return (
    <Notice tone="warn">
      {paused.map(({ name, alias, whilePaused }) => (
        <p key={name}>
          <strong>
            {name} are paused{alias && ` (${alias})`}.
          </strong>{" "}
          {whilePaused}
        </p>
      ))}
      <p>
        {error && "This may be out of date, because the switches could not be read again. "}
        <a href={href("system", { tab: "switches" })}>Open the switches</a>
      </p>
    </Notice>
  );
}
