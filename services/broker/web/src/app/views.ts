import type { FunctionComponent } from "preact";
import { DeadLetters } from "../views/dead-letters/DeadLetters";
import { Defaults } from "../views/defaults/Defaults";
import { Ephemeral } from "../views/ephemeral/Ephemeral";
import { Find } from "../views/find/Find";
import { Group } from "../views/groups/Group";
import { Groups } from "../views/groups/Groups";
import { Keys } from "../views/keys/Keys";
import { Message } from "../views/messages/Message";
import { Messages } from "../views/messages/Messages";
import { Overview } from "../views/overview/Overview";
import { Partition } from "../views/partition/Partition";
import { Search } from "../views/partition/Search";
import { Queue } from "../views/queues/Queue";
import { Queues } from "../views/queues/Queues";
import { Retention } from "../views/retention/Retention";
import { Schedules } from "../views/schedules/Schedules";
import { Streams } from "../views/streams/Streams";
import { System } from "../views/system/System";
import { Tenants } from "../views/tenants/Tenants";
import { Timers } from "../views/timers/Timers";
import { Traces } from "../views/traces/Traces";
import { WebhookPage } from "../views/webhooks/WebhookPage";
import { Webhooks } from "../views/webhooks/Webhooks";
import type { Access } from "./session";

/** The headings of the navigation, in order. The entries under the first have none. */
export const sections = ["", "Queues", "Messages", "Consumers", "Scheduled", "Other stores", "Installation"] as const;

interface View {
  name: string;
  component: FunctionComponent;
  /** The entry in the navigation, if the view has one. */
  entry?: [section: (typeof sections)[number], label: string];
  /** The view whose entry is marked instead. */
  parent?: string;
  /** The parameters that name the object shown. If one changes, no data of the previous object stays. */
  subject?: string[];
  access?: Access;
}

export const views: View[] = [
  { name: "", component: Overview, entry: ["", "Overview"] },
  { name: "find", component: Find, subject: ["text"] },
  { name: "queues", component: Queues, entry: ["Queues", "Queues"] },
  { name: "queue", component: Queue, parent: "queues", subject: ["queue"] },
  { name: "defaults", component: Defaults, entry: ["Queues", "Queue defaults"] },
  { name: "retention", component: Retention, entry: ["Queues", "Retention"] },
  { name: "search", component: Search, entry: ["Messages", "Partitions"] },
  { name: "partition", component: Partition, parent: "search", subject: ["queue", "partition", "ordered"] },
  { name: "messages", component: Messages, entry: ["Messages", "Messages"] },
  { name: "message", component: Message, parent: "messages", subject: ["queue", "partition", "ordered", "offset"] },
  { name: "dead-letters", component: DeadLetters, entry: ["Messages", "Dead letters"], subject: ["queue"] },
  { name: "traces", component: Traces, entry: ["Messages", "Traces"] },
  { name: "groups", component: Groups, entry: ["Consumers", "Groups"] },
  { name: "group", component: Group, parent: "groups", subject: ["group", "queue"] },
  { name: "webhooks", component: Webhooks, entry: ["Consumers", "Webhooks"] },
  { name: "webhook", component: WebhookPage, parent: "webhooks", subject: ["queue", "group"] },
  { name: "streams", component: Streams, entry: ["Consumers", "Streams"] },
  { name: "timers", component: Timers, entry: ["Scheduled", "Timers"], subject: ["queue"] },
  { name: "schedules", component: Schedules, entry: ["Scheduled", "Schedules"], subject: ["queue"] },
  { name: "keys", component: Keys, entry: ["Other stores", "Keys"], subject: ["namespace"] },
  { name: "ephemeral", component: Ephemeral, entry: ["Other stores", "Ephemeral queues"] },
  { name: "tenants", component: Tenants, entry: ["Installation", "Tenants"], access: "installation-admin" },
  { name: "system", component: System, entry: ["Installation", "System"], access: "installation" },
];
