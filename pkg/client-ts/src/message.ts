import { sharedSymbol } from "./brand.js";
import { InvalidInputError } from "./errors.js";

/** A message that a handler gets. */
export interface Message<T = unknown> {
  /** The payload, or what the consumer's `validate` returns for it. An integer beyond 2^53 is a bigint. */
  readonly data: T;
  /** The payload's JSON text, byte for byte. Use it for decimals that `data` has rounded. */
  readonly text: string;
  readonly headers: Record<string, string>;
  readonly id: string;
  readonly queue: string;
  readonly partition: string;
  /** False if it was sent with `ordered: false`. */
  readonly ordered: boolean;
  readonly group: string;
  readonly transactionId: string;
  /** The position in the partition, from 0. Unordered messages are counted separately. */
  readonly offset: number;
  /** Counts from 1. It rises with each retry that the message uses, and with each crash that counts against it. */
  readonly attempt: number;
  readonly createdAt: Date;
  /** The original, if this is a replayed dead letter. */
  readonly replayOf?: { id: string; transactionId: string };
  /** The subject of the sender's token. */
  readonly producerSub?: string;
}

/** A message as a pop returns it. */
export interface Popped {
  id: string;
  data: unknown;
  headers?: Record<string, string>;
  partition: string;
  partitionId: string;
  ordered?: false;
  consumerGroup: string;
  leaseId: string;
  transactionId: string;
  offset: number;
  attempt?: number;
  deliveryAttempt?: number;
  suspect?: boolean;
  createdAt: string;
  replayOf?: Message["replayOf"];
  producerSub?: string | null;
}

export interface Ack {
  partitionId: string;
  transactionId: string;
  offset: number;
  leaseId: string;
  status: "completed" | "failed" | "retry" | "dlq" | "unprocessable";
  error?: string;
  delayMs?: number;
}

export function ackOf({ partitionId, transactionId, offset, leaseId }: Popped, status: Ack["status"]): Ack {
  return { partitionId, transactionId, offset, leaseId, status };
}

/** A broker omits `attempt` on a first delivery. */
export const attemptOf = (popped: Popped): number => popped.attempt ?? popped.deliveryAttempt ?? 1;

/** Where a message came from. */
export interface Source {
  readonly queue: string;
  textOf(popped: Popped): string;
  /** A handler acknowledges the message itself. `committed` is false until that is known to have succeeded. */
  noteOwnAck?(popped: Popped, committed: boolean): void;
  /** The same for an open SQL transaction. The ack of `earlier` has committed, or is in the same transaction. */
  noteSqlAck?(popped: Popped, earlier: Popped | undefined): void;
  /**
   * From now on, only the handler's own transaction may complete the message. It returns an earlier message of the call
   * whose ack is not known to have committed. An ack of this one would complete that too.
   */
  expectAck?(popped: Popped): Popped | undefined;
  /** Throws unless the group has passed the message. */
  requireCommitted?(popped: Popped): Promise<void>;
}

export interface Origin {
  popped: Popped;
  source: Source;
}

/** Unlike a private field, a property is visible to another copy of the package and through a proxy. */
const ORIGIN = sharedSymbol("origin 1");

/** Returns what a handler's own ack needs. */
export function originOf(message: Message): Origin {
  const origin = (message as unknown as Record<symbol, Origin | undefined> | undefined)?.[ORIGIN];
  if (origin) return origin;
  throw new InvalidInputError("an ack needs the message that the handler was given, and not a copy or its data");
}

export class Delivered<T> implements Message<T> {
  readonly headers;
  readonly id;
  readonly queue;
  readonly partition;
  readonly ordered;
  readonly group;
  readonly transactionId;
  readonly offset;
  readonly attempt;
  readonly createdAt;
  readonly replayOf;
  readonly producerSub;

  constructor(
    readonly data: T,
    popped: Popped,
    source: Source,
  ) {
    this.headers = { ...popped.headers };
    this.id = popped.id;
    this.queue = source.queue;
    this.partition = popped.partition;
    this.ordered = popped.ordered !== false;
    this.group = popped.consumerGroup;
    this.transactionId = popped.transactionId;
    this.offset = popped.offset;
    this.attempt = attemptOf(popped);
    this.createdAt = new Date(popped.createdAt);
    this.replayOf = popped.replayOf;
    this.producerSub = popped.producerSub ?? undefined;
    Object.defineProperty(this, ORIGIN, { value: { popped, source } });
  }

  get text(): string {
    const { popped, source } = originOf(this);
    return source.textOf(popped);
  }
}
