import type { Schema } from "../../api/client";
import type { Query } from "../../app/query";
import { Empty } from "../../ui/Empty";
import { count, duration } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Stat, Stats } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { percent } from "./percent";

type Statistics = Schema<"PostgresStats">;

const shownTables = 12;

export function Database({ postgres }: { postgres: Query<Statistics> }) {
  return (
    <Loaded query={postgres}>
      {(stats) => (
        <>
          {stats.withheld && <p class="muted small">The server withholds these statistics: {stats.withheld.join(", ")}.</p>}
          <Stats>
            <Stat label="Long queries" note="running now" tone={stats.activeQueries.length > 0 ? "warn" : undefined}>
              {count(stats.activeQueries.length)}
            </Stat>
            <Stat label="Cache hits" note="since the last reset of statistics">
              {percent(stats.databaseCache.cacheHitRatio)}
            </Stat>
            <Stat label="Dead rows" note="waiting for vacuum now">
              {count(stats.deadTuples.reduce((sum, table) => sum + table.deadTuples, 0))}
            </Stat>
            <Stat label="Shared buffers" note={`database ${stats.database}`}>
              {stats.bufferConfig.sharedBuffersSize}
            </Stat>
          </Stats>
          <Card title="Long queries">
            <Table
              label="Long queries"
              rows={stats.activeQueries}
              rowKey={(row) => row.pid}
              columns={[
                { title: "Query", wrap: true, cell: (row) => <code>{row.query ?? "–"}</code> },
                { title: "Running for", width: 8, number: true, cell: (row) => duration(row.duration) },
                { title: "State", width: 10, cell: (row) => row.state ?? "–" },
                {
                  title: "Waits for",
                  width: 12,
                  cell: (row) => (row.waitEvent ? `${row.waitEventType}: ${row.waitEvent}` : "–"),
                },
                { title: "Process id", width: 6.5, number: true, cell: (row) => row.pid },
              ]}
              empty={<Empty>No query has been running for more than a second.</Empty>}
            />
          </Card>
          <Tables stats={stats} />
        </>
      )}
    </Loaded>
  );
}

function Tables({ stats }: { stats: Statistics }) {
  const dead = (name: string) => stats.deadTuples.find(({ table }) => table === name);
  const cache = (name: string) => stats.tableCache.find(({ table }) => table === name);
  const vacuum = (name: string) => stats.autovacuumStatus.find(({ table }) => table === name) ?? dead(name);
  return (
    <Card title="Largest tables" note="If dead rows keep growing, look for a long transaction that holds back vacuum.">
      <Table
        label="Largest tables"
        rows={stats.tableSizes.slice(0, shownTables)}
        rowKey={(row) => row.table}
        columns={[
          { title: "Table", cell: (row) => row.table },
          { title: "Total size", width: 7, number: true, cell: (row) => row.totalSize },
          { title: "Indexes", width: 7, number: true, cell: (row) => row.indexSize },
          { title: "Cache hits", width: 7, number: true, cell: (row) => percent(cache(row.table)?.cacheHitRatio) },
          { title: "Dead rows", width: 7, number: true, cell: (row) => count(dead(row.table)?.deadTuples) },
          {
            title: "Last autovacuum",
            width: 10,
            number: true,
            cell: (row) => <Time at={vacuum(row.table)?.lastAutovacuum} relative />,
          },
        ]}
        empty={<Empty>PostgreSQL reported no tables.</Empty>}
      />
    </Card>
  );
}
