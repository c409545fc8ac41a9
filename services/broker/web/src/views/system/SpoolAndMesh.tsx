import { api, type Schema } from "../../api/client";
import { useQuery, type Query } from "../../app/query";
import { Empty } from "../../ui/Empty";
import { count } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Badge, Card, Facts } from "../../ui/Page";
import { Table } from "../../ui/Table";

export function Spool({ spool }: { spool: Query<Schema<"Buffers">> }) {
  return (
    <Card
      title="Spool"
      note="With FILE_BUFFER_DIR set, a broker keeps pushes on its disk while the database is away. These values are those of the broker that responded."
    >
      <Loaded query={spool}>
        {({ pending, failed, dbHealthy }) => (
          <Facts
            of={{
              Database: dbHealthy ? <Badge tone="good">Reachable</Badge> : <Badge tone="bad">Unavailable</Badge>,
              "Messages in the spool": `${count(pending)} now`,
              "Could not be written": `${count(failed)} since the broker started`,
            }}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function Mesh() {
  const mesh = useQuery(() => api.get("/internal/api/shared-state/stats"), [], 15);
  return (
    <Card
      title="Mesh"
      note="Processes tell each other about new messages, so that waiting pops return sooner. Delivery does not depend on it."
    >
      <Loaded query={mesh}>
        {(stats) =>
          "peers" in stats ? <Peers stats={stats} /> : <Empty>This broker has no peers. QUEEN_MESH_PEERS lists them.</Empty>
        }
      </Loaded>
    </Card>
  );
}

function Peers({ stats }: { stats: Schema<"MeshStats"> }) {
  return (
    <>
      <Facts
        of={{
          "Seen from": stats.server_id,
          "Hints since its start": `${count(stats.messages_sent)} sent, ${count(stats.messages_received)} received, ${count(stats.messages_dropped)} dropped`,
          "Failures since its start": `${count(stats.handshake_failures)} handshakes, ${count(stats.signature_failures)} signatures`,
        }}
      />
      <Table
        label="Peers"
        rows={stats.peers}
        rowKey={(row) => `${row.host} ${row.resolved_ip} ${row.port}`}
        columns={[
          { title: "Peer", cell: (row) => `${row.host}:${row.port}` },
          { title: "Address", width: 12, cell: (row) => (row.resolved ? row.resolved_ip : "Not resolved") },
          {
            title: "State",
            width: 9,
            cell: (row) => (row.connected ? <Badge tone="good">Connected</Badge> : <Badge tone="bad">Not connected</Badge>),
          },
        ]}
        empty={<Empty>No peer has been found yet.</Empty>}
      />
    </>
  );
}
