import type { FunctionComponent } from "preact";
import { DeadLetters } from "../views/dead-letters/DeadLetters";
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

interface View {
  name: string;
  component: FunctionComponent;
  /** The entry in the navigation, if the view has one. */
  label?: string;
  /** The view whose entry is marked instead. */
  parent?: string;
  /** The parameters that name the object shown. If one changes, no data of the previous object stays. */
  subject?: string[];
  access?: Access;
}

export const views: View[] = [
  { name: "", component: Overview, label: "Overview" },
  { name: "queues", component: Queues, label: "Queues" },
  { name: "queue", component: Queue, parent: "queues", subject: ["queue"] },
  { name: "groups", component: Groups, label: "Groups" },
  { name: "group", component: Group, parent: "groups", subject: ["group", "queue"] },
  { name: "webhooks", component: Webhooks, label: "Webhooks" },
  { name: "webhook", component: WebhookPage, parent: "webhooks", subject: ["queue", "group"] },
  { name: "find", component: Find, subject: ["text"] },
  { name: "search", component: Search, label: "Partitions" },
  { name: "partition", component: Partition, parent: "search", subject: ["queue", "partition"] },
  { name: "messages", component: Messages, label: "Messages" },
  { name: "message", component: Message, parent: "messages", subject: ["queue", "partition", "offset"] },
  { name: "dead-letters", component: DeadLetters, label: "Dead letters", subject: ["queue"] },
  { name: "timers", component: Timers, label: "Timers", subject: ["queue"] },
  { name: "schedules", component: Schedules, label: "Schedules", subject: ["queue"] },
  { name: "keys", component: Keys, label: "Keys", subject: ["namespace"] },
  { name: "traces", component: Traces, label: "Traces" },
  { name: "retention", component: Retention, label: "Retention" },
  { name: "streams", component: Streams, label: "Streams" },
  { name: "ephemeral", component: Ephemeral, label: "Ephemeral queues" },
  { name: "tenants", component: Tenants, label: "Tenants", access: "installation-admin" },
  { name: "system", component: System, label: "System", access: "installation" },
];
