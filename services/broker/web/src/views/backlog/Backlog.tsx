import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { Chart } from "../../ui/Chart";
import { count, counted, decimal, duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, type Tone } from "../../ui/Page";
import { Time } from "../../ui/Time";
import { lastSeconds, useRange } from "../overview/range";

type History = Schema<"Backlog">;

/** Samples that are more steps apart than this are not joined by a line, because nothing was counted in between. */
const maxGapSteps = 3;

function line({ points, stepSeconds }: History) {
  const withGaps = points.flatMap((point, i) => {
    const [previous, at] = [Date.parse((points[i - 1] ?? point).at), Date.parse(point.at)];
    const gap = { at: new Date((previous + at) / 2).toISOString(), pending: null };
    return at - previous > maxGapSteps * stepSeconds * 1000 ? [gap, point] : [point];
  });
  return { times: withGaps.map(({ at }) => at), series: [{ label: "Pending", values: withGaps.map(({ pending }) => pending) }] };
}

/** Leaves out seconds where they would suggest a precision that a forecast does not have. */
function estimate(seconds: number): string {
  return duration(seconds < 120 ? Math.ceil(seconds) : Math.round(seconds / 60) * 60);
}

function forecast({ trend, changePerSecond, catchUpSeconds }: History): { name: string; tone: Tone; text: string } {
  const change = Math.abs(changePerSecond ?? 0);
  const rate = change >= 1 ? `${decimal(change)} messages/s` : `${decimal(change * 60)} messages/min`;
  switch (trend) {
    case "empty":
      return { name: "Caught up", tone: "good", text: "There is no backlog." };
    case "shrinking":
      return { name: "Shrinking", tone: "info", text: `Time to catch up: about ${estimate(catchUpSeconds ?? 0)}, at ${rate}.` };
    case "steady":
      return { name: "Steady", tone: "neutral", text: "Not catching up: the backlog stays about the same." };
    case "growing":
      return { name: "Growing", tone: "warn", text: `Not catching up: the backlog grows by ${rate}.` };
    case "unknown":
      return { name: "No trend", tone: "neutral", text: "There are too few recent samples to tell the time to catch up." };
  }
}

function Forecast({ history }: { history: History }) {
  const { name, tone, text } = forecast(history);
  return (
    <p>
      <Badge tone={tone}>{name}</Badge> <strong>{text}</strong>{" "}
      {history.sampledAt && (
        <span class="muted">
          {counted(history.pending, "message")} pending <Time at={history.sampledAt} relative />.
        </span>
      )}
    </p>
  );
}

/** The pending messages of one queue, or of all, over the range of time in the address. */
export function Backlog({ queue }: { queue?: string }) {
  const { seconds } = useRange();
  const history = useQuery(
    () => api.get("/api/v1/analytics/backlog", { query: { ...lastSeconds(seconds), queue } }),
    [seconds, queue],
    15,
  );
  return (
    <Card
      title="Backlog"
      note={
        queue
          ? "Pending messages, counted for the slowest group of each partition."
          : "Pending messages of all queues together. A single queue can take longer to catch up, or not catch up at all."
      }
    >
      <Loaded query={history}>
        {(data) => (
          <>
            <Forecast history={data} />
            <Chart label="Backlog" {...line(data)} format={count} />
          </>
        )}
      </Loaded>
    </Card>
  );
}
