import { api } from "../../api/client";
import { links } from "../../app/router";
import { Action, type Values } from "../../ui/Action";
import { Field, FieldRow, parseField } from "../../ui/Form";
import { duration } from "../../ui/format";
import { HeadersField, readHeaders } from "../../ui/Headers";
import { requireQueue } from "../queues/detail";
import { readOrdered, UnorderedChoice } from "./UnorderedChoice";

interface Props {
  queue: string;
  /** Without it, the dialog asks for one. */
  partition?: string;
  /** False makes the message unordered, unless the user changes that. */
  ordered?: false;
  /** The message to start from. */
  copyOf?: { payload: unknown; transactionId: string; headers?: Record<string, string> };
}

/** Pushes one message to a partition. */
export function PushAction({ queue, partition, ordered, copyOf }: Props) {
  const item = (values: Values) => {
    const transactionId = values.transactionId?.trim() || undefined;
    if (copyOf && transactionId === copyOf.transactionId)
      throw new Error("A copy needs another transaction id than the original.");
    return {
      queue,
      partition: partition ?? (values.partition?.trim() || "Default"),
      ordered: readOrdered(values),
      transactionId,
      payload: parseField("The payload is", values.payload),
      headers: readHeaders(values.headers),
      delayMs: readDelayMs(values.delay),
    };
  };
  return (
    <Action
      label={copyOf ? "Push a copy" : "Push message"}
      title={`Push ${copyOf ? "a copy" : "a message"} to ${partition ?? queue}`}
      access="write-only"
      fields={<Fields askPartition={partition === undefined} ordered={ordered} copyOf={copyOf} />}
      describe={(values) => {
        const message = item(values);
        return (
          <p>
            Adds <strong>1 {message.ordered === false && "unordered "}message</strong> to{" "}
            {message.ordered !== false && "the end of "}partition {message.partition} in {queue}
            {message.delayMs !== undefined && `, after a delay of ${duration(message.delayMs / 1000)}`}.{" "}
            <strong>Every group</strong> of the queue receives it
            {copyOf && ", including those that have processed the original"}.
            {message.delayMs !== undefined && " It cannot be cancelled while it waits."}
          </p>
        );
      }}
      run={async (values) => {
        const message = item(values);
        await requireQueue(queue);
        const [result] = await api.post("/api/v1/push", { body: { items: [message] } });
        switch (result?.status) {
          case "queued":
            if (message.delayMs !== undefined) {
              return `The message was stored with the transaction id ${result.transaction_id}, and reaches its partition in ${duration(message.delayMs / 1000)}.`;
            }
            return (
              <>
                The message was stored, with the transaction id {result.transaction_id}.{" "}
                {partition === undefined && <a href={links.partition(message)}>Open the partition</a>}
              </>
            );
          case "buffered":
            return "The broker has the message on its disk, and stores it when the database is available.";
          case "duplicate":
            throw new Error("Nothing was pushed, because the partition already has a message with this transaction id.");
          default:
            throw new Error(`The push failed. ${result?.detail ?? result?.error ?? ""}`);
        }
      }}
    />
  );
}

/** The broker's limit of ten years. */
const maxDelaySeconds = 315_360_000;

function readDelayMs(text = ""): number | undefined {
  if (!/^(\d+(\.\d+)?)?$/.test(text.trim()) || Number(text) > maxDelaySeconds) {
    throw new Error(`The delay must be a number of seconds from 0 to ${maxDelaySeconds}, or empty.`);
  }
  return Math.round(Number(text) * 1000) || undefined;
}

function Fields({ askPartition, ordered, copyOf }: Pick<Props, "ordered" | "copyOf"> & { askPartition: boolean }) {
  return (
    <>
      {askPartition && (
        <Field label="Partition" help="The key of a customer, order or device. Its messages are delivered in order by default.">
          <input name="partition" placeholder="Default" autocomplete="off" />
        </Field>
      )}
      <Field label="Payload (JSON)">
        <textarea
          name="payload"
          rows={8}
          spellcheck={false}
          defaultValue={JSON.stringify(copyOf ? copyOf.payload : {}, null, 2)}
        />
      </Field>
      <HeadersField headers={copyOf?.headers} />
      <FieldRow>
        <Field label="Transaction id" help="Leave it empty to get a new one.">
          <input name="transactionId" autocomplete="off" />
        </Field>
        <Field label="Delay in seconds" help="Leave it empty to deliver at once.">
          <input name="delay" inputMode="decimal" autocomplete="off" />
        </Field>
      </FieldRow>
      <UnorderedChoice selected={ordered === false} />
    </>
  );
}
