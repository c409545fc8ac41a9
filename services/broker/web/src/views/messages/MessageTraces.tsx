import { api, type Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Fold } from "../../ui/Fold";
import { groupName } from "../../ui/format";
import { Json, JsonPreview } from "../../ui/Json";
import { Loaded } from "../../ui/Loaded";
import { Card } from "../../ui/Page";
import { Pager, Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { usePayloadsHidden } from "./Payload";

export function MessageTraces({ message }: { message: Schema<"MessageDetail"> }) {
  const { partitionId, transactionId } = message;
  const hidden = usePayloadsHidden();
  const path = { partitionId, transactionId };
  const query = { after: useRoute().params.after, limit: 50 };
  const page = useQuery(
    () => api.get("/api/v1/traces/{partitionId}/{transactionId}", { path, query, exact: true }),
    [path, query],
  );
  return (
    <Card title="Traces" note="What applications recorded about this message, oldest first.">
      <Loaded query={page}>
        {({ traces, next }) => (
          <>
            <Table
              label="Traces"
              rows={traces}
              rowKey={({ id }) => id}
              empty={<Empty>Nothing was recorded.</Empty>}
              columns={[
                { title: "Time", width: 11, cell: (trace) => <Time at={trace.created_at} /> },
                { title: "Event", width: 7, cell: (trace) => trace.event_type },
                { title: "Group", width: 9, cell: (trace) => groupName(trace.consumer_group) },
                {
                  title: "Names",
                  width: 12,
                  wrap: true,
                  cell: (trace) =>
                    trace.trace_names.map((name, i) => [
                      i > 0 && ", ",
                      <a key={name} href={href("traces", { name })}>
                        {name}
                      </a>,
                    ]),
                },
                {
                  title: "Data",
                  cell: (trace) =>
                    hidden ? (
                      <span class="muted">Hidden</span>
                    ) : (
                      <Fold id={trace.id} summary={trace.error ?? <JsonPreview value={trace.data} />}>
                        <Json value={trace.data} />
                      </Fold>
                    ),
                },
              ]}
            />
            <Pager next={next} />
          </>
        )}
      </Loaded>
    </Card>
  );
}
