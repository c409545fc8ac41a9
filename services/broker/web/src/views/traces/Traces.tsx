import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { curl, Empty } from "../../ui/Empty";
import { Fold } from "../../ui/Fold";
import { Filters } from "../../ui/Form";
import { count, counted, duration } from "../../ui/format";
import { Json, JsonPreview } from "../../ui/Json";
import { GroupLink, PartitionLink, QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Page, type Tone } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import "./traces.css";

type Trace = Schema<"NamedTracePage">["traces"][number];

const pageSize = 50;

export function Traces() {
  const { name } = useRoute().params;
  return name ? <Events key={name} name={name} /> : <Names />;
}

function recordCommand(name: string): string {
  return curl("/api/v1/traces", {
    transactionId: "TRANSACTION_ID",
    partitionId: "PARTITION_ID",
    traceNames: [name],
    data: { text: "paid" },
  });
}

function Names() {
  const { after } = useRoute().params;
  const page = useQuery(() => api.get("/api/v1/traces/names", { query: { after, limit: pageSize } }), [after]);
  return (
    <Page title="Traces" note="Events that applications recorded about messages, by name. The most recent comes first.">
      <Filters filters={[{ name: "name", label: "Trace name", placeholder: "Exact name" }]} />
      <Card>
        <Loaded query={page}>
          {({ trace_names, next }) => (
            <>
              <Table
                label="Trace names"
                rows={trace_names}
                rowKey={(row) => row.trace_name}
                columns={[
                  { title: "Name", cell: (row) => <a href={href("traces", { name: row.trace_name })}>{row.trace_name}</a> },
                  { title: "Events", width: 7, number: true, cell: (row) => count(row.trace_count) },
                  { title: "Messages", width: 7, number: true, cell: (row) => count(row.message_count) },
                  { title: "Last event", width: 11, number: true, cell: (row) => <Time at={row.last_seen} relative /> },
                ]}
                empty={
                  <Empty command={recordCommand("order-7")}>
                    No trace has a name yet. A consumer records one with the ids of a message that it has popped:
                  </Empty>
                }
              />
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Events({ name }: { name: string }) {
  const { after } = useRoute().params;
  const page = useQuery(
    () =>
      api.get("/api/v1/traces/by-name/{traceName}", {
        path: { traceName: name },
        query: { after, limit: pageSize },
        exact: true,
      }),
    [name, after],
  );
  return (
    <Page title={`Trace ${name}`} above={<a href={href("traces")}>Traces</a>}>
      <Loaded query={page}>
        {({ traces, total, next }) => (
          <Card title={counted(total, "event")} note="The oldest comes first. Events of deleted partitions are left out.">
            {traces.length === 0 ? (
              <Empty command={recordCommand(name)}>
                No event has this name. A consumer records one with the ids of a message that it has popped:
              </Empty>
            ) : (
              <ol class="trace-events" aria-label="Events">
                {traces.map((trace, i) => (
                  <Event key={trace.id} trace={trace} previous={traces[i - 1]} name={name} />
                ))}
              </ol>
            )}
            <Pager next={next} />
          </Card>
        )}
      </Loaded>
    </Page>
  );
}

/** Applications choose their own event types, so this goes by common words. */
function toneOf(eventType: string): Tone {
  if (/error|fail/i.test(eventType)) return "bad";
  return /warn|retry/i.test(eventType) ? "warn" : "info";
}

function Event({ trace, previous, name }: { trace: Trace; previous?: Trace; name: string }) {
  const { queue_name: queue, partition_name: partition, event_type: type } = trace;
  const otherNames = trace.trace_names.filter((other) => other !== name);
  return (
    <li class={toneOf(type)}>
      <div>
        <Time at={trace.created_at} />
        {previous && (
          <div class="muted small">{duration((Date.parse(trace.created_at) - Date.parse(previous.created_at)) / 1000)} later</div>
        )}
      </div>
      <div class="trace-event">
        <div class="row">
          <Badge tone={toneOf(type)}>{type}</Badge>
          <strong>{trace.transaction_id}</strong>
          <span class="muted">
            in <QueueLink queue={queue} /> / <PartitionLink queue={queue} partition={partition} ordered={trace.ordered} />, by{" "}
            <GroupLink group={trace.consumer_group} queue={queue} />
          </span>
        </div>
        <Fold id={trace.id} summary={trace.error ?? <JsonPreview value={trace.data} />}>
          <Json value={trace.data} />
          {otherNames.length > 0 && (
            <p class="row muted small">
              Also named
              {otherNames.map((other) => (
                <a key={other} href={href("traces", { name: other })}>
                  {other}
                </a>
              ))}
            </p>
          )}
        </Fold>
      </div>
    </li>
  );
}
