import { useEffect, useState } from "preact/hooks";
import { api, type Schema } from "../../api/client";
import { reloadAll } from "../../app/clock";
import { useQuery } from "../../app/query";
import { counted, localTime } from "../../ui/format";
import type { Tone } from "../../ui/Page";
import { checkTitle, FindingList } from "./FindingList";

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

function headline(
  report: Schema<"Findings"> | undefined,
  failed: boolean,
  old: boolean,
  allWell: string,
): [Tone, string, string] {
  const unknown = "The state is unknown";
  if (failed) return ["neutral", unknown, "The last check failed, so there may be problems that are not listed."];
  if (!report) return ["neutral", "Checking…", "Waiting for the broker."];
  const { status } = report;
  const findings = report.findings.filter(({ severity }) => severity !== "info");
  const atLeast = findings.some(({ kind }) => kind === "more") ? "At least " : "";
  const summary = `${atLeast}${counted(findings.length, "finding")}${findings.length > 1 ? ", the worst first" : ""}.`;
  if (status === "error") return ["bad", "Something is wrong", summary];
  if (old) return ["neutral", unknown, "The last check is more than a minute old. Refresh to check again."];
  if (status === "warning") return ["warn", "Needs attention", summary];
  if (status === "ok") return ["good", "All is well", allWell];
  return ["neutral", unknown, "Some checks failed, so there may be problems that are not listed."];
}

/** `allWell` says what a report without findings proves. `production` adds the checklist for production. */
export function Verdict({
  allWell = "No queue is full, no group is halted, paused or lagging, and there are no dead letters.",
  production = false,
}) {
  const query = production ? { production } : {};
  const { data: report, at, error } = useQuery(() => api.get("/api/v1/findings", { query }), [production], 5);
  const [tone, title, sentence] = headline(report, error !== undefined, useIsOld(at), allWell);
  const listed = report?.findings ?? [];
  const failed = report?.failed.map(checkTitle).join(", ");
  const skipped = report?.skipped.map(checkTitle).join(", ");
  const failure = error ? `The broker sent no findings. ${error.message}` : failed && `These checks failed: ${failed}.`;
  const notes = [...(report?.notes ?? []), ...(skipped ? [`Your token may not run these checks: ${skipped}.`] : [])];

  return (
    <section class="card verdict" aria-label="Verdict">
      <div class={`verdict-head title-row ${tone}`}>
        <div role="status">
          <h2>{title}</h2>
          <p>{sentence}</p>
        </div>
        {report && <span class="muted small">Checked at {localTime(new Date(report.checkedAt))}</span>}
      </div>
      {listed.length > 0 && <FindingList findings={listed} />}
      {failure && (
        <p class="verdict-failure" role="alert">
          {failure}{" "}
          <button class="small" onClick={reloadAll}>
            Try again
          </button>
        </p>
      )}
      {notes.length > 0 && <p class="verdict-note muted small">{notes.join(" ")}</p>}
    </section>
  );
}
