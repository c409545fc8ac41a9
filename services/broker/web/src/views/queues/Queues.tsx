import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { counted, duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Page } from "../../ui/Page";
import { Pager } from "../../ui/Table";
import { CreateQueue } from "./actions";
import { NoQueues, QueueTable } from "./QueueTable";

const sorts = [
  ["pending", "Most pending"],
  ["lag", "Oldest pending"],
  ["deadLetters", "Most dead letters"],
  ["size", "Largest"],
  ["partitions", "Most partitions"],
  ["name", "Name"],
] as const;

export function Queues() {
  const { params } = useRoute();
  const { name, namespace, task, after } = params;
  const [sort] = sorts.find(([value]) => value === params.sort) ?? sorts[0];
  const query = { sort, name, namespace, task, after, limit: 50 };
  const list = useQuery(() => api.get("/api/v1/resources/queues", { query }), [query], 5);
  const noMatch = (
    <Empty>
      No queue matches. <a href={href("queues")}>Show all queues</a>
    </Empty>
  );
  return (
    <Page
      title="Queues"
      note="Pending messages are counted for the slowest group that has read from each partition."
      actions={<CreateQueue />}
    >
      <Card>
        <Filters
          filters={[
            { name: "name", label: "Name contains" },
            { name: "namespace", label: "Namespace" },
            { name: "task", label: "Task" },
            { name: "sort", label: "Sort by", options: sorts.map(([value, text], i) => [i === 0 ? "" : value, text]) },
          ]}
        />
        <Loaded query={list}>
          {({ queues, total, statsAge = -1, next }) => (
            <>
              <QueueTable queues={queues} empty={name || namespace || task || after ? noMatch : <NoQueues />} />
              <div class="title-row">
                <p class="muted small">
                  {queues.length > 0 &&
                    `${counted(total, "queue")}. ` +
                      (statsAge < 0
                        ? "There are no statistics yet."
                        : `Counted ${statsAge <= 15 ? "just now" : `${duration(statsAge)} ago`}.`)}
                </p>
                <Pager next={next} />
              </div>
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
