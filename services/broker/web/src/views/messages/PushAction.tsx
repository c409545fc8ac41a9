import { api } from "../../api/client";
import { links } from "../../app/router";
import { Action, type Values } from "../../ui/Action";
import { Field, parseField } from "../../ui/Form";
import { HeadersField, readHeaders } from "../../ui/Headers";

interface Props {
  queue: string;
  /** Without it, the dialog asks for one. */
  partition?: string;
  /** The message to start from. */
  copyOf?: { payload: unknown; transactionId: string; headers?: Record<string, string> };
}

/** Pushes one message to a partition. */
export function PushAction({ queue, partition, copyOf }: Props) {
  const item = (values: Values) => {
    const transactionId = values.transactionId?.trim() || undefined;
    if (copyOf && transactionId === copyOf.transactionId)
      throw new Error("A copy needs another transaction id than the original.");
    return {
      queue,
      partition: partition ?? (values.partition?.trim() || "Default"),
      transactionId,
      payload: parseField("The payload is", values.payload),
      headers: readHeaders(values.headers),
    };
  };
  return (
    <Action
      label={copyOf ? "Push a copy" : "Push message"}
      title={`Push ${copyOf ? "a copy" : "a message"} to ${partition ?? queue}`}
      access="write-only"
      fields={<Fields askPartition={partition === undefined} copyOf={copyOf} />}
      describe={(values) => (
        <p>
          Adds <strong>1 message</strong> to the end of partition {item(values).partition} in {queue}.{" "}
          <strong>Every group</strong> of the queue receives it{copyOf && ", including those that have processed the original"}.
        </p>
      )}
      run={async (values) => {
        const message = item(values);
        const [result] = await api.post("/api/v1/push", { body: { items: [message] } });
        switch (result?.status) {
          case "queued":
            return (
              <>
                The message was stored, with the transaction id {result.transaction_id}.{" "}
                {partition === undefined && <a href={links.partition(queue, message.partition)}>Open the partition</a>}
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

function Fields({ askPartition, copyOf }: Pick<Props, "copyOf"> & { askPartition: boolean }) {
  return (
    <>
      {askPartition && (
        <Field label="Partition" help="The key of a customer, order or device. Its messages are delivered in order.">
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
      <Field label="Transaction id" help="Leave it empty to get a new one.">
        <input name="transactionId" autocomplete="off" />
      </Field>
    </>
  );
}
