// Answers whether a problem lies with the brokers or with the database.

import type { Result, Schema } from "../../api/client";
import type { Query } from "../../app/query";
import { counted, decimal, duration } from "../../ui/format";
import { Badge, Card, Columns, type Tone } from "../../ui/Page";

export type Activity = Result<"get", "/api/v1/analytics/worker-metrics">;

/** A broker whose work waits this long for a processor, on average, is overloaded. */
const slowSchedulingMs = 50;
/** Maintenance statements can take a few seconds. */
const slowQuerySeconds = 10;

interface Props {
  /** The last five minutes. */
  recent: Query<Activity>;
  postgres: Query<Schema<"PostgresStats">>;
  spool: Query<Schema<"Buffers">>;
}

export function Diagnosis({ recent, postgres, spool }: Props) {
  const brokers = recent.data?.workers.filter(({ service }) => service === "broker") ?? [];
  const slow = brokers.filter(({ avgEventLoopLagMs }) => (avgEventLoopLagMs ?? 0) >= slowSchedulingMs);
  const dbErrors = recent.data?.summary.dbErrors ?? 0;
  const queries = postgres.data?.activeQueries ?? [];
  const longest = Math.max(0, ...queries.map((query) => query.duration));
  const blocked = queries.filter(({ waitEventType }) => waitEventType === "Lock").length;
  const { pending = 0, failed = 0, dbHealthy = true } = spool.data ?? {};
  return (
    <Columns>
      <Part
        title="The brokers"
        sources={[recent, spool]}
        problems={[
          ...slow.map((one) => `Work on ${one.hostname} waits ${decimal(one.avgEventLoopLagMs)} ms for a processor, on average.`),
          failed > 0 && `This broker could not write ${counted(failed, "message")} to its spool since it started.`,
        ]}
        unknown={brokers.length === 0 && "No broker has reported in the last 5 minutes. They report once a minute."}
        normal={`${counted(brokers.length, "broker")} reported in the last 5 minutes, and none is short of processor time.`}
      />
      <Part
        title="The database"
        sources={[postgres, recent, spool]}
        problems={[
          !dbHealthy && "This broker cannot write to the database.",
          pending > 0 && `This broker's spool holds ${counted(pending, "message")} for the database.`,
          dbErrors > 0 && `${counted(dbErrors, "database call")} failed in the last 5 minutes.`,
          longest >= slowQuerySeconds && `A query has been running for ${duration(longest)}.`,
          blocked > 0 && `${blocked === 1 ? "A query is" : `${blocked} queries are`} waiting for a lock.`,
        ]}
        normal={`No call failed in the last 5 minutes, and no query is blocked or older than ${slowQuerySeconds} s.`}
      />
    </Columns>
  );
}

interface PartProps {
  title: string;
  sources: Query<unknown>[];
  problems: (string | false)[];
  /** Why the loaded data allows no answer. */
  unknown?: string | false;
  normal: string;
}

function assess({ sources, problems, unknown, normal }: PartProps): [Tone, string, string[]] {
  const found = problems.filter((problem) => problem !== false);
  const error = sources.find((source) => source.error)?.error;
  const failure = error ? [`Loading failed. ${error.message}`] : [];
  if (found.length > 0) return ["warn", "Needs attention", [...found, ...failure]];
  if (error) return ["bad", "Unknown", failure];
  if (sources.some(({ data }) => data === undefined)) return ["neutral", "Checking", ["Loading…"]];
  return unknown ? ["neutral", "Unknown", [unknown]] : ["good", "Healthy", [normal]];
}

function Part(props: PartProps) {
  const [tone, state, lines] = assess(props);
  return (
    <Card title={props.title} actions={<Badge tone={tone}>{state}</Badge>}>
      <div>
        {lines.map((line) => (
          <p key={line}>{line}</p>
        ))}
      </div>
    </Card>
  );
}
