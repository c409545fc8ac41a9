import { api, type Result } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { matchesPerRun, useSearch } from "../../app/search";
import { curl, Empty } from "../../ui/Empty";
import { Fold } from "../../ui/Fold";
import { Filters } from "../../ui/Form";
import { count, counted } from "../../ui/format";
import { Json, JsonPreview } from "../../ui/Json";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Facts, Page } from "../../ui/Page";
import { unquoted } from "../../ui/pasted";
import { SearchProgress } from "../../ui/SearchProgress";
import { Pager, Table, type Column } from "../../ui/Table";
import { Time } from "../../ui/Time";

const pageSize = 50;

export function Keys() {
  const { namespace } = useRoute().params;
  return namespace ? <OfNamespace namespace={namespace} /> : <Namespaces />;
}

function Namespaces() {
  const { name = "", after } = useRoute().params;
  // The route returns all namespaces, so they are filtered and paged here.
  const all = useQuery(() => api.get("/api/v1/resources/kv/namespaces"), []);
  const start = Number(after) || 0;
  return (
    <Page title="Keys" note="What applications keep in the key/value store, by namespace.">
      <Filters filters={[{ name: "name", label: "Namespace contains" }]} />
      <Card>
        <Loaded query={all}>
          {({ namespaces }) => {
            const matches = namespaces.filter(({ namespace }) => namespace.toLowerCase().includes(name.toLowerCase()));
            return (
              <>
                <Table
                  label="Namespaces"
                  rows={matches.slice(start, start + pageSize)}
                  rowKey={(row) => row.namespace}
                  columns={[
                    { title: "Namespace", cell: ({ namespace }) => <a href={href("keys", { namespace })}>{namespace}</a> },
                    { title: "Keys", width: 8, number: true, cell: (row) => count(row.keys) },
                  ]}
                  empty={
                    namespaces.length > 0 ? (
                      <Empty>None of the {counted(namespaces.length, "namespace")} matches.</Empty>
                    ) : (
                      <Empty command={curl("/api/v1/kv/example/customer-7", { value: { items: 3 }, ttlSeconds: 3600 }, "PUT")}>
                        No keys are stored. This stores one for an hour:
                      </Empty>
                    )
                  }
                />
                <Pager next={start + pageSize < matches.length ? start + pageSize : null} />
              </>
            );
          }}
        </Loaded>
      </Card>
    </Page>
  );
}

function OfNamespace({ namespace }: { namespace: string }) {
  const { prefix, contains, expired } = useRoute().params;
  const filter = { namespace, prefix, includeExpired: expired === "show" };
  return (
    <Page title={`Keys in ${namespace}`} above={<a href={href("keys")}>Keys</a>}>
      <Filters
        filters={[
          { name: "contains", label: "Key contains" },
          { name: "prefix", label: "Key starts with" },
          {
            name: "expired",
            label: "Expired keys",
            options: [
              ["", "Hide"],
              ["show", "Show until they are deleted"],
            ],
          },
        ]}
      />
      <Card>{contains ? <Matches filter={filter} contains={unquoted(contains)} /> : <Pages filter={filter} />}</Card>
    </Page>
  );
}

interface KeyFilter {
  namespace: string;
  prefix?: string;
  includeExpired: boolean;
}

const columns: Column<Result<"post", "/api/v1/resources/kv/list">["rows"][number]>[] = [
  {
    title: "Key",
    width: 16,
    cell: ({ key, value }) => (
      <Fold id={key} summary={key}>
        <Facts of={{ Key: key }} />
        <Json value={value} />
      </Fold>
    ),
  },
  { title: "Value", cell: (row) => <JsonPreview value={row.value} /> },
  { title: "Version", width: 7, number: true, cell: (row) => row.version },
  { title: "Changed", width: 9.5, cell: (row) => <Time at={row.updatedAt} relative /> },
  {
    title: "Expires",
    width: 9.5,
    cell: (row) =>
      row.expired ? <Badge tone="neutral">Expired</Badge> : row.expiresAt ? <Time at={row.expiresAt} relative /> : "Never",
  },
];

function Pages({ filter }: { filter: KeyFilter }) {
  const { prefix } = filter;
  const body = { ...filter, after: useRoute().params.after, limit: pageSize };
  const page = useQuery(() => api.post("/api/v1/resources/kv/list", { body, exact: true }), [body]);
  return (
    <Loaded query={page}>
      {({ rows, nextAfter }) => (
        <>
          <Table
            label="Keys"
            rows={rows}
            rowKey={(row) => row.key}
            columns={columns}
            empty={<Empty>{prefix ? "No key starts with this prefix." : "This namespace has no keys."}</Empty>}
          />
          <Pager next={nextAfter} />
        </>
      )}
    </Loaded>
  );
}

function Matches({ filter, contains }: { filter: KeyFilter; contains: string }) {
  const body = { ...filter, contains, limit: matchesPerRun };
  const search = useSearch(
    async (after) => {
      const { rows, nextAfter } = await api.post("/api/v1/resources/kv/list", { body: { ...body, after }, exact: true });
      return { rows, next: nextAfter };
    },
    ({ key }) => key,
    [body],
  );
  return (
    <>
      <SearchProgress search={search} noun="key" />
      <Table label="Keys" rows={search.rows} rowKey={(row) => row.key} columns={columns} empty={null} />
    </>
  );
}
