import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { Notice } from "../../ui/Page";

/** Warns if a queue does not exist, so that an empty list under a misspelled name is not taken for good news. */
export function UnknownQueue({ queue }: { queue: string }) {
  const { data, outdated } = useQuery(
    () => api.get("/api/v1/resources/queues", { query: { name: queue, sort: "name" } }),
    [queue],
  );
  if (!data || outdated || data.next || data.queues.some(({ name }) => name === queue)) return null;
  return <Notice tone="warn">No queue has the name “{queue}”. Letter case matters.</Notice>;
}
