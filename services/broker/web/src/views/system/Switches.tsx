import { Action } from "../../ui/Action";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card } from "../../ui/Page";
import { switches, useSwitches, type Switch } from "./switchList";

export function Switches() {
  const state = useSwitches();
  return (
    <Card title="Switches" note="Each applies to all brokers and all tenants, and stays set after a restart.">
      <Loaded query={state}>
        {(data) => (
          <ul class="switches">
            {switches.map((one) => (
              <li key={one.name}>
                <div>
                  <strong>{one.name}</strong> {one.alias && <span class="muted">({one.alias})</span>}
                  <p class="muted small">While paused: {one.whilePaused}</p>
                </div>
                {one.paused(data) ? <Badge tone="warn">Paused</Badge> : <Badge tone="good">Running</Badge>}
                <Toggle of={one} pause={!one.paused(data)} />
              </li>
            ))}
          </ul>
        )}
      </Loaded>
    </Card>
  );
}

function Toggle({ of, pause }: { of: Switch; pause: boolean }) {
  const verb = pause ? "Pause" : "Resume";
  return (
    <Action
      label={verb}
      title={`${verb} ${of.name.toLowerCase()}`}
      access="installation-admin"
      destructive={pause}
      describe={() => (
        <>
          <p>
            <strong>{pause ? of.whilePaused : of.onResume}</strong>
          </p>
          <p>This applies to every queue of every tenant, on all brokers{pause && ", until someone resumes it"}.</p>
        </>
      )}
      run={async () => {
        await of.setPaused(pause);
        return `${of.name} are ${pause ? "paused" : "running again"}.`;
      }}
    />
  );
}
