import { useEffect, useState } from "preact/hooks";
import { reloadAll } from "../../app/clock";
import { counted, localTime } from "../../ui/format";
import { Badge, type Tone } from "../../ui/Page";
import type { Checks } from "./checks";
import { findings, type Finding } from "./findings";

/** Older results prove nothing about the present, as when live updates are off. */
const freshMs = 60_000;

/** Reports whether a time lies more than freshMs back, and renders again when it does. */
function useIsOld(at: Date | undefined): boolean {
  const [old, setOld] = useState<Date>();
  useEffect(() => {
    const timer = setTimeout(() => setOld(at), freshMs);
    return () => clearTimeout(timer);
  }, [at]);
  return at !== undefined && old === at;
}

export function Verdict({ results }: { results: Checks }) {
  const { checks } = results;
  const found = findings(results);
  const queries = Object.values(checks);
  const error = queries.find((query) => query.error)?.error;
  const failed = Object.entries(checks).flatMap(([name, query]) =>
    query.error ? [name.replace(/[A-Z]/, " $&").toLowerCase()] : [],
  );
  const old = useIsOld(checks.totals.at);

  const judge = (): [Tone, string, string] => {
    const summary = `${counted(found.length, "finding")}${found.length > 1 ? ", the worst first" : ""}.`;
    if (found.some(({ tone }) => tone === "bad")) return ["bad", "Something is wrong", summary];
    if (error) return ["neutral", "The state is unknown", "Some checks failed, so there may be problems that are not listed."];
    if (old) return ["neutral", "The state is unknown", "The last check is more than a minute old. Refresh to check again."];
    if (found.length > 0) return ["warn", "Needs attention", summary];
    if (queries.some(({ data }) => data === undefined)) return ["neutral", "Checking…", "Waiting for the broker."];
    return ["good", "All is well", "No group is halted, paused or lagging, and there are no dead letters."];
  };
  const [tone, title, sentence] = judge();

  return (
    <section class="card verdict" aria-label="Verdict">
      <div class={`verdict-head title-row ${tone}`}>
        <div role="status">
          <h2>{title}</h2>
          <p>{sentence}</p>
        </div>
        {checks.totals.at && <span class="muted small">Checked at {localTime(checks.totals.at)}</span>}
      </div>
      {error && (
        <p class="verdict-failure" role="alert">
          <strong>These checks failed: {failed.join(", ")}.</strong> {error.message}{" "}
          <button class="small" onClick={reloadAll}>
            Try again
          </button>
        </p>
      )}
      {found.length > 0 && (
        <ul aria-label="Findings">
          {found.map((finding, i) => (
            <Item key={i} finding={finding} />
          ))}
        </ul>
      )}
    </section>
  );
}

function Item({ finding: { tone, kind, text, detail, to } }: { finding: Finding }) {
  return (
    <li class="finding">
      <span>
        <Badge tone={tone}>{kind}</Badge>
      </span>
      <div>
        {to ? <a href={to}>{text}</a> : text}
        {detail && <p class="muted small">{detail}</p>}
      </div>
    </li>
  );
}
