import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { links, useRoute } from "../../app/router";
import { useAllowed } from "../../app/session";
import { curl, Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { count } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Loaded } from "../../ui/Loaded";
import { Card, Page } from "../../ui/Page";
import { Pager, Table, type Column } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { UnknownQueue } from "../queues/UnknownQueue";
import { Endpoint } from "./Endpoint";
import type { Webhook } from "./lookup";
import { StateBadges, SwitchedOff } from "./state";

const columns: Column<Webhook>[] = [
  { title: "Webhook", cell: ({ queue, group }) => <a href={links.webhook(queue, group)}>{group}</a> },
  { title: "Queue", cell: ({ queue }) => <QueueLink queue={queue} /> },
  { title: "State", width: 10, wrap: true, cell: (webhook) => <StateBadges webhook={webhook} /> },
  { title: "Endpoint", cell: ({ url }) => <Endpoint url={url} /> },
  { title: "Under way", width: 6, number: true, cell: ({ inFlight }) => count(inFlight) },
  { title: "Last success", width: 8, number: true, cell: ({ lastSuccessAt }) => <Time at={lastSuccessAt} relative /> },
  { title: "Last error", width: 8, number: true, cell: ({ lastError }) => <Time at={lastError?.at} relative /> },
];

export function Webhooks() {
  const { queue, after } = useRoute().params;
  const page = useQuery(() => api.get("/api/v1/webhooks", { query: { queue, after, limit: 50 } }), [queue, after], 5);
  return (
    <Page
      title="Webhooks"
      note="Consumer groups whose messages Queen delivers to an HTTP endpoint, in order for each partition unless they are unordered."
    >
      {page.data?.enabled === false && <SwitchedOff />}
      <Filters filters={[{ name: "queue", label: "Queue", placeholder: "Exact name" }]} />
      <Card>
        <Loaded query={page}>
          {({ webhooks, next, enabled }) => (
            <>
              <Table
                label="Webhooks"
                rows={webhooks}
                rowKey={(webhook) => JSON.stringify([webhook.queue, webhook.group])}
                columns={columns}
                empty={after ? <Empty>No webhooks are left on this page.</Empty> : <NoWebhooks queue={queue} enabled={enabled} />}
              />
              <Pager next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function NoWebhooks({ queue, enabled }: { queue?: string; enabled: boolean }) {
  const admin = useAllowed("admin");
  const none = queue ? "This queue has no webhooks." : "There are no webhooks.";
  return (
    <>
      {queue && <UnknownQueue queue={queue} />}
      {enabled && admin ? (
        <Empty command={curl("/api/v1/webhooks/example/my-endpoint", { url: "http://127.0.0.1:8080/hook" }, "PUT")}>
          {none} With the name of your queue and the URL of your endpoint, this creates one. Keep the secret in the response,
          which is shown only once:
        </Empty>
      ) : (
        <Empty>
          {none} {!admin && "Creating one needs the role admin."}
        </Empty>
      )}
    </>
  );
}
