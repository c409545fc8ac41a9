export type { HandlerContext } from "./call.js";
export type { Consumer } from "./consumer.js";
export {
  DeliveryTimeoutError,
  ForbiddenError,
  HandlerTimeoutError,
  InvalidInputError,
  LeaseLostError,
  NotFoundError,
  OutcomeUnknownError,
  QueenError,
  QueueFullError,
  RollbackError,
  UnauthenticatedError,
  UnavailableError,
} from "./errors.js";
export type { TlsOptions } from "./http.js";
export { RawJson } from "./json.js";
export type { DeleteOptions, IncrOptions, KeyResult, KeyValue, PutOptions } from "./keys.js";
export type { Limits } from "./limits.js";
export type { Logger } from "./log.js";
export type { Message } from "./message.js";
export { GiveUp, RetryAfter } from "./outcome.js";
export type { MessageOptions, PushItem, PushOptions } from "./outgoing.js";
export { PushManyError, type PushResult } from "./producer.js";
export { Queen, type RequestOptions } from "./queen.js";
export type { QueueOptions } from "./queue-options.gen.js";
export type { BatchHandler, ConsumeOptions, Handler } from "./settings.js";
export type { SqlTransaction } from "./sql.js";
export type { CancelResult, Schedule, ScheduleOptions, Timer, TimerOptions } from "./timers.js";
export type { Transaction, TransactionResult } from "./transaction.js";
export type { QueenOptions } from "./transport.js";
export type { WaitOptions, WaitState } from "./waits.js";
