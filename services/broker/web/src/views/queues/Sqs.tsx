// A queue as SQS clients see it.

import type { Schema } from "../../api/client";
import { count, counted } from "../../ui/format";
import { QueueLink } from "../../ui/Links";
import { Card, Stat, Stats } from "../../ui/Page";

export function Sqs({ sqs }: { sqs: Schema<"SQSQueue"> }) {
  const note = (
    <>
      {sqs.fifo ? "FIFO queue. " : "Standard queue. "}
      {sqs.isDeadLetterQueue && "It receives the dead letters of other queues. "}
      {sqs.deadLetterQueue && sqs.maxReceives ? (
        <>
          After {counted(sqs.maxReceives, "receive")}, a message moves to <QueueLink queue={sqs.deadLetterQueue} />.
        </>
      ) : (
        "It has no dead-letter queue."
      )}
    </>
  );
  return (
    <Card title="SQS" note={note}>
      <Stats>
        <Stat label="Visible" note="now">
          {count(sqs.visible)}
        </Stat>
        <Stat label="In flight" note="now">
          {count(sqs.inFlight)}
        </Stat>
        <Stat label="Delayed" note="now">
          {count(sqs.delayed)}
        </Stat>
      </Stats>
    </Card>
  );
}
