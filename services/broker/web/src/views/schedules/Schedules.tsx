import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { count } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Page } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { UnknownQueue } from "../queues/UnknownQueue";
import { Create } from "./actions";
import { stuckAdvice } from "./schedule";
import { ScheduleTable } from "./ScheduleTable";

const pageSize = 50;

export function Schedules() {
  const { queue } = useRoute().params;
  return queue ? <OfQueue queue={queue} /> : <Queues />;
}

function NoSchedules({ queue }: { queue?: string }) {
  return (
    <>
      {queue && <UnknownQueue queue={queue} />}
      <Empty>There are no schedules. “Create schedule” adds one.</Empty>
    </>
  );
}

function Queues() {
  const { after } = useRoute().params;
  const page = useQuery(() => api.get("/api/v1/schedules", { query: { after, limit: pageSize } }), [after]);
  return (
    <Page
      title="Schedules"
      note="Messages that are pushed repeatedly, by a cron expression or at an interval."
      actions={<Create />}
    >
      <Filters filters={[{ name: "queue", label: "Queue", placeholder: "Exact name" }]} />
      <Card>
        <Loaded query={page}>
          {({ queues, next }) => (
            <>
              <Table
                label="Queues with schedules"
                rows={queues}
                rowKey={(row) => row.queue}
                columns={[
                  { title: "Queue", cell: ({ queue }) => <a href={href("schedules", { queue })}>{queue}</a> },
                  { title: "Schedules", width: 7, number: true, cell: (row) => count(row.count) },
                  { title: "Paused", width: 7, number: true, cell: (row) => count(row.paused) },
                  {
                    title: "Stuck",
                    width: 7,
                    number: true,
                    cell: ({ stuck }) => (stuck === 0 ? "0" : <Badge tone="bad">{count(stuck)} stuck</Badge>),
                  },
                  { title: "Next firing", width: 11, number: true, cell: (row) => <Time at={row.nextAt} relative /> },
                ]}
                empty={<NoSchedules />}
              />
              {queues.some(({ stuck }) => stuck > 0) && (
                <p class="muted small">A schedule is stuck if it has failed or is over a minute late. {stuckAdvice}</p>
              )}
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function OfQueue({ queue }: { queue: string }) {
  const { prefix, after } = useRoute().params;
  const page = useQuery(
    () => api.get("/api/v1/schedules/{queue}", { path: { queue }, query: { prefix, after, limit: pageSize } }),
    [queue, prefix, after],
  );
  const empty = after ? (
    <Empty>No schedules are left on this page.</Empty>
  ) : prefix ? (
    <Empty>No key starts with “{prefix}”. Letter case matters.</Empty>
  ) : (
    <NoSchedules queue={queue} />
  );
  return (
    <Page title={`Schedules of ${queue}`} above={<a href={href("schedules")}>Schedules</a>} actions={<Create queue={queue} />}>
      <Filters filters={[{ name: "prefix", label: "Key starts with" }]} />
      <Card
        title="Schedules"
        note="Select a key to see its payload and headers. Firing times are shown in your browser's time zone."
      >
        <Loaded query={page}>
          {({ rows, nextAfter }) => (
            <>
              <ScheduleTable schedules={rows} empty={empty} />
              <Pager next={nextAfter} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
