import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { bytes, count, counted, decimal } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Page } from "../../ui/Page";
import { Pager, Table, type Column } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { TenantActions } from "./actions";
import { causes, defaultTenant, readTenant, states, type Tenant } from "./tenant";

const columns: Column<Tenant>[] = [
  {
    title: "Tenant",
    width: 19.5,
    wrap: true,
    cell: (row) => (
      <>
        <code>{row.id}</code>
        <div class="muted small">
          {row.id === defaultTenant && "Default tenant: "}
          {counted(row.queues, "queue")}, {counted(row.partitions, "partition")}, {counted(row.keys, "key")},{" "}
          {counted(row.timers, "timer")}
        </div>
      </>
    ),
  },
  {
    title: "State",
    wrap: true,
    cell: (row) => (
      <>
        <Badge tone={states[row.state].tone}>{states[row.state].label}</Badge>
        {row.cause && (
          <div class="muted small">
            {causes[row.cause]}, <Time at={row.suspendedAt} relative />
          </div>
        )}
      </>
    ),
  },
  { title: "Size", width: 5.5, number: true, cell: (row) => bytes(row.bytes) },
  { title: "Pending", width: 6.5, number: true, cell: (row) => count(row.pendingMessages) },
  { title: "Pushed/s", width: 5.5, number: true, cell: (row) => decimal(row.pushedPerSecond) },
  { title: "Popped/s", width: 5.5, number: true, cell: (row) => decimal(row.poppedPerSecond) },
  { title: "Actions", width: 10.5, cell: (row) => <TenantActions tenant={row} /> },
];

const stateOptions = Object.entries(states).map(([value, { label }]): [string, string] => [value, label]);

async function readPage(id?: string, state?: Tenant["state"], after?: string) {
  if (!id) return api.get("/api/v1/system/tenants", { query: { state, after, limit: 50 } });
  const tenant = await readTenant(id);
  return { tenants: !state || tenant.state === state ? [tenant] : [], next: null };
}

export function Tenants() {
  const { tenant, after, state: given } = useRoute().params;
  const state = (Object.keys(states) as Tenant["state"][]).find((known) => known === given);
  const page = useQuery(() => readPage(tenant, state, after), [tenant, state, after], 15);
  return (
    <Page title="Tenants" note="The tenants of this cell. By default, rates lag by a minute and sizes by up to ten.">
      <Card>
        <Filters
          filters={[
            { name: "tenant", label: "Tenant id", placeholder: "A whole UUID" },
            { name: "state", label: "State", options: [["", "Any"], ...stateOptions] },
          ]}
        />
        <Loaded query={page}>
          {({ tenants, next }) => (
            <>
              <Table
                label="Tenants"
                rows={tenants}
                rowKey={(row) => row.id}
                columns={columns}
                empty={<Empty>No tenant matches.</Empty>}
              />
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
