import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { count, counted, duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Page, Tabs } from "../../ui/Page";
import { Pager } from "../../ui/Table";
import { GroupTable } from "./GroupTable";
import { groupStates, states } from "./state";

export function Groups() {
  const { params } = useRoute();
  const query = {
    queue: params.queue,
    name: params.name,
    state: groupStates.find((state) => state === params.state),
    sort: (["pending", "name"] as const).find((sort) => sort === params.sort),
    after: params.after,
    limit: 50,
  };
  const page = useQuery(() => api.get("/api/v1/resources/consumer-groups", { query }), [query], 10);
  return (
    <Page
      title="Groups"
      note="Who is behind, and by how long. A group is lagging when its oldest pending message is over 5 minutes old, and paused when the whole group is."
    >
      <Filters
        filters={[
          { name: "name", label: "Name contains" },
          { name: "queue", label: "Queue", placeholder: "All queues" },
          {
            name: "sort",
            label: "Order",
            options: [
              ["", "Worst first"],
              ["pending", "Most pending messages"],
              ["name", "By name"],
            ],
          },
        ]}
      />
      <Card>
        <Loaded query={page}>
          {(data) => (
            <>
              <Tabs
                label="State"
                param="state"
                options={[
                  ["", "All"],
                  ...groupStates.map((state): [string, string] => [state, `${states[state].text} ${count(data.states[state])}`]),
                ]}
              />
              <GroupTable
                groups={data.groups}
                empty={
                  <Empty>
                    {query.name || query.queue || query.state ? "No group matches these filters." : "There are no groups yet."} A
                    group appears with its first pop.
                  </Empty>
                }
              />
              {data.total > 0 && (
                <p class="muted small">
                  {counted(data.total, "group")}, as of {data.statsAge > 0 ? `${duration(data.statsAge)} ago` : "now"}.
                </p>
              )}
              <Pager next={data.next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
