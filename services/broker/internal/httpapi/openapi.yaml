openapi: 3.1.0
info:
  title: Queen
  version: "1"
  summary: A partitioned message queue on PostgreSQL.
  description: |
    Every route of a broker. The path is the only version marker. The dashboard's files, at `/`
    and below `/assets/`, are not listed.

    - Bodies are JSON whatever `Content-Type` says: UTF-8, or UTF-16 with a byte order mark. They
      may have a `Content-Encoding` of gzip or zstd.
    - Names and words may be in any letter case, snake_case or kebab-case, and whole numbers and
      booleans may be strings. A `limit` above its maximum is lowered to it. The schemas give the documented forms.
    - A time is RFC 3339 (also with a blank for `T`, or without seconds, zone or time of day), an
      HTTP date, epoch seconds or milliseconds, `now`, or an age such as `5m ago`.
    - An unknown name or word is a 400. Only a `GET` that changes nothing passes over an unknown
      parameter, and reports it in the response header `Queen-Warning`.
    - Names in paths are percent-decoded once, after routing: a slash inside a name is
      sent as `%2F`.
    - Routes with GET also serve HEAD, except those that pop.
    - An unknown route returns 404 `{"error":"Not Found","code":"no_such_route"}`. A method
      that a known path does not support returns 405 with `Allow`.
    - Every 204 has neither a body nor headers that describe one.
    - 429 means that nothing was stored, and that the request may be sent again after
      `Retry-After`.
    - A request other than GET or HEAD is carried out even if its client closes the connection. A read
      or a pop is cancelled instead, with status 499.
    - `x-queen-access` of an operation is the role that it needs where
      authentication is on. `public` needs no token; `read-only` takes the roles read-only,
      read-write and admin; `write-only` takes write-only, read-write and admin;
      `read-write` takes read-write and admin; `admin` takes admin.
    - With tenancy on, a request belongs to the tenant in its token or in the header `x-queen-tenant`.
      The header is a 400 if it is not one UUID, or if it names another than the default tenant without tenancy.
      Only the default tenant may use the routes that cover all tenants, and with `JWT_TENANT_CLAIM` only its admins.
    - With `QUEEN_TENANCY_HEADER`, a request that names no tenant is a 400 with the code `tenant_header_missing`,
      on `/auth/me` and on every route that is not `public`.
    - With authentication off, every route returns 403 to a browser's request from another site (code `cross_site_request`),
      and on loopback to a request for an unknown host name (code `host_not_allowed`).
    - Every route that reads a token returns 503 with the code `jwks_unavailable` if the token's key is
      unknown and the JWKS cannot be fetched now. The request had no effect.
    - Every route that belongs to a tenant returns 503 with the code `tenant_suspended` while that tenant is suspended.
      The request had no effect, unless it works in several steps, as a purge does, and had begun before.
    - With authentication on, an unknown route or method is treated as `read-write`.
    - `x-queen-rest-of-path` marks a path parameter that may contain unescaped slashes.
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: /
    description: The broker that serves this document
security:
  - bearer: []
  - {} # authentication is off
tags:
  - {name: messages, description: 'Push, pop and acknowledge; leases and transactions.'}
  - {name: queues, description: Queues with their options and statistics.}
  - {name: consumer groups, description: Consumer groups and their cursors.}
  - {name: dead letters, description: Messages that could not be processed.}
  - {name: browsing, description: Stored messages.}
  - {name: traces, description: Events that consumers record about messages.}
  - {name: figures, x-displayName: statistics, description: Time series about queues and brokers.}
  - {name: keys, description: Key/value state.}
  - {name: timers, description: Messages that are delivered later.}
  - {name: schedules, description: Messages that are pushed by a cron expression or at an interval.}
  - {name: webhooks, description: Consumer groups whose messages Queen delivers to an HTTP endpoint.}
  - {name: streams, description: 'Stream queries, their state and their cycles.'}
  - {name: ephemeral, description: Queues in the memory of brokers.}
  - {name: system, description: Switches and shared state; for operators.}
  - {name: operations, description: Health and metrics.}
  - {name: internal, description: Routes for other brokers and for operators.}

paths:
  /api/v1/push:
    post:
      operationId: push
      summary: Store messages
      description: |
        The first message for a queue or a partition creates it. Messages of one partition keep
        their order. A 201 may contain `failed` items next to stored ones, so check the `status`
        of each.

        A payload is stored byte for byte, with repeated keys, numbers of any size and unpaired surrogate escapes. One item with
        invalid headers makes the whole request a 400. A request's messages for one partition are committed together, up to 8 MiB
        after compression or one larger message. More takes several commits, in order, between which other brokers can write.

        If the broker loses the database's response, it looks for the messages and stores only the missing ones, whatever the dedup window.

        A queue that has reached its `maxSize` rejects the whole request, including duplicates and items for other queues. Each broker
        counts the queue's pending messages every 8 seconds, and every second from half the bound, so the queue can exceed it by what is pushed
        in between. A count that takes over 50 ms is repeated less often, and one that is older than 15 seconds is not used. Delayed items
        count from their push. Timers, `queen.send`, replays and the drain of the spool are never rejected. Nor is a transaction or a stream
        cycle that consumes from the full queue; any other is rejected as a whole, and keeps its lease.
      tags: [messages]
      x-queen-access: write-only
      parameters:
        - {$ref: '#/components/parameters/traceparent'}
        - {$ref: '#/components/parameters/tracestate'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PushRequest'}
            example: {items: [{queue: orders, partition: customer-7, transactionId: order-17, payload: {item: book}}]}
      responses:
        "201":
          description: One result for each item, in request order.
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/PushResult'}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/OverloadedOrFull'}
        "500":
          description: The broker or its database failed; or push maintenance is on without a spool, and every item is `failed`.
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: '#/components/schemas/Error'}
                  - {type: array, items: {$ref: '#/components/schemas/PushResult'}}
        "503":
          description: The database is unavailable or in maintenance, no spool can take the messages, and every item is `failed`. Send the request again, with the same transaction ids.
          headers:
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
          content:
            application/json:
              schema: {anyOf: [{type: array, items: {$ref: '#/components/schemas/PushResult'}}, {$ref: '#/components/schemas/NotAdmitted'}]}

  /api/v1/pop:
    get:
      operationId: popDiscover
      summary: Pop from the queues with a label
      description: |
        Pops from any queue with the given namespace and task. At least one of the two is
        required; if both are given, both must match.
      tags: [messages]
      x-queen-access: read-write
      parameters:
        - name: namespace
          in: query
          description: Exact namespace of the queues.
          schema: {type: string, maxLength: 255}
        - name: task
          in: query
          description: Exact task of the queues.
          schema: {type: string, maxLength: 255}
        - {$ref: '#/components/parameters/batch'}
        - {$ref: '#/components/parameters/partitions'}
        - {$ref: '#/components/parameters/autoAck'}
        - {$ref: '#/components/parameters/commitOnDelivery'}
        - {$ref: '#/components/parameters/wait'}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/leaseSeconds'}
        - {$ref: '#/components/parameters/consumerGroup'}
        - {$ref: '#/components/parameters/subscriptionMode'}
        - {$ref: '#/components/parameters/subscriptionFrom'}
        - {$ref: '#/components/parameters/conflation'}
        - {$ref: '#/components/parameters/concurrent'}
        - {$ref: '#/components/parameters/unorderedBatch'}
        - {$ref: '#/components/parameters/workerName'}
        - {$ref: '#/components/parameters/autopilot'}
      responses:
        "200": {$ref: '#/components/responses/Popped'}
        "204": {$ref: '#/components/responses/NothingToDeliver'}
        "400":
          description: An invalid parameter, or neither `namespace` nor `task`.
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/Error'}
                  - {$ref: '#/components/schemas/NoLabels'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "409": {$ref: '#/components/responses/WebhookGroup'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/pop/queue/{queue}:
    get:
      operationId: popQueue
      summary: Pop from a queue
      description: |
        The broker chooses the partitions. The first pop of a group registers it with the queue
        and fixes its starting position. An unknown queue is created empty.
      tags: [messages]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/batch'}
        - {$ref: '#/components/parameters/partitions'}
        - {$ref: '#/components/parameters/autoAck'}
        - {$ref: '#/components/parameters/commitOnDelivery'}
        - {$ref: '#/components/parameters/wait'}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/leaseSeconds'}
        - {$ref: '#/components/parameters/consumerGroup'}
        - {$ref: '#/components/parameters/subscriptionMode'}
        - {$ref: '#/components/parameters/subscriptionFrom'}
        - {$ref: '#/components/parameters/conflation'}
        - {$ref: '#/components/parameters/concurrent'}
        - {$ref: '#/components/parameters/unorderedBatch'}
        - {$ref: '#/components/parameters/workerName'}
        - {$ref: '#/components/parameters/autopilot'}
      responses:
        "200": {$ref: '#/components/responses/Popped'}
        "204": {$ref: '#/components/responses/NothingToDeliver'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "409": {$ref: '#/components/responses/WebhookGroup'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/pop/queue/{queue}/partition/{partition}:
    get:
      operationId: popPartition
      summary: Pop from one partition
      description: |
        Does not subscribe the group to the queue. It creates a missing partition only for a group that
        starts with new messages, so that the group gets the first one.
        With an empty partition name this is a pop from the queue.
      tags: [messages]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
        - name: partition
          in: path
          required: true
          description: Name of the partition; at most 1024 bytes.
          x-queen-rest-of-path: true
          schema: {type: string}
        - {$ref: '#/components/parameters/batch'}
        - {$ref: '#/components/parameters/autoAck'}
        - {$ref: '#/components/parameters/commitOnDelivery'}
        - {$ref: '#/components/parameters/wait'}
        - {$ref: '#/components/parameters/timeout'}
        - {$ref: '#/components/parameters/leaseSeconds'}
        - {$ref: '#/components/parameters/consumerGroup'}
        - {$ref: '#/components/parameters/subscriptionMode'}
        - {$ref: '#/components/parameters/subscriptionFrom'}
        - {$ref: '#/components/parameters/concurrent'}
        - {$ref: '#/components/parameters/unorderedBatch'}
        - {$ref: '#/components/parameters/workerName'}
      responses:
        "200": {$ref: '#/components/responses/Popped'}
        "204": {$ref: '#/components/responses/NothingToDeliver'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "409": {$ref: '#/components/responses/WebhookGroup'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/fetch:
    post:
      operationId: fetch
      summary: Read partitions from an offset
      description: |
        Takes no lease, moves no cursor and creates nothing. With `maxWaitMs`, it waits until an
        entry has records or an error. A response holds at most 16 MiB of records, or one larger
        record; the entries take turns when they do not all fit. A partition that does not exist
        yet reads as empty. The call is cancelled if its client closes the connection.

        An entry without records has reached the end only if its offset equals `highWatermark`. One that cannot be read has an `error`:

        - `UNKNOWN_TOPIC_OR_PARTITION`: the queue does not exist. Create it if you want to wait for its first message.
        - `PARTITION_REPLACED`: the partition with the entry's `partitionId` was removed, and offsets start again. Continue at `logStartOffset`, with the `partitionId` of this result if it has one.
        - `OFFSET_OUT_OF_RANGE`: continue at `logStartOffset` or `highWatermark`.
        - `encryption_key_missing`, `segment_corrupt`: the message at the offset cannot be read. The records before it were returned.

        Replays for one group are left out, so offsets can have gaps. `delayedProcessing` hides messages as it does from pops, and
        `highWatermark` includes them. Leases, pauses, halts, conflation and `windowBuffer` have no effect. A response reads at most 16,384 segments.

        A wait holds no database connection, and also ends when the token expires or the broker stops. A write in the broker's mesh ends it
        at once, and any other within a second. It counts as 4 pops against `QUEEN_MAX_PARKED_POPS`, and as one more for every 8 entries.
      tags: [messages]
      x-queen-access: read-only
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/FetchRequest'}
            example: {entries: [{queue: orders, partition: customer-7, offset: 0}]}
      responses:
        "200":
          description: One result for each entry, in request order.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fetched'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/ack:
    post:
      operationId: ack
      summary: Acknowledge one message
      description: |
        Moves the cursor of the group, so all earlier messages of the partition are acknowledged
        too. If one of those is then reported as not completed, it becomes a dead letter. A rejected acknowledgement is also a 200.
      tags: [messages]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/AckRequest'}
      responses:
        "200": {$ref: '#/components/responses/Acknowledged'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAcknowledged'}

  /api/v1/ack/batch:
    post:
      operationId: ackBatch
      summary: Acknowledge messages of one group
      description: The group is given at the top level or in each item. An item that contradicts the top level is a 400.
      tags: [messages]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/AckBatchRequest'}
      responses:
        "200": {$ref: '#/components/responses/Acknowledged'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAcknowledged'}

  /api/v1/lease/{leaseId}/extend:
    post:
      operationId: extendLease
      summary: Extend a lease
      description: |
        Extends the lease on all of its partitions and never shortens it. An expired lease is not
        renewed, and `success` is false. A body without `seconds` selects the default.

        Prefer the broker that served the pop, because any other has to search all cursors for the lease.
      tags: [messages]
      x-queen-access: read-write
      parameters:
        - name: leaseId
          in: path
          required: true
          description: The `leaseId` of a pop.
          schema: {type: string}
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                seconds: {type: integer, minimum: 1, default: 60, description: Counted from now.}
      responses:
        "200":
          description: The result of the extension.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ExtendResult'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/leases/check:
    post:
      operationId: checkLeases
      summary: Ask whether the work on leased partitions should go on
      description: |
        A consumer of long batches learns from this of a pause, a seek, a skip or a purge. It changes no lease. After `queen.ack`,
        a check lets other consumers use a place of `maxRunning` at once.

        With `held`, go on. With `paused`, acknowledge what is done and hand the next message back with the status `retry`. With `ended`,
        drop the partition's remaining messages.
      tags: [messages]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [leases]
              properties:
                leases: {type: array, maxItems: 1000, items: {$ref: '#/components/schemas/PartitionLease'}}
      responses:
        "200":
          description: The states, in the order of the request.
          content:
            application/json:
              schema:
                type: object
                required: [states]
                properties:
                  states: {type: array, items: {$ref: '#/components/schemas/LeaseState'}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/leases/shorten:
    post:
      operationId: shortenLeases
      summary: Hand back the unordered messages behind one that takes long
      description: |
        Each lease ends after the message at `offset`, which stays leased. The later messages with its `partitionId` go to other
        consumers at once, and do not count as delivered. A lease of ordered messages gets 400.

        With `locked`, a transaction with `queen.ack` holds the messages; try again later. With `ended`, drop them all.
      tags: [messages]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [leases]
              properties:
                leases:
                  type: array
                  maxItems: 1000
                  items:
                    allOf:
                      - {$ref: '#/components/schemas/PartitionLease'}
                      - type: object
                        required: [offset]
                        properties:
                          offset: {type: integer, format: int64, minimum: 0}
      responses:
        "200":
          description: The states, in the order of the request.
          content:
            application/json:
              schema:
                type: object
                required: [states]
                properties:
                  states: {type: array, items: {type: string, enum: [shortened, locked, ended]}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/leases/isolate:
    post:
      operationId: isolateLease
      summary: Declare that a suspect is the only message being handled
      description: |
        For consumers that pop with `concurrent=true`. If the state is `held`, an expiry of the lease now
        counts towards the message's `maxDeliveries`. A lease with several messages in the partition gets 400.

        A process that goes on with other queues sends `shared`. An expiry then counts too, but never gives the message up. If the next one would,
        the response has `mustRunAlone` and nothing has changed: stop the other queues as well, and send the request again without `shared`.
      tags: [messages]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: A popped message is valid as it is.
              required: [leaseId, partitionId]
              properties:
                leaseId: {type: string}
                partitionId: {type: string, format: uuid}
                consumerGroup: {type: string, description: The default is `__QUEUE_MODE__`.}
                shared: {type: boolean, description: Messages of other queues run beside it.}
                stopping: {type: boolean, description: "The process has begun to stop and may be killed, so an expiry no longer counts. It excludes `shared`."}
      responses:
        "200":
          description: The state of the lease.
          content:
            application/json:
              schema:
                type: object
                required: [state]
                properties:
                  state: {$ref: '#/components/schemas/LeaseState'}
                  mustRunAlone: {const: true, description: "This may be the message's last delivery, so it was not isolated."}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/transaction:
    post:
      operationId: transaction
      summary: Push, acknowledge, and change keys and timers in one transaction
      description: |
        Either all operations are applied or none. A transaction that was rolled back is a 200 with
        `success: false`, a `reason` and no results.
      tags: [messages]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/traceparent'}
        - {$ref: '#/components/parameters/tracestate'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TransactionRequest'}
      responses:
        "200":
          description: Processed; `success` tells whether it was committed.
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/TransactionCommitted'}
                  - {$ref: '#/components/schemas/TransactionRefused'}
        "400": {$ref: '#/components/responses/TransactionNotTaken'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/TransactionNotTaken'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429":
          description: A rate limit is exceeded, a queue has reached its `maxSize` (`queue_full`), or the broker is overloaded. Nothing was stored.
          headers:
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/TransactionRefused'}
                  - {$ref: '#/components/schemas/Error'}
        "500": {$ref: '#/components/responses/Failure'}
        "503":
          description: The database is unavailable, or keys and timers cannot be changed now. Nothing was stored.
          headers:
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/TransactionRefused'}
                  - {$ref: '#/components/schemas/Error'}

  /streams/v1/queries:
    post:
      operationId: registerStreamQuery
      summary: Register a stream query, or reset its state
      tags: [streams]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/StreamQueryRequest'}
      responses:
        "200":
          description: The query is registered.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StreamRegistered'}
        "400": {$ref: '#/components/responses/StreamBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403":
          description: The tenant has no grant or has reached its cap, or the token lacks the role.
          content:
            application/json:
              schema: {anyOf: [{$ref: '#/components/schemas/StreamNotRegistered'}, {$ref: '#/components/schemas/Forbidden'}]}
        "408": {$ref: '#/components/responses/TooSlow'}
        "409":
          description: The query is registered with another `config_hash`, and `reset` is not set.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StreamNotRegistered'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    get:
      operationId: listStreamQueries
      summary: List stream queries with the size of their state
      tags: [streams]
      x-queen-access: read-only
      parameters:
        - {name: limit, in: query, description: The size of the page., schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: after, in: query, description: The `next` of the previous page., schema: {type: string}}
      responses:
        "200":
          description: A page of queries, in byte order of their names.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StreamQueries'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /streams/v1/queries/{name}:
    delete:
      operationId: deleteStreamQuery
      summary: Delete a stream query and its state
      description: |
        A deletion or a reset removes 50,000 rows in each transaction, while cycles fail and reads return nothing. Repeat one that was
        interrupted. The query's consumer group stays.
      tags: [streams]
      x-queen-access: admin
      parameters:
        - {name: name, in: path, required: true, description: The name of the query., schema: {type: string}}
      responses:
        "200":
          description: The query does not exist any more; `deleted` tells whether it did.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StreamDeleted'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /streams/v1/state/get:
    post:
      operationId: getStreamState
      summary: Read the state of a query in one partition
      tags: [streams]
      x-queen-access: read-only
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/StreamStateRequest'}
      responses:
        "200":
          description: The rows that pass all filters, in byte order of their keys. An unknown query has none.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StreamState'}
        "400": {$ref: '#/components/responses/StreamBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: With tenancy on, the partition is missing or is another tenant's.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413":
          description: The state exceeds 16 MiB, with the code `state_too_large`, or the body is too large.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /streams/v1/cycle:
    post:
      operationId: streamCycle
      summary: Write state, push to sinks and acknowledge the source in one transaction
      description: |
        An ack that is `completed` moves the cursor to the message that it names, or else past the whole batch. The lease ends, unless `release_lease` is false.
        With `retry`, state and sink messages are committed and the batch is delivered again. `failed` is the same for a cycle that writes nothing, and a 400 for any other. Neither uses a retry.

        A partial ack without an `offset` means the message that is `count` places after the cursor, if it has the `transactionId`, and otherwise
        the first unacknowledged one that has it. If it names no single message, the broker compares the request with the latest 64 of the lease.
        An equal one that writes something fails with `already_committed`. One that writes nothing acknowledges the next `count` messages.

        Sink messages are encrypted and deduplicated like pushes, and a duplicate skips only its own item. Cycles continue during push maintenance.
        State is limited to 16 MiB in a read or a cycle, where a row counts as at least 64 bytes; more is a 413 with `state_too_large`. Keys and
        values must not contain `\u0000` or unpaired surrogates.
      tags: [streams]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/StreamCycleRequest'}
      responses:
        "200":
          description: Processed; `success` tells whether it was committed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StreamCycle'}
        "400": {$ref: '#/components/responses/StreamBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: With tenancy on, the partition is missing or is another tenant's.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413":
          description: The state exceeds 16 MiB, with the code `state_too_large`, or the body is too large.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/OverloadedOrFull'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/configure:
    post:
      operationId: configure
      summary: Create a queue, or set its options
      description: |
        Replaces all options, so an omitted option gets its default. But an omission never starts or shortens a retention, and ends no protection: an existing
        queue keeps `partitionIdleSeconds`, halting, `maxSize`, `maxDeliveries`, dead letters and a longer dedup window.
        With `mode: merge` every omitted option keeps its value. In both modes `null` selects the default. Those of `/api/v1/queue-defaults` come before
        the built-in ones. Options may be given next to `queue` if there is no `options` object. An unknown member or option is a 400.

        An option that has no effect beside the others gets a warning, such as a retention time without `retentionEnabled`.
        Other brokers see a change with the next hint, or within 30 seconds.

        A broker without a key rejects switching `encryptionEnabled` on. This call never switches it off, also not in a new queue whose defaults
        have it: `false` and `null` get a warning.
      tags: [queues]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ConfigureRequest'}
            example: {queue: orders, options: {leaseTime: 45, retryLimit: 2}}
      responses:
        "200":
          description: The queue with its new options.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Configured'}
        "400":
          description: An invalid body or option. Nothing was written.
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/Error'}
                  - {$ref: '#/components/schemas/InvalidOption'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/queue-defaults:
    get:
      operationId: getQueueDefaults
      summary: Read the defaults of new queues
      tags: [queues]
      x-queen-access: read-only
      responses:
        "200":
          description: The defaults that apply to the tenant.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueDefaults'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    put:
      operationId: setQueueDefaults
      summary: Set the defaults of new queues
      description: |
        Replaces the tenant's defaults. Every queue that is created afterwards gets them, by whatever call, and so does an
        option that `/configure` omits or sets to null. Existing queues do not change. The installation's defaults apply to
        the options that these omit. `encryptionEnabled` stays on unless it is `false`, and a broker without a key rejects switching it on.
      tags: [queues]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [options]
              properties:
                options: {$ref: '#/components/schemas/QueueOptionsRequest'}
            example: {options: {retryLimit: 10, retryDelay: 2000, retryBackoff: 2}}
      responses:
        "200":
          description: The new defaults.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueDefaults'}
        "400":
          description: An invalid body or option. Nothing was written.
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/Error'}
                  - {$ref: '#/components/schemas/InvalidOption'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: deleteQueueDefaults
      summary: Remove the tenant's defaults of new queues
      description: Existing queues do not change.
      tags: [queues]
      x-queen-access: read-write
      responses:
        "200":
          description: The defaults that apply now, which are those of the installation if it has any.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueDefaults'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/queues:
    get:
      operationId: listQueues
      summary: List the queues
      description: |
        By default all queues are listed by name. The counts of partitions and retained messages are
        live, and so is the count of segments unless there are too many. The other values date
        from the last refresh of the statistics.

        With `sort`, `name` or `after`, the response is one page, and all its values date from the
        last refresh of the statistics. Only then has `limit` a default and a maximum, and `offset` does not apply.
      tags: [queues]
      x-queen-access: read-only
      parameters:
        - name: stats
          in: query
          description: '`cached` omits the live counts.'
          schema: {type: string, enum: [live, cached], default: live}
        - name: sort
          in: query
          description: By name, or the largest value first. `lag` is `lagSeconds`, and `size` is `retainedBytes`.
          schema: {type: string, enum: [name, pending, lag, deadLetters, size, partitions], default: name}
        - {$ref: '#/components/parameters/nameContains'}
        - {$ref: '#/components/parameters/namespace'}
        - {$ref: '#/components/parameters/task'}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/offset'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: The queues, and the storage used by keys and timers.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueList'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/queues/{queue}:
    parameters:
      - {$ref: '#/components/parameters/queueInPath'}
    get:
      operationId: getQueue
      summary: Show a queue with its options and partitions
      description: At most 10,000 partitions are listed.
      tags: [queues]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/includePartitions'}
      responses:
        "200":
          description: The queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueDetail'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: deleteQueue
      summary: Delete a queue and its contents
      description: |
        The queue disappears at once, with its messages, staged messages, timers, schedules, cursors, webhooks, dead letters, traces and stream state. The
        maintainer removes the rows of a large queue afterwards. An unknown queue is not an error.

        Pauses, statistics and retention history go too, and stream queries stay. A concurrent push either commits before the deletion or
        creates a new queue; PostgreSQL may then log `vanished mid-push`. The call itself deletes the rows of a queue with up to 1,000 partitions,
        5,000 other rows and 32 MiB. The encryption keys of a larger one count as needed until the maintainer has finished.
      tags: [queues]
      x-queen-access: admin
      responses:
        "200":
          description: Whether the queue existed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueDeleted'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/queues/{queue}/encryption:
    delete:
      operationId: endEncryption
      summary: End the encryption of a queue
      description: |
        Switches `encryptionEnabled` off, so that new payloads are stored in the clear. What is stored stays encrypted and still needs
        its key. If the defaults of new queues encrypt, a `/configure` that omits the option switches it on again.
        It also works for a deleted queue that encrypted, whose name otherwise passes the option on to the next queue.
      tags: [queues]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
      responses:
        "200":
          description: The queue does not encrypt.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EncryptionEnded'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/queues/{queue}/purge:
    post:
      operationId: purgeQueue
      summary: Delete the messages of a queue or a partition
      description: |
        Deletes what was written before the call began, and ends the leases, retry delays and halts
        on those messages. Options, groups, pauses and the dedup window stay, and offsets keep
        rising. It works in short transactions, so repeat a call that failed.
      tags: [queues]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                partition: {type: string, minLength: 1, description: Purges only this partition.}
                deadLetters: {type: boolean, default: false, description: Also deletes dead letters.}
                traces: {type: boolean, default: false, description: Also deletes traces.}
                dryRun: {type: boolean, default: false, description: Only counts.}
            example: {dryRun: true}
      responses:
        "200":
          description: What was deleted, or in a dry run what would be.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Purged'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/queues/{queue}/depth:
    get:
      operationId: getQueueDepth
      summary: Show the backlog of a queue
      description: For its slowest group, or for `group`. Live; at most 10,000 partitions are listed.
      tags: [queues]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
        - name: group
          in: query
          description: Shows the backlog of this group. Where it has neither a cursor nor a subscription, the whole partition counts.
          schema: {type: string}
        - {name: consumerGroup, in: query, description: 'Another name for `group`.', schema: {type: string}}
        - {$ref: '#/components/parameters/includePartitions'}
      responses:
        "200":
          description: The depth.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueDepth'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/queues/{queue}/sqs:
    parameters:
      - {$ref: '#/components/parameters/queueInPath'}
    get:
      operationId: getSQSDefinition
      summary: Show the attributes and tags of an SQS queue
      description: Attributes that have their default are omitted, except `MessageRetentionPeriod`.
      tags: [queues]
      x-queen-access: read-only
      responses:
        "200":
          description: The attributes and tags.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SQSDefinition'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    put:
      operationId: putSQSDefinition
      summary: Make a queue an SQS queue, or replace its attributes and tags
      description: |
        It creates or adopts the queue as CreateQueue does, also on a broker without the SQS port. An omitted attribute
        returns to its default, except `MessageRetentionPeriod`, `RedrivePolicy`, `RedriveAllowPolicy`, and a FIFO queue's `DelaySeconds`,
        `ContentBasedDeduplication` and `DeduplicationScope`. `null` or `""` returns any attribute to its default.
      tags: [queues]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SQSDefinition'}
            example: {attributes: {VisibilityTimeout: "60"}, tags: {team: shop}}
      responses:
        "200":
          description: The attributes and tags, as a GET returns them.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SQSDefinition'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/queues/{queue}/partitions/{partition}:
    get:
      operationId: getPartition
      summary: Show a partition and the position of each group in it
      description: Live. A group that reads the queue but has no cursor here yet is shown where its first pop would start.
      tags: [queues]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/partitionInPath'}
        - {$ref: '#/components/parameters/ordered'}
      responses:
        "200":
          description: The partition.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PartitionDetail'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/partitions:
    get:
      operationId: findPartitions
      summary: Find partitions by name, or list those of a queue
      description: |
        Live. Sorted by name and then by queue, so exact matches come first. At least one of `name`,
        `contains` and `queue` is required. An unknown queue has no partitions.
      tags: [queues]
      x-queen-access: read-only
      parameters:
        - name: name
          in: query
          description: Only partitions whose name is this text or starts with it. Letter case matters.
          schema: {type: string}
        - name: contains
          in: query
          description: |
            Only partitions whose name contains this plain text in any letter case. It excludes `name`. One call
            examines up to 100,000 names, queue by queue, so an empty page can have a next one. Each page is sorted separately.
          schema: {type: string}
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of partitions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PartitionPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/consumer-groups:
    get:
      operationId: listGroupPage
      summary: List a page of groups, the worst first
      description: |
        One element for each group and queue.
        With `queue` the values are live. Otherwise a broker reuses them for up to 10 seconds.
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/group'}
        - {$ref: '#/components/parameters/nameContains'}
        - name: state
          in: query
          description: Only groups in this state.
          schema: {$ref: '#/components/schemas/GroupState'}
        - name: sort
          in: query
          description: '`worst` puts groups with halted partitions first, and then sorts by `lagSeconds`. `pending` puts the largest backlog first.'
          schema: {type: string, enum: [worst, pending, name], default: worst}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of groups.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/retention:
    get:
      operationId: listRetention
      summary: Show the retention rules of queues, and which groups delay deletion
      description: Live. Queues whose oldest message is furthest past `completedRetentionSeconds` come first, then the others by name.
      tags: [queues]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/nameContains'}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of queues.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RetentionPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/overview:
    get:
      operationId: getOverview
      summary: Show an overview of all queues
      tags: [figures]
      x-queen-access: read-only
      responses:
        "200":
          description: Counts, messages, lag and rates.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Overview'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/namespaces:
    get:
      operationId: listNamespaces
      summary: List the namespaces of queues
      tags: [queues]
      x-queen-access: read-only
      responses:
        "200":
          description: The namespaces by name. Queues without one appear under the empty name.
          content:
            application/json:
              schema:
                type: object
                required: [namespaces]
                properties:
                  namespaces:
                    type: array
                    items:
                      allOf:
                        - {$ref: '#/components/schemas/LabelFigures'}
                        - type: object
                          required: [namespace]
                          properties:
                            namespace: {type: string}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/tasks:
    get:
      operationId: listTasks
      summary: List the tasks of queues
      tags: [queues]
      x-queen-access: read-only
      responses:
        "200":
          description: The tasks by name. Queues without one appear under the empty name.
          content:
            application/json:
              schema:
                type: object
                required: [tasks]
                properties:
                  tasks:
                    type: array
                    items:
                      allOf:
                        - {$ref: '#/components/schemas/LabelFigures'}
                        - type: object
                          required: [task]
                          properties:
                            task: {type: string}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/staging:
    get:
      operationId: getStaging
      summary: Show the messages that wait to be moved into the log
      description: |
        Counts the messages from `queen.send`, delayed pushes and schedules that no sweeper has moved yet.
        Their queue need not exist yet.

        A call examines 100,000 ready and 100,000 delayed messages of all tenants together.
      tags: [queues]
      x-queen-access: read-only
      responses:
        "200":
          description: The staging backlog.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Staging'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/partitions/changed:
    post:
      operationId: listChangedPartitions
      summary: List partitions that were written
      description: |
        For tools that copy messages elsewhere. Lists all partitions by name or, with `since`,
        those written since then, ordered by their last write. No write older than `safeTime`
        can still appear.

        To follow a queue, pass the `safeTime` of the previous listing's first page as `since`. It is at least five seconds back, so a
        partition can be listed again. If a response's `safeTime` is before your `since`, a clock may have been set back: list once without `since`.
      tags: [queues]
      x-queen-access: read-only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                entries:
                  type: array
                  maxItems: 64
                  items: {$ref: '#/components/schemas/ChangedRequest'}
            example: {entries: [{queue: orders, since: "2026-03-01T08:00:00Z"}]}
      responses:
        "200":
          description: A page for each entry.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ChangedPartitions'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups:
    get:
      operationId: listGroups
      summary: List the groups of all queues
      description: One element for each group and queue. `__QUEUE_MODE__` stands for pops without a group.
      tags: [consumer groups]
      x-queen-access: read-only
      responses:
        "200":
          description: The groups.
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/Group'}}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/lagging:
    get:
      operationId: listLaggingPartitions
      summary: List the partitions in which a group lags
      description: Longest lag first. Messages that retention has removed are not counted.
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - name: minLagSeconds
          in: query
          description: Minimum age of the oldest message that the group has not consumed.
          schema: {type: integer, minimum: 0, maximum: 2147483647, default: 3600}
        - name: limit
          in: query
          description: Maximum number of partitions in the response.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}
      responses:
        "200":
          description: The partitions.
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/LaggingPartition'}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}:
    parameters:
      - {$ref: '#/components/parameters/groupInPath'}
    get:
      operationId: getGroup
      summary: Show the cursors of a group
      description: A group that reads no partition yields an empty object. The response holds at most 10,000 partitions.
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - name: after
          in: query
          description: Starts after this partition of `queue`.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of partitions in the response.
          schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}
        - {name: ordered, in: query, description: False if the row that `after` names has `ordered` false., schema: {type: boolean, default: true}}
      responses:
        "200":
          description: The cursors by queue.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: {$ref: '#/components/schemas/GroupCursors'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: deleteGroup
      summary: Delete a group from all queues
      description: Its webhooks are deleted too. In each queue, a consumer that still runs then gets the stored messages again. An unknown group is not an error.
      tags: [consumer groups]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/deleteMetadata'}
      responses:
        "200":
          description: What was removed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupDeleted'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/subscription:
    post:
      operationId: subscribe
      summary: Set the start time of a group
      description: |
        Applies to partitions that the group has not read yet. It moves no cursor; use a seek
        for that.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [subscriptionTimestamp]
              properties:
                subscriptionTimestamp: {type: string, format: date-time}
            example: {subscriptionTimestamp: "2026-03-01T08:00:00Z"}
      responses:
        "200":
          description: How many registrations have changed.
          content:
            application/json:
              schema:
                type: object
                required: [success, consumerGroup, newTimestamp, rowsUpdated]
                properties:
                  success: {const: true}
                  consumerGroup: {type: string}
                  newTimestamp: {type: string, format: date-time}
                  rowsUpdated: {type: integer, minimum: 0}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}:
    delete:
      operationId: deleteGroupOfQueue
      summary: Delete a group from one queue
      description: |
        If the group is a webhook, the webhook is deleted too.

        A subscription by namespace or task stays. The group has no backlog in this queue until it pops it again, and then starts where
        that subscription does.
      tags: [consumer groups]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/deleteMetadata'}
      responses:
        "200":
          description: What was removed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupOfQueueDeleted'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/seek:
    post:
      operationId: seekQueue
      summary: Move all cursors of a group in a queue
      description: |
        Moves them to the end, to the first retained message, or to the first segment that is not
        older than `timestamp`. Leases, retry delays and halts end, and retry counts are reset.
        Pauses stay.

        A seek by time can include a few messages that were sent slightly earlier, because they share a segment. A group that has never popped
        is created, and subscribed from the target on. The seek works in steps, so repeat one that failed.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SeekRequest'}
            example: {timestamp: "1970-01-01T00:00:00Z"}
      responses:
        "200":
          description: The cursors have moved.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueSought'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue, or it has no partitions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NothingToSeek'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/seek:
    post:
      operationId: seekPartition
      summary: Move the cursor of a group in one partition
      description: Like the seek on a queue. It also takes an `offset`, and an empty body means the end.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/partitionInPath'}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SeekRequest'}
      responses:
        "200":
          description: The cursor has moved.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PartitionSought'}
        "400":
          description: An invalid body or name, or an offset outside the partition. Nothing was changed.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Error'}
                  - type: object
                    properties:
                      success: {const: false}
                      invalid: {const: offset, description: The offset is out of range. `error` names the range.}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such partition.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/seek-preview:
    post:
      operationId: previewSeekQueue
      summary: Show what a seek in a queue would do
      description: Takes the body of the seek, and changes nothing.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SeekRequest'}
            example: {toEnd: true}
      responses:
        "200":
          description: What the seek would do.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SeekPreview'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue, or it has no partitions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NothingToSeek'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/seek-preview:
    post:
      operationId: previewSeekPartition
      summary: Show what a seek in one partition would do
      description: Takes the body of the seek, and changes nothing.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/partitionInPath'}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SeekRequest'}
            example: {toEnd: true}
      responses:
        "200":
          description: What the seek would do.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SeekPreview'}
        "400":
          description: An invalid body or name, or an offset outside the partition. Nothing was changed.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Error'}
                  - type: object
                    properties:
                      success: {const: false}
                      invalid: {const: offset, description: The offset is out of range. `error` names the range.}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such partition.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/limits:
    get:
      operationId: getLimits
      summary: Read the limits of a group
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      responses:
        "200":
          description: The limits, which are null if the group has none.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupLimits'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    put:
      operationId: setLimits
      summary: Replace the limits of a group
      description: |
        In any interval of t seconds, at most `burst + rate × t` messages are delivered, over all brokers and with redeliveries.
        At least one limit is required, and a burst needs its rate. The queue and the group need not exist yet. `__sqs__` is rejected.

        A change applies at once, and the same limits again give no new burst. Deleting the group deletes them. After the database's clock
        is set back, a limit may let one message through early.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Limits'}
            example: {maxRunning: 20, shareMaxRunning: 3, shareRatePerSecond: 5, shareBurst: 1}
      responses:
        "200":
          description: The new limits.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupLimits'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: deleteLimits
      summary: Remove the limits of a group
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      responses:
        "200":
          description: The group has no limits.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupLimits'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/wait:
    post:
      operationId: waitForGroup
      summary: Wait until a group has passed a message, a partition or a queue
      description: |
        With `offset`, it waits for that message. Without it, it waits for all that the partition holds now, and without a
        partition for all that the queue holds now. Both include what `queen.send` has committed without a delay. It changes nothing. `__sqs__` is rejected.

        `completed` is certain, and includes deliveries with `autoAck`. `skipped` follows a dead letter, a seek, a purge, retention, conflation
        or a later start of the group, and can be cautious: a cursor keeps 16 skipped ranges, and a completed message between merged ones
        counts as skipped. So does one whose partition or queue was removed. A pause with an end only prolongs the wait, and a broker that
        stops responds with `timeout`.

        A proxy may end a long request. To wait longer than it allows, repeat a shorter request with the `resume` of its response, which leaves out
        the messages that were pushed after the first request.

        An ack that ends a lease ends the wait at once, on any broker. Other progress is noticed within a second. A wait holds no database
        connection. It counts as 4 pops against `QUEEN_MAX_PARKED_POPS`, and as one more for every 200 partitions with messages, of which there may be a million.
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                partition: {type: [string, "null"], minLength: 1, description: At most 1024 bytes.}
                ordered: {$ref: '#/components/schemas/OffsetOrdered'}
                partitionId:
                  type: [string, "null"]
                  format: uuid
                  description: From the result of a push, with or without `partition`. It tells apart partitions that had the same name. Null needs the field `partition`.
                offset: {type: [integer, "null"], format: int64, minimum: 0, description: It needs `partition` or `partitionId`.}
                timeout: {type: [integer, "null"], minimum: 0, maximum: 3600000, description: In milliseconds. The default is 30000.}
                resume: {type: [string, "null"], description: From the response to the previous request of the same wait.}
            example: {partition: customer-7, offset: 41, timeout: 5000}
      responses:
        "200":
          description: The wait has ended.
          content:
            application/json:
              schema:
                type: object
                required: [state]
                properties:
                  state:
                    type: string
                    enum: [completed, skipped, halted, paused, timeout]
                    description: |
                      `completed`: the group has completed all of the messages. `skipped`: it has passed them, but is not known to have
                      completed all. `halted` and `paused`: it needs an operator first. `timeout`: it has not passed them yet.
                  resume: {type: string, description: "After a `timeout` of a wait without `offset`, unless that still waits for a sweeper."}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue or no partition with that name, or the id is that of another queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/pause:
    post:
      operationId: pauseGroup
      summary: Pause a group in a queue
      description: |
        No pop of the group gets messages from the queue, including partitions that are created later.
        Pushes continue, and leases under way end normally. Pausing again replaces `until`.

        A pause can precede the group's first pop. Acks, seeks, purges and cleanup leave it in place, and deleting the group ends it.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PauseRequest'}
      responses:
        "200":
          description: The group is paused.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Paused'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/resume:
    post:
      operationId: resumeGroup
      summary: Resume a group in a queue
      description: |
        Ends the pause of the group, and resumes its halted partitions with fresh retry and delivery
        budgets. Pauses of single partitions stay, and so do retry delays without `waiting`. It works in steps and can be repeated.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                waiting: {type: boolean, description: Also ends the retry delays. Their messages keep the retries that they have used.}
      responses:
        "200":
          description: The group is not paused, and no partition is halted.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupResumed'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/pause:
    post:
      operationId: pausePartition
      summary: Pause a group in one partition
      description: |
        Like the pause of a group. The partition need not exist yet.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/partitionInPath'}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PauseRequest'}
      responses:
        "200":
          description: The partition is paused.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Paused'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/resume:
    post:
      operationId: resumePartition
      summary: Resume a group in one partition
      description: |
        Ends the partition's pause, halt and retry delay. A halted partition delivers the failed message
        again with fresh retry and delivery budgets. A pause of the whole group stays.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/partitionInPath'}
      responses:
        "200":
          description: The partition is not held, unless the whole group is paused.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Resumed'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue, or no such partition and no pause of it.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/skip:
    post:
      operationId: skipMessage
      summary: Dead-letter the message at the head of a partition
      description: |
        The head is the message at which the partition is halted or waits, or else the next one to
        deliver. The skip ends a halt, a retry delay and a lease, but not a pause.
      tags: [consumer groups]
      x-queen-access: read-write
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/partitionInPath'}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SkipRequest'}
      responses:
        "200":
          description: The cursor has passed the message.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Skipped'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such queue or partition, or the group has not read the queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "409":
          description: Nothing was skipped. No message is pending, the head is not at `offset`, or its segment is damaged.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/stuck:
    get:
      operationId: listStuckPartitions
      summary: List the partitions in which a group makes no progress
      description: |
        By name. A partition has one state, the first of `halted`, `paused`, `waiting`, `expiring` and `running`. With `expiring`,
        three or more leases have expired in a row. With `running`, a worker holds the lease but has acknowledged nothing for longer than the lease time, or for 5 minutes.
        While the whole group is paused, every partition with pending messages is listed.
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - name: state
          in: query
          description: Only partitions in this state.
          schema: {type: string, enum: [halted, paused, waiting, expiring, running]}
        - {$ref: '#/components/parameters/partition'}
        - name: limit
          in: query
          description: Page size; at most 1000.
          schema: {type: integer, minimum: 1, default: 100}
        - {$ref: '#/components/parameters/offset'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of partitions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StuckPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/workers:
    get:
      operationId: listWorkers
      summary: List the workers of a group in a queue
      description: |
        By name, which a worker sends in the header `Queen-Worker` of its pops. It is listed while it holds a lease, and until
        15 seconds after its last pop. Of those that hold none, at most 1,000 are listed. The leases of all workers without a name are in one row.
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of workers.
          content:
            application/json:
              schema:
                type: object
                required: [workers]
                properties:
                  workers: {type: array, items: {$ref: '#/components/schemas/GroupWorker'}}
                  next: {type: string, description: Present if more workers follow. Pass it as `after`.}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/consumer-groups/{group}/queues/{queue}/cursors:
    get:
      operationId: listCursors
      summary: List the positions of a group in a queue, the longest lag first
      description: |
        Live. It includes partitions in which the group has no cursor yet. A group that does not read
        the queue has no partitions.
      tags: [consumer groups]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/groupInPath'}
        - {$ref: '#/components/parameters/queueInPath'}
        - name: sort
          in: query
          description: '`lag` puts the oldest pending message first, and `pending` the largest backlog.'
          schema: {type: string, enum: [lag, pending, name], default: lag}
        - name: state
          in: query
          description: Only partitions in this state.
          schema: {$ref: '#/components/schemas/CursorState'}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of partitions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/CursorPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/dlq:
    get:
      operationId: listDeadLetters
      summary: List dead letters
      description: |
        Newest first. An unknown queue has none.

        A payload is stored as `jsonb`, which keeps its value but not its formatting or repeated keys. One that `jsonb` cannot hold is listed
        as `{"$raw":"<base64>"}`, and a replay restores its bytes.
      tags: [dead letters]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/partition'}
        - {$ref: '#/components/parameters/group'}
        - {$ref: '#/components/parameters/from'}
        - {$ref: '#/components/parameters/to'}
        - {$ref: '#/components/parameters/errorContains'}
        - {$ref: '#/components/parameters/cause'}
        - name: limit
          in: query
          description: Page size; at most 1000.
          schema: {type: integer, minimum: 0, default: 100}
        - {$ref: '#/components/parameters/offset'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of dead letters.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLetterPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: purgeDeadLetters
      summary: Delete dead letters of a queue
      description: Deletes all that match the filters. The queue is required.
      tags: [dead letters]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/partition'}
        - {$ref: '#/components/parameters/group'}
        - {$ref: '#/components/parameters/from'}
        - {$ref: '#/components/parameters/to'}
        - {$ref: '#/components/parameters/errorContains'}
        - {$ref: '#/components/parameters/cause'}
        - name: dryRun
          in: query
          description: Only counts.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: The number of deleted dead letters.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLettersPurged'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/dlq/summary:
    get:
      operationId: summarizeDeadLetters
      summary: Count dead letters by queue and by cause
      description: |
        Takes the filters of the list. Errors have the same cause if their first 120 characters are
        equal after ids, dates and numbers have been replaced.
      tags: [dead letters]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/partition'}
        - {$ref: '#/components/parameters/group'}
        - {$ref: '#/components/parameters/from'}
        - {$ref: '#/components/parameters/to'}
        - {$ref: '#/components/parameters/errorContains'}
        - {$ref: '#/components/parameters/cause'}
        - name: limit
          in: query
          description: The most queues, and the most causes, to return.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: The counts.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLetterSummary'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/dlq/redrive:
    post:
      operationId: redriveDeadLetters
      summary: Replay the dead letters of a queue
      description: |
        Replays those that match the filters, oldest first and in offset order within a partition.
        Each goes to the group that gave it up, and the groups take turns. If all groups receive them, a message that several groups gave up is replayed once. Each
        batch is stored in the transaction that deletes its dead letters, so repeat a call that failed.

        Repeat the call until `remaining` is 0. Except in a dry run, counting stops at 10,000 matches, without `skipped`. Concurrent calls
        neither lose nor duplicate a message, and the dedup window and `maxSize` do not apply.
      tags: [dead letters]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties:
                queue: {type: string, minLength: 1}
                consumerGroup: {type: string, minLength: 1}
                partition: {type: string, minLength: 1}
                from: {type: string, format: date-time, description: The earliest failure time.}
                to: {type: string, format: date-time, description: The latest failure time.}
                errorContains: {type: string, minLength: 1, description: Plain text of at most 4096 bytes that the error must contain. Letter case matters.}
                cause: {type: string, pattern: '^[0-9a-f]{32}$', description: A `cause` from `/api/v1/dlq/summary`.}
                onlyGroup: {$ref: '#/components/schemas/OnlyGroup'}
                toQueue: {type: string, minLength: 1, description: The destination. It is created if needed. Partitions keep their names.}
                limit: {type: integer, minimum: 1, default: 1000, description: 'Messages to replay; at most 100,000.'}
                dryRun: {type: boolean, default: false, description: Only counts.}
            example: {queue: orders, dryRun: true}
      responses:
        "200":
          description: What was replayed, or in a dry run what would be.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Redriven'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotReplayedOrFailure'}

  /api/v1/dlq/{id}:
    delete:
      operationId: deleteDeadLetterById
      summary: Delete one dead letter
      description: Other groups keep their dead letters of the same message. An unknown id is not an error.
      tags: [dead letters]
      x-queen-access: read-write
      parameters:
        - name: id
          in: path
          required: true
          description: Id of the dead letter.
          schema: {type: string, format: uuid}
      responses:
        "200":
          description: The number of deleted dead letters.
          content:
            application/json:
              schema:
                type: object
                required: [deleted]
                properties:
                  deleted: {type: integer, minimum: 0, maximum: 1}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/dlq/{id}/replay:
    post:
      operationId: replayDeadLetter
      summary: Replay a dead letter
      description: |
        Atomically appends it to a partition as a new message with the transaction id `dlq:<id>`
        and deletes the dead letter. Dead letters of timers cannot be replayed.

        If the outcome is unknown, the call is safe to repeat. In a group that conflates, a replay for that group alone comes after the newest
        pending push, and any other supersedes the pushes before it.
      tags: [dead letters]
      x-queen-access: read-write
      parameters:
        - name: id
          in: path
          required: true
          description: Id of the dead letter.
          schema: {type: string}
      requestBody:
        description: The destination. Omitted names default to those of the dead letter. The partition is created if needed.
        content:
          application/json:
            schema:
              type: object
              properties:
                queue: {type: [string, "null"]}
                partition: {type: [string, "null"]}
                onlyGroup: {$ref: '#/components/schemas/OnlyGroup'}
      responses:
        "200": {$ref: '#/components/responses/Replayed'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: There is no such dead letter.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLetterGone'}
        "409": {$ref: '#/components/responses/GroupDeleted'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/NotReplayed'}
        "503": {$ref: '#/components/responses/NotReplayedOrFailure'}

  /api/v1/messages:
    get:
      operationId: listMessages
      summary: List messages
      description: |
        Newest first, with their payloads. A message whose entry in the dedup sidecar was purged is
        not listed. A payload longer than `QUEEN_BROWSE_PREVIEW_BYTES` is cut to a preview.

        A completed message that retention has deleted stays listed until then, with `payloadAvailable` false. If more than 16,384 partitions
        were written within one second, the next page may skip messages of that second; name a queue to avoid that.
      tags: [browsing]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/partition'}
        - name: namespace
          in: query
          description: Only queues in this namespace.
          schema: {type: string, maxLength: 255}
        - name: ns
          in: query
          description: Alias of `namespace`, used if that is absent.
          schema: {type: string, maxLength: 255}
        - name: task
          in: query
          description: Only queues with this task.
          schema: {type: string, maxLength: 255}
        - name: status
          in: query
          description: Only messages with this status. `failed` is another name for `dead_letter`.
          schema: {type: string, enum: ["", pending, processing, completed, dead_letter, failed]}
        - name: from
          in: query
          description: Only messages created at or after this time. The default is an hour ago.
          schema: {type: string, examples: ["2026-03-01T08:00:00Z"]}
        - name: to
          in: query
          description: Only messages created before the end of this minute. The default is now.
          schema: {type: string, examples: ["2026-03-01T08:00:00Z"]}
        - name: limit
          in: query
          description: Size of the page.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 200}
        - name: offset
          in: query
          description: Number of messages to skip. Use `after` for deeper pages.
          schema: {type: integer, minimum: 0, maximum: 10000, default: 0}
        - {$ref: '#/components/parameters/after'}
        - {$ref: '#/components/parameters/contains'}
        - {$ref: '#/components/parameters/header'}
      responses:
        "200":
          description: A page of messages.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MessagePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/messages/search:
    get:
      operationId: searchMessages
      summary: Search all stored messages
      description: |
        At least one of `transactionId`, `contains` and `header` is required, and all that are given must
        match. The search goes by queue, then by partition, and then from the newest message. One call works
        for about a second at most, so continue until there is no `next`, also after an empty page.

        No index serves a search, so its time grows with the stored data. It also reads encrypted queues, but not the payloads of dead letters,
        timers, staged messages or the spool. Messages that are pushed meanwhile may be missed.
      tags: [browsing]
      x-queen-access: read-only
      parameters:
        - name: transactionId
          in: query
          description: The whole id. White space and quotes around it, and the letter case of a UUID, do not matter.
          schema: {type: string}
        - {$ref: '#/components/parameters/contains'}
        - {$ref: '#/components/parameters/header'}
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/partition'}
        - name: namespace
          in: query
          description: Only queues in this namespace.
          schema: {type: string, maxLength: 255}
        - name: ns
          in: query
          description: Alias of `namespace`, used if that is absent.
          schema: {type: string, maxLength: 255}
        - name: task
          in: query
          description: Only queues with this task.
          schema: {type: string, maxLength: 255}
        - name: status
          in: query
          description: Only messages with this status. `failed` is another name for `dead_letter`.
          schema: {type: string, enum: ["", pending, processing, completed, dead_letter, failed]}
        - name: from
          in: query
          description: Only messages created at or after this time.
          schema: {type: string, examples: ["2026-03-01T08:00:00Z"]}
        - name: to
          in: query
          description: Only messages created before the end of this minute.
          schema: {type: string, examples: ["2026-03-01T08:00:00Z"]}
        - name: limit
          in: query
          description: Size of the page.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 200}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: The matches of this call.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MessageSearchPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/partitions/messages:
    get:
      operationId: listPartitionMessages
      summary: List the messages of one partition by offset
      description: |
        Newest first. It lists every retained message, whatever its age. A page of large messages
        can be shorter than `limit`, so continue until `nextStart` is null.
      tags: [browsing]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/requiredQueue'}
        - {$ref: '#/components/parameters/requiredPartition'}
        - {$ref: '#/components/parameters/ordered'}
        - name: start
          in: query
          description: The highest offset to list. The default is the newest message.
          schema: {type: integer, format: int64, minimum: 0}
        - name: limit
          in: query
          description: Size of the page.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 200}
        - {$ref: '#/components/parameters/contains'}
        - {$ref: '#/components/parameters/header'}
      responses:
        "200":
          description: A page of messages.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PartitionMessagePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/partitions/messages/{offset}:
    get:
      operationId: getPartitionMessage
      summary: Show the message at an offset
      description: Returns it with its whole payload.
      tags: [browsing]
      x-queen-access: read-only
      parameters:
        - name: offset
          in: path
          required: true
          description: Offset of the message.
          schema: {type: integer, format: int64, minimum: 0}
        - {$ref: '#/components/parameters/requiredQueue'}
        - {$ref: '#/components/parameters/requiredPartition'}
        - {$ref: '#/components/parameters/ordered'}
      responses:
        "200":
          description: The message.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MessageDetail'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/messages/{partitionId}/{transactionId}:
    parameters:
      - {$ref: '#/components/parameters/partitionIdInPath'}
      - {$ref: '#/components/parameters/transactionIdInPath'}
    get:
      operationId: getMessage
      summary: Show a message
      description: Returns the newest message in the partition with that transaction id, with its whole payload.
      tags: [browsing]
      x-queen-access: read-only
      responses:
        "200":
          description: The message.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MessageDetail'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: deleteDeadLettersAtAddress
      summary: Delete the dead letters of a message
      description: Deletes the dead letters of all groups. A live message cannot be deleted.
      tags: [dead letters]
      x-queen-access: read-write
      responses:
        "200":
          description: The dead letters were deleted.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/AtAddress'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NothingAtAddress'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/messages/{partitionId}/{transactionId}/retry:
    parameters:
      - {$ref: '#/components/parameters/partitionIdInPath'}
      - {$ref: '#/components/parameters/transactionIdInPath'}
    post:
      operationId: retryMessage
      summary: Replay the newest dead letter of a message
      description: Like a replay by id, to the original partition.
      tags: [dead letters]
      x-queen-access: read-write
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                onlyGroup: {$ref: '#/components/schemas/OnlyGroup'}
      responses:
        "200": {$ref: '#/components/responses/Replayed'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NothingAtAddress'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "409": {$ref: '#/components/responses/GroupDeleted'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/NotReplayedOrFailure'}
        "503": {$ref: '#/components/responses/NotReplayedOrFailure'}

  /api/v1/traces:
    post:
      operationId: recordTrace
      summary: Record a trace
      description: The broker does not check that the message exists.
      tags: [traces]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [transactionId, partitionId, data]
              properties:
                transactionId: {type: string, minLength: 1}
                partitionId: {type: string, minLength: 1}
                data: {$ref: '#/components/schemas/AnyJSON'}
                consumerGroup: {type: [string, "null"], default: __QUEUE_MODE__}
                eventType: {type: [string, "null"], default: info, description: At most 1024 bytes.}
                traceNames: {description: 'A name, or an array of at most 100. Anything else is ignored.'}
      responses:
        "201":
          description: The trace was recorded.
          content:
            application/json:
              schema:
                type: object
                required: [success, traceId]
                properties:
                  success: {type: boolean, const: true}
                  traceId: {type: string, format: uuid}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404":
          description: The partition belongs to another tenant.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unsuccessful'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/traces/names:
    get:
      operationId: listTraceNames
      summary: List the names that traces carry
      description: The most recently seen first.
      tags: [traces]
      x-queen-access: read-only
      parameters:
        - name: limit
          in: query
          description: Size of the page.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 50}
        - {$ref: '#/components/parameters/offset'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of names.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TraceNamePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/traces/by-name/{traceName}:
    get:
      operationId: listTracesByName
      summary: List the traces that carry a name
      description: Oldest first. Those of deleted partitions are left out.
      tags: [traces]
      x-queen-access: read-only
      parameters:
        - name: traceName
          in: path
          required: true
          description: The name.
          schema: {type: string}
        - name: limit
          in: query
          description: Size of the page.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - {$ref: '#/components/parameters/offset'}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of traces.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NamedTracePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/traces/{partitionId}/{transactionId}:
    get:
      operationId: listTracesOfMessage
      summary: List the traces of a message
      description: Oldest first. They outlive the message and its partition.
      tags: [traces]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/partitionIdInPath'}
        - {$ref: '#/components/parameters/transactionIdInPath'}
        - name: limit
          in: query
          description: Size of the page.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}
        - {$ref: '#/components/parameters/after'}
      responses:
        "200":
          description: A page of traces.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TracePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/status:
    get:
      operationId: getStatus
      summary: Show the current state and history of the installation
      description: |
        With a queue or a label, the points count only the matching messages.

        Series run oldest first, and `messages.failed` is null. `avgEventLoopLagMs` and `maxEventLoopLagMs` are the latency of Go's scheduler.
        Empty pops count as requests, and deliveries with `autoAck` as acknowledged.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/namespace'}
        - {$ref: '#/components/parameters/task'}
      responses:
        "200":
          description: Points, totals and brokers.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Status'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/status/queues:
    get:
      operationId: listQueueStatus
      summary: List queues with their latest statistics
      description: Sorted by name. The statistics date from the last refresh of the statistics.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/namespace'}
        - {$ref: '#/components/parameters/task'}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/offset'}
      responses:
        "200":
          description: A page of queues.
          content:
            application/json:
              schema:
                type: object
                required: [queues, pagination]
                properties:
                  queues: {type: array, items: {$ref: '#/components/schemas/QueueStatus'}}
                  pagination: {$ref: '#/components/schemas/Pagination'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/status/queues/{queue}:
    get:
      operationId: getQueueStatus
      summary: Show the progress of consumption in a queue
      description: Live; at most 10,000 partitions are listed.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
        - {$ref: '#/components/parameters/includePartitions'}
      responses:
        "200":
          description: The queue and its partitions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueActivity'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/status/analytics:
    get:
      operationId: getMessageVolume
      summary: Show the number of pushed messages over time
      description: Counts only retained messages. All messages of a segment count at its creation time.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - name: from
          in: query
          description: Start of the window. The default is a day ago.
          schema: {type: string, format: date-time}
        - {$ref: '#/components/parameters/windowTo'}
        - name: interval
          in: query
          description: Width of a point. An unknown value means an hour.
          schema: {type: string, enum: [minute, hour, day], default: hour}
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/namespace'}
        - {$ref: '#/components/parameters/task'}
      responses:
        "200":
          description: The points, the oldest first.
          content:
            application/json:
              schema:
                type: object
                required: [dataPoints, interval, from, to]
                properties:
                  dataPoints:
                    type: array
                    items:
                      type: object
                      required: [timestamp, messages]
                      properties:
                        timestamp: {type: string, format: date-time}
                        messages: {type: integer, minimum: 0}
                  interval: {type: string, enum: [minute, hour, day]}
                  from: {type: string, format: date-time}
                  to: {type: string, format: date-time}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/stats/refresh:
    post:
      operationId: refreshStats
      summary: Refresh the statistics now
      description: The body is ignored. Retained bytes are measured on a separate schedule.
      tags: [figures]
      x-queen-access: admin
      responses:
        "200":
          description: The counts of the refresh.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StatsRefreshed'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/backlog:
    get:
      operationId: getBacklog
      summary: Show the backlog over time, and the time to catch up
      description: |
        The pending messages of one queue or of all, as each statistics refresh has counted them. Samples are kept for up to 30 days.

        All samples are kept for 2 minutes, one in 10 seconds for 16 minutes, one a minute for 2 hours, one in 5 minutes for 25 hours, and then
        one an hour. The trend comes from the last minute, and follows a change after about 30 seconds. A backlog is `steady` if it has not changed
        for 25 seconds, or varies by at most 5 % without a direction.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/queue'}
      responses:
        "200":
          description: The samples in the window, and the current trend.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Backlog'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/queue-lag:
    get:
      operationId: getQueueLag
      summary: Show how old messages were when they were delivered
      description: The newest point first.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/queue'}
      responses:
        "200":
          description: The points.
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/QueueLagPoint'}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/queue-ops:
    get:
      operationId: getQueueOps
      summary: Show queue operations over time
      description: The oldest point first.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/queue'}
      responses:
        "200":
          description: The points, and the queues that have any.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Window'}
                  - type: object
                    required: [series, queues]
                    properties:
                      series: {type: array, items: {$ref: '#/components/schemas/QueueOpsPoint'}}
                      queues: {type: array, items: {type: string}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/queue-parked-replicas:
    get:
      operationId: getParkedPops
      summary: Show waiting pops by queue and broker
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/queue'}
      responses:
        "200":
          description: The points, and the brokers that have any.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Window'}
                  - type: object
                    required: [series, replicas]
                    properties:
                      series:
                        type: array
                        items:
                          type: object
                          required: [bucket, queueName, hostname, workerId, parkedCount]
                          properties:
                            bucket: {type: string, format: date-time}
                            queueName: {type: string}
                            hostname: {type: string}
                            workerId: {type: integer}
                            parkedCount: {type: number, minimum: 0, description: On average.}
                      replicas:
                        type: array
                        items:
                          type: object
                          required: [hostname, workerId]
                          properties:
                            hostname: {type: string}
                            workerId: {type: integer}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/retention:
    get:
      operationId: getRetention
      summary: Show what retention deleted over time
      description: Messages of partitions that are gone count too. Only points with deletions are listed.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/queue'}
        - name: groupBy
          in: query
          description: Adds rows for each namespace, task or queue.
          schema: {type: string, enum: [namespace, task, queue]}
      responses:
        "200":
          description: The points and their totals.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Window'}
                  - type: object
                    required: [series, totals]
                    properties:
                      series:
                        type: array
                        items:
                          allOf:
                            - {$ref: '#/components/schemas/RetentionFigures'}
                            - type: object
                              required: [bucket]
                              properties:
                                bucket: {type: string, format: date-time}
                      totals: {$ref: '#/components/schemas/RetentionFigures'}
                      rows:
                        type: array
                        description: The largest first.
                        items:
                          allOf:
                            - {$ref: '#/components/schemas/RetentionFigures'}
                            - type: object
                              required: [key, queues]
                              properties:
                                key: {type: [string, "null"], description: null for partitions that are gone.}
                                queues: {type: integer, minimum: 0}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/system-metrics:
    get:
      operationId: getSystemMetrics
      summary: Show processor, memory and pool of every process over time
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/hostname'}
        - {$ref: '#/components/parameters/workerId'}
      responses:
        "200":
          description: The points of each process.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Window'}
                  - type: object
                    required: [pointCount, replicaCount, replicas]
                    properties:
                      pointCount: {type: integer, minimum: 0}
                      replicaCount: {type: integer, minimum: 0}
                      replicas: {type: array, items: {$ref: '#/components/schemas/SystemReplica'}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/worker-metrics:
    get:
      operationId: getWorkerMetrics
      summary: Show the activity of all processes over time
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/hostname'}
        - {$ref: '#/components/parameters/workerId'}
      responses:
        "200":
          description: The points with their sums, by process and by queue.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Window'}
                  - type: object
                    required: [pointCount, timeSeries, workers, queues, summary]
                    properties:
                      pointCount: {type: integer, minimum: 0}
                      timeSeries: {type: array, items: {$ref: '#/components/schemas/WorkerPoint'}}
                      workers: {type: array, items: {$ref: '#/components/schemas/Worker'}}
                      queues: {type: array, items: {$ref: '#/components/schemas/WorkerQueue'}}
                      summary: {$ref: '#/components/schemas/WorkerSums'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/workload:
    get:
      operationId: getWorkload
      summary: Show the load by namespace, task or queue
      description: '`tenant` sums all queues, regardless of the filters.'
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/windowFrom'}
        - {$ref: '#/components/parameters/windowTo'}
        - name: groupBy
          in: query
          description: The grouping of the rows.
          schema: {type: string, enum: [namespace, task, queue], default: namespace}
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/namespace'}
        - {$ref: '#/components/parameters/task'}
      responses:
        "200":
          description: The rows, those with the most pushes first.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/Window'}
                  - type: object
                    required: [groupBy, buckets, rows, tenant]
                    properties:
                      groupBy: {type: string, enum: [namespace, task, queue]}
                      buckets: {type: array, items: {type: string, format: date-time}}
                      rows: {type: array, items: {$ref: '#/components/schemas/WorkloadRow'}}
                      tenant: {$ref: '#/components/schemas/Workload'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/dlq-signatures:
    get:
      operationId: getDeadLetterSignatures
      summary: Show what the dead letters of a queue have in common
      description: Examines the newest dead letters. Ids, dates and numbers in their errors are normalised.
      tags: [dead letters]
      x-queen-access: read-only
      parameters:
        - name: queue
          in: query
          required: true
          description: The queue.
          schema: {type: string, minLength: 1, maxLength: 255}
        - name: limit
          in: query
          description: How many dead letters to examine; clamped to 1 to 1000.
          schema: {type: integer, default: 200}
      responses:
        "200":
          description: The common patterns.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLetterSignatures'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/partition-liveness:
    get:
      operationId: getPartitionLiveness
      summary: Show how many partitions of queues are written
      description: Queues with the most partitions first. An empty label is a filter value like any other.
      tags: [figures]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {$ref: '#/components/parameters/namespace'}
        - {$ref: '#/components/parameters/task'}
        - name: limit
          in: query
          description: How many queues to list; clamped to 1 to 200.
          schema: {type: integer, default: 20}
      responses:
        "200":
          description: The queues.
          content:
            application/json:
              schema:
                type: object
                required: [capturedAt, rows]
                properties:
                  capturedAt: {type: string, format: date-time}
                  rows: {type: array, items: {$ref: '#/components/schemas/PartitionLiveness'}}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/analytics/postgres-stats:
    get:
      operationId: getPostgresStats
      summary: Show PostgreSQL statistics
      tags: [figures]
      x-queen-access: read-only
      responses:
        "200":
          description: Caches, dead rows, sizes and running queries.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PostgresStats'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/kv:
    post:
      operationId: applyKeys
      summary: Run operations on keys
      description: |
        Runs at most 256 operations in one transaction, with at most one write per key. The
        results are in the order of the operations. Reads of several keys see all writes of the
        same request.
      tags: [keys]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              anyOf:
                - type: object
                  required: [operations]
                  properties:
                    operations: {type: array, items: {$ref: '#/components/schemas/KeyOperation'}}
                - type: array
                  items: {$ref: '#/components/schemas/KeyOperation'}
            example: {operations: [{op: put, ns: carts, key: customer-7, value: {items: 3}, ttlSeconds: 3600}]}
      responses:
        "200":
          description: The results, or which required operation was not applied.
          content:
            application/json:
              schema:
                anyOf:
                  - type: object
                    required: [results]
                    properties:
                      results: {type: array, items: {$ref: '#/components/schemas/KeyResult'}}
                  - {$ref: '#/components/schemas/KeyPreconditionLost'}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/RefusedTooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}

  /api/v1/kv/{ns}/{key}:
    parameters:
      - name: ns
        in: path
        required: true
        description: Namespace of the key.
        schema: {type: string}
      - name: key
        in: path
        required: true
        description: The key; at most 512 bytes.
        x-queen-rest-of-path: true
        schema: {type: string}
      - name: If-Match
        in: header
        description: '`*`, or a list of quoted versions. The response is 412 unless the key has one of them.'
        schema: {type: string, examples: ['"17"']}
      - name: If-None-Match
        in: header
        description: '`*`, or a list of quoted versions. If the key has one of them, the response is 412, or 304 for a read.'
        schema: {type: string, examples: ['*']}
    get:
      operationId: getKey
      summary: Read a key
      description: Takes no query parameters. A missing key is a 200.
      tags: [keys]
      x-queen-access: read-only
      responses:
        "200":
          description: The key, with `found` false if it does not exist.
          headers:
            ETag:
              description: The version in quotes, when the key was found.
              schema: {type: string, pattern: '^"[0-9]+"$'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyResult'}
        "304": {description: The key has a version that `If-None-Match` names.}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "412": {$ref: '#/components/responses/KeyConditionFailed'}
        "413": {$ref: '#/components/responses/RefusedTooLarge'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}
    put:
      operationId: putKey
      summary: Write a key
      description: |
        Takes no query parameters. Either `ttlSeconds` or `forever` is required. A write whose
        precondition fails is a 200 with `applied: false`.
      tags: [keys]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/KeyPut'}
            example: {value: {items: 3}, ttlSeconds: 3600}
      responses:
        "200": {$ref: '#/components/responses/KeyWritten'}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "412": {$ref: '#/components/responses/KeyConditionFailed'}
        "413": {$ref: '#/components/responses/RefusedTooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}
    delete:
      operationId: deleteKey
      summary: Delete a key
      description: Takes no query parameters. A missing key is a 200 with `applied` false.
      tags: [keys]
      x-queen-access: read-write
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/KeyDelete'}
      responses:
        "200": {$ref: '#/components/responses/KeyWritten'}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "412": {$ref: '#/components/responses/KeyConditionFailed'}
        "413": {$ref: '#/components/responses/RefusedTooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}

  /api/v1/resources/kv/namespaces:
    get:
      operationId: listKeyNamespaces
      summary: List the namespaces of keys
      description: Takes no query parameters. A namespace exists while it has a key, even an expired one.
      tags: [keys]
      x-queen-access: read-only
      responses:
        "200":
          description: The namespaces by name.
          content:
            application/json:
              schema:
                type: object
                required: [namespaces]
                properties:
                  namespaces:
                    type: array
                    items:
                      type: object
                      required: [namespace, keys]
                      properties:
                        namespace: {type: string}
                        keys: {type: integer, minimum: 1}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}

  /api/v1/resources/kv/list:
    post:
      operationId: listKeys
      summary: List the keys of a namespace
      description: Takes no query parameters.
      tags: [keys]
      x-queen-access: read-only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [namespace]
              properties:
                namespace: {type: string}
                prefix: {type: string, default: "", description: Only keys with this prefix.}
                after: {type: [string, "null"], description: '`nextAfter` of the last page.'}
                contains: {type: string, description: 'Only keys that contain this plain text in any letter case. One call examines up to 20,000 keys, so an empty page can be `truncated`.'}
                limit: {type: [integer, "null"], default: 100, description: Clamped to 1 to 1000.}
                keysOnly: {type: [boolean, "null"], default: false, description: Leaves the values out.}
                includeExpired: {type: [boolean, "null"], default: false}
            example: {namespace: carts, prefix: customer-, limit: 50}
      responses:
        "200":
          description: A page of keys in byte order.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyPage'}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/RefusedTooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}

  /api/v1/resources/timers:
    get:
      operationId: listTimerQueues
      summary: List the queues that have timers
      description: In byte order of their names. Such a queue need not exist yet.
      tags: [timers]
      x-queen-access: read-only
      parameters:
        - name: after
          in: query
          description: The `next` of the previous page.
          schema: {type: string, maxLength: 255}
        - name: limit
          in: query
          description: Size of the page.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: A page of queues.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TimerQueuePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/resources/timers/stuck:
    get:
      operationId: listStuckTimers
      summary: List stuck timers
      description: A timer is stuck if a delivery has failed, or if it has been due for over a minute. The earliest due come first.
      tags: [timers]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - name: limit
          in: query
          description: The most timers to return.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: The stuck timers.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StuckTimers'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/timers:
    post:
      operationId: applyTimers
      summary: Schedule and cancel timers
      description: |
        Runs at most 256 operations in one transaction, with at most one per timer. Scheduling a
        key again replaces its timer. A rejected operation is a 200 with `ok` false.
      tags: [timers]
      x-queen-access: write-only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              anyOf:
                - type: object
                  required: [operations]
                  properties:
                    operations: {type: array, items: {$ref: '#/components/schemas/TimerOperation'}}
                - type: array
                  items: {$ref: '#/components/schemas/TimerOperation'}
            example:
              operations: [{op: schedule, queue: reminders, timerKey: order-17, delayMs: 60000, payloadJson: {order: 17}}]
      responses:
        "200":
          description: The results in the order of the operations.
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  results: {type: array, items: {$ref: '#/components/schemas/TimerResult'}}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/RefusedTooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}

  /api/v1/timers/{queue}:
    get:
      operationId: listTimers
      summary: List or count the timers of a queue
      tags: [timers]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
        - name: mode
          in: query
          description: Whether to list or to count. A count takes `prefix`, and neither `after` nor `limit`.
          schema: {type: string, enum: [list, count], default: list}
        - name: after
          in: query
          description: '`nextAfter` of the last page.'
          schema: {type: string}
        - name: limit
          in: query
          description: Page size; clamped to its range.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - name: prefix
          in: query
          description: Prefix of the keys to count; 1 to 128 bytes.
          schema: {type: string, minLength: 1}
      responses:
        "200":
          description: A page in byte order of the keys, or the count.
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/TimerPage'}
                  - type: object
                    required: [count]
                    properties:
                      count: {type: integer, minimum: 0}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}

  /api/v1/timers/{queue}/{timerKey}:
    parameters:
      - {$ref: '#/components/parameters/queueInPath'}
      - name: timerKey
        in: path
        required: true
        description: Key of the timer; at most 1024 bytes.
        x-queen-rest-of-path: true
        schema: {type: string, minLength: 1}
    get:
      operationId: peekTimer
      summary: Show a timer
      description: A missing or already delivered timer is a 200.
      tags: [timers]
      x-queen-access: read-only
      responses:
        "200":
          description: The timer, with `found` false if it does not exist.
          content:
            application/json:
              schema:
                anyOf:
                  - {$ref: '#/components/schemas/TimerFound'}
                  - {$ref: '#/components/schemas/TimerMissing'}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}
    delete:
      operationId: cancelTimer
      summary: Cancel a timer
      description: Switches and quotas never block a cancel.
      tags: [timers]
      x-queen-access: read-write
      parameters:
        - name: txn
          in: query
          description: Echoed when there is no such timer.
          schema: {type: string}
      responses:
        "200":
          description: The result of the cancel.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TimerResult'}
        "400": {$ref: '#/components/responses/RefusedBadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/RefusedFailure'}
        "503": {$ref: '#/components/responses/RefusedUnavailable'}

  /api/v1/schedules:
    get:
      operationId: listScheduleQueues
      summary: List the queues that have schedules
      description: In byte order of their names. Such a queue need not exist yet.
      tags: [schedules]
      x-queen-access: read-only
      parameters:
        - {name: after, in: query, description: 'The `next` of the previous page.', schema: {type: string}}
        - {name: limit, in: query, description: 'Size of the page.', schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: A page of queues.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ScheduleQueuePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/schedules/{queue}:
    get:
      operationId: listSchedules
      summary: List the schedules of a queue
      description: In byte order of their keys, without payloads and headers.
      tags: [schedules]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queueInPath'}
        - {name: prefix, in: query, description: 'Only keys that start with this text.', schema: {type: string}}
        - {name: after, in: query, description: '`nextAfter` of the previous page.', schema: {type: string}}
        - {name: limit, in: query, description: 'Size of the page.', schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: A page of schedules.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SchedulePage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/schedules/{queue}/{key}:
    parameters:
      - {$ref: '#/components/parameters/queueInPath'}
      - name: key
        in: path
        required: true
        description: Key of the schedule; at most 1024 bytes.
        x-queen-rest-of-path: true
        schema: {type: string, minLength: 1}
    put:
      operationId: putSchedule
      summary: Create or replace a schedule
      description: |
        An unchanged timing keeps its next instant. A changed one, and one that was paused, counts
        from now. The fields that only a response has are accepted and ignored. The switch, the
        quota and the rate limit of timers apply.
      tags: [schedules]
      x-queen-access: write-only
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ScheduleRequest'}
            example: {cron: 0 9 * * mon-fri, timezone: Europe/Berlin, partition: customer-7, payload: {report: daily}}
      responses:
        "200":
          description: The stored schedule.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Schedule'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/RefusedForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/RefusedForNow'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    get:
      operationId: getSchedule
      summary: Show a schedule
      description: The response is a valid body for a PUT. An encrypted payload is shown decrypted.
      tags: [schedules]
      x-queen-access: read-only
      responses:
        "200":
          description: The schedule.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Schedule'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: deleteSchedule
      summary: Delete a schedule
      description: Switches and quotas never block a deletion. Messages of earlier instants are still delivered.
      tags: [schedules]
      x-queen-access: read-write
      responses:
        "200":
          description: The schedule does not exist any more.
          content:
            application/json:
              schema:
                type: object
                required: [queue, key, deleted]
                properties:
                  queue: {type: string}
                  key: {type: string}
                  deleted: {type: boolean, description: False if there was no such schedule.}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/webhooks:
    get:
      operationId: listWebhooks
      summary: List webhooks
      description: Ordered by queue and group. It also works while webhooks are off.
      tags: [webhooks]
      x-queen-access: read-only
      parameters:
        - {$ref: '#/components/parameters/queue'}
        - {name: after, in: query, description: The `next` of the previous page., schema: {type: string}}
        - {name: limit, in: query, description: Size of the page., schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: A page of webhooks.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WebhookPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/webhooks/{queue}/{group}:
    parameters:
      - {$ref: '#/components/parameters/queueInPath'}
      - {$ref: '#/components/parameters/groupInPath'}
    put:
      operationId: putWebhook
      summary: Create or replace a webhook
      description: |
        A missing queue or group is created, and an existing group keeps its position. Clients can then
        no longer pop as that group. The routes of consumer groups pause, resume, seek and skip it.
        `webhooks.delivery` in this document describes the request that the endpoint receives.

        The URL is requested as given, except that characters which no URL may contain are percent-encoded. A new `url` ends the retry delays, but no
        halt or pause. `maxDeliveries` does not apply. Acks are still accepted, so that former consumers can finish their batches.
      tags: [webhooks]
      x-queen-access: admin
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/WebhookRequest'}
            example: {url: 'http://127.0.0.1:8080/orders', concurrency: 4, filter: {type: [order.paid]}}
      responses:
        "200":
          description: The stored webhook.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WebhookStored'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/WebhookForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    get:
      operationId: getWebhook
      summary: Show a webhook
      description: The response to an admin is a valid body for a PUT. It never has the secret or the values of headers.
      tags: [webhooks]
      x-queen-access: read-only
      responses:
        "200":
          description: The webhook.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Webhook'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: deleteWebhook
      summary: Delete a webhook and its group
      description: A group that is not a webhook is left alone. It also works while webhooks are off.
      tags: [webhooks]
      x-queen-access: admin
      responses:
        "200":
          description: The webhook does not exist any more.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WebhookDeleted'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/webhooks/{queue}/{group}/test:
    parameters:
      - {$ref: '#/components/parameters/queueInPath'}
      - {$ref: '#/components/parameters/groupInPath'}
    post:
      operationId: testWebhook
      summary: Send a test delivery
      description: |
        The broker that gets this call sends one signed request with the body `{"type":"queen.test"}` and the header
        `Queen-Test`, and waits 20 seconds at most. The request changes no state, and does not count
        towards `concurrency` or `ratePerSecond`. A broker runs 8 tests at once for a tenant and 64 in all, and responds
        with 429 to more.
      tags: [webhooks]
      x-queen-access: admin
      responses:
        "200":
          description: The result of the request, also if it failed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WebhookTested'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/WebhookForbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/ephemeral/push:
    post:
      operationId: ephemeralPush
      summary: Push to an ephemeral queue
      description: |
        Stores all messages or none, in the memory of one broker. Creates the queue if necessary.

        A 503 has one of these codes. `ephemeral_unavailable`: the broker's memory is full, or another broker runs outside its mesh. `owner_moved`: the brokers disagreed about the owner for a
        second, and nothing was done. `ephemeral_forward_failed`: the owner did not respond, so a push that is sent again can be a duplicate.
        `ephemeral_disabled`: the switch is off.
      tags: [ephemeral]
      x-queen-access: write-only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue, messages]
              properties:
                queue: {$ref: '#/components/schemas/EphemeralName'}
                partition: {type: string, default: Default, description: At most 512 bytes.}
                messages:
                  type: array
                  maxItems: 10000
                  items:
                    type: object
                    required: [payload]
                    properties:
                      payload: {description: Any JSON value.}
                      headers: {$ref: '#/components/schemas/SentHeaders'}
      responses:
        "201":
          description: The messages are stored.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralPushed'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/EphemeralFull'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/ephemeral/pop:
    get:
      operationId: ephemeralPop
      summary: Pop from an ephemeral queue
      description: Delivers the oldest messages that the group has not received, after those to be repeated. Creates the queue if necessary.
      tags: [ephemeral]
      x-queen-access: read-write
      parameters:
        - {name: queue, in: query, required: true, description: 'Name of the queue.', schema: {$ref: '#/components/schemas/EphemeralName'}}
        - {name: partition, in: query, description: 'Only this partition.', schema: {type: string}}
        - {name: group, in: query, description: 'The consumer group. Pops without one share a cursor.', schema: {type: string}}
        - {name: batch, in: query, description: 'Maximum number of messages; lowered to 10000. A response holds at most 4 MiB, or one message.', schema: {type: integer, minimum: 0, default: 1}}
        - {name: wait, in: query, description: 'Waits until there is something to deliver, or for `timeout`.', schema: {type: boolean, default: false}}
        - {name: timeout, in: query, description: 'Milliseconds that the call may wait; lowered to 300000. The default is `DEFAULT_TIMEOUT`.', schema: {type: integer, minimum: 0, default: 30000}}
        - {$ref: '#/components/parameters/autoAck'}
        - {$ref: '#/components/parameters/commitOnDelivery'}
      responses:
        "200":
          description: The messages, which may be none.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralPopped'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "429": {$ref: '#/components/responses/EphemeralFull'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/ephemeral/ack:
    post:
      operationId: ephemeralAck
      summary: Acknowledge ephemeral messages
      description: The statuses `failed` and `retry` make a message available again at once.
      tags: [ephemeral]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue, acks]
              properties:
                queue: {$ref: '#/components/schemas/EphemeralName'}
                group: {type: string, description: The group of the pop.}
                acks:
                  type: array
                  maxItems: 10000
                  items:
                    type: object
                    required: [id]
                    properties:
                      id: {type: string, minLength: 1}
                      status: {type: string, enum: [completed, failed, retry, success, acked, ok], default: completed}
                      error: {description: Accepted and ignored.}
      responses:
        "200":
          description: One result for each acknowledgement, in request order.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralAcked'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/EphemeralFull'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/ephemeral/configure:
    post:
      operationId: ephemeralConfigure
      summary: Declare an ephemeral queue
      description: Replaces all options of the queue. The declaration survives restarts, and the messages do not.
      tags: [ephemeral]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties:
                queue: {$ref: '#/components/schemas/EphemeralName'}
                options: {$ref: '#/components/schemas/EphemeralOptions'}
      responses:
        "201":
          description: The stored declaration.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralDeclaration'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/EphemeralFull'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/ephemeral/reset:
    post:
      operationId: ephemeralReset
      summary: Empty an ephemeral queue
      description: Removes messages and leases, and keeps the declaration and the groups.
      tags: [ephemeral]
      x-queen-access: read-write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties:
                queue: {$ref: '#/components/schemas/EphemeralName'}
      responses:
        "200":
          description: The number of removed messages; 0 for an unknown queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralReset'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/EphemeralFull'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/ephemeral/queue/{queue}:
    delete:
      operationId: ephemeralDelete
      summary: Delete an ephemeral queue
      description: Removes messages, groups and the declaration.
      tags: [ephemeral]
      x-queen-access: read-write
      parameters:
        - {name: queue, in: path, required: true, description: 'Name of the queue.', schema: {$ref: '#/components/schemas/EphemeralName'}}
      responses:
        "200":
          description: Whether the queue existed, and whether it was declared.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralDeleted'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/EphemeralFull'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/ephemeral/queues:
    get:
      operationId: ephemeralList
      summary: List ephemeral queues
      description: Lists the queues of all brokers by name, without a call to the database.
      tags: [ephemeral]
      x-queen-access: read-only
      parameters:
        - {name: limit, in: query, description: 'Size of the page; lowered to 10000.', schema: {type: integer, minimum: 1, default: 10000}}
        - {name: after, in: query, description: 'The `next` of the previous page.', schema: {type: string}}
        - {name: scope, in: query, description: '`broker` lists only what the responding broker holds.', schema: {type: string, enum: [all, broker], default: all}}
      responses:
        "200":
          description: One page.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralQueues'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/ephemeral/queues/{queue}/depth:
    get:
      operationId: ephemeralDepth
      summary: Show the depth of an ephemeral queue
      description: The owner of the queue responds. An unknown queue has the code `ephemeral_queue_not_found`.
      tags: [ephemeral]
      x-queen-access: read-only
      parameters:
        - {name: queue, in: path, required: true, description: 'Name of the queue.', schema: {$ref: '#/components/schemas/EphemeralName'}}
        - {name: group, in: query, description: 'Counts the messages that this group could pop.', schema: {type: string}}
      responses:
        "200":
          description: The depth.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralDepth'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/EphemeralForbidden'}
        "404": {$ref: '#/components/responses/NotFound'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/EphemeralUnavailable'}

  /api/v1/system/ephemeral:
    get:
      operationId: getEphemeral
      summary: Show the switch and the memory of ephemeral queues
      description: Describes the responding broker, without a call to the database.
      tags: [system]
      x-queen-access: admin
      responses:
        "200":
          description: The state of this broker.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralStatus'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}
    post:
      operationId: setEphemeral
      summary: Switch ephemeral queues on or off
      description: While they are off, all their routes respond with 503. Messages and waiting pops stay.
      tags: [system]
      x-queen-access: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [enabled]
              properties:
                enabled: {type: boolean}
      responses:
        "200":
          description: The new state.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EphemeralStatus'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/SwitchNotStored'}

  /api/v1/system/tenants:
    get:
      operationId: listTenants
      summary: List the tenants
      description: |
        By ascending id. It has the default tenant and those with data, a grant or a suspension.

        With the default settings, larger counts of queues, and all of partitions, pending messages and dead letters, are 10 seconds old. Larger
        counts of keys and timers are 5 minutes old, and `bytes` 10 minutes.
      tags: [system]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: state
          in: query
          description: Only the tenants in this state. With `active`, a page ends early after 10,000 tenants were examined.
          schema: {type: string, enum: [active, suspending, suspended, erasing, erased]}
      responses:
        "200":
          description: A page of tenants.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TenantPage'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/system/tenants/{tenant}:
    get:
      operationId: getTenant
      summary: Show a tenant
      description: A tenant needs no registration, so an unknown one is active and empty.
      tags: [system]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/tenantInPath'}
      responses:
        "200":
          description: The tenant.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Tenant'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: eraseTenant
      summary: Erase a suspended tenant
      description: |
        Deletes its data, quotas and grants for good. It stays suspended. The request can be repeated.

        The call works for two seconds or about 10,000 rows. The tenant's id, the record of its suspension and the names of its application roles
        remain. Those roles get SQLSTATE 42501 until they are granted again.
      tags: [system]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/tenantInPath'}
      responses:
        "200":
          description: The tenant is erased.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Tenant'}
        "202":
          description: The erasure has begun, and a maintainer finishes it.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Tenant'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "409":
          description: The tenant is not suspended (`tenant_not_suspended`), or a split is moving it (`tenant_in_split`).
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/system/tenants/{tenant}/suspend:
    post:
      operationId: suspendTenant
      summary: Suspend a tenant
      description: |
        Its requests then get 503 with the code `tenant_suspended`. The request can be repeated.

        The call takes at least 1.25 seconds, in which all brokers learn to reject reads too. It waits for earlier transactions for 10 seconds or half of
        `QUEEN_STMT_TIMEOUT_MS`, whichever is less. If one stays open, a maintainer tries again every 5 seconds.
      tags: [system]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/tenantInPath'}
      responses:
        "200":
          description: Nothing commits for the tenant any more.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Tenant'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "409":
          description: A split is moving the tenant (`tenant_in_split`), or another request resumed it meanwhile (`tenant_resumed`).
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503":
          description: The database is unavailable, or an earlier transaction is still open (`tenant_writers_open`) and the state stays `suspending`.
          headers:
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}

  /api/v1/system/tenants/{tenant}/resume:
    post:
      operationId: resumeTenant
      summary: Resume a tenant
      description: An erased tenant starts empty. The request can be repeated.
      tags: [system]
      x-queen-access: admin
      parameters:
        - {$ref: '#/components/parameters/tenantInPath'}
        - name: force
          in: query
          description: Also resumes a tenant that a split has left in another cell.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: The tenant is active.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Tenant'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "409":
          description: It is being erased (`tenant_erasing`) or moved (`tenant_in_split`), or lives in another cell (`tenant_in_other_cell`).
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /api/v1/system/kv-timers:
    get:
      operationId: getSwitches
      summary: Show the switches of keys and timers
      tags: [system]
      x-queen-access: admin
      responses:
        "200":
          description: The switches, and the age of the cached quotas.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Switches'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}
    post:
      operationId: setSwitches
      summary: Switch keys or timers on or off
      description: An omitted switch is unchanged. Other processes follow within a second.
      tags: [system]
      x-queen-access: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              minProperties: 1
              properties:
                kv: {type: boolean, description: Operations on keys.}
                timersSchedule: {type: boolean, description: New timers.}
                timersFire: {type: boolean, description: Delivery of timers.}
      responses:
        "200":
          description: The new state of the switches.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SwitchesSet'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/SwitchNotStored'}

  /api/v1/system/maintenance:
    get:
      operationId: getMaintenance
      summary: Show the maintenance modes
      description: Reads the stored modes first. If that fails, it reports the state of this broker.
      tags: [system]
      x-queen-access: admin
      responses:
        "200":
          description: Both flags and the spool.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Maintenance'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}
    post:
      operationId: setMaintenance
      summary: Pause or resume pushes
      description: |
        While this is on, no push reaches the database. With a spool, items are `buffered` and
        stored afterwards. Without one, every item is `failed`, with status 500. Other brokers
        follow within a second.
      tags: [system]
      x-queen-access: admin
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Enabled'}
      responses:
        "200":
          description: The new state.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MaintenanceSet'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/SwitchNotStored'}

  /api/v1/system/maintenance/pop:
    get:
      operationId: getPopMaintenance
      summary: Show whether pops are paused
      tags: [system]
      x-queen-access: admin
      responses:
        "200":
          description: The flag.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PopMaintenance'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}
    post:
      operationId: setPopMaintenance
      summary: Pause or resume pops
      description: |
        While this is on, every pop returns 204 at once, including those already waiting. Other
        brokers follow within a second.
      tags: [system]
      x-queen-access: admin
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Enabled'}
      responses:
        "200":
          description: The new state.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PopMaintenance'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/SwitchNotStored'}

  /api/v1/status/buffers:
    get:
      operationId: getBuffers
      summary: Show the disk spool
      description: |
        Describes the spool of this broker. `pending` is the number of messages in it, and `failed`
        the number that could not be written to it since the broker started.

        A message takes about 75 bytes more than its payload, headers, names and transaction id. Encryption adds a third and 110 bytes.
      tags: [operations]
      x-queen-access: read-only
      responses:
        "200":
          description: The spool, and whether the database is reachable.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Buffers'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}

  /auth/me:
    get:
      operationId: me
      summary: Show the identity of the caller
      description: With authentication on it needs a valid token, but no role. Without, every client is an admin.
      tags: [operations]
      x-queen-access: public
      responses:
        "200":
          description: The identity.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Identity'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}

  /auth/login:
    get:
      operationId: login
      summary: Show the login page
      tags: [operations]
      x-queen-access: public
      security: []
      responses:
        "200":
          description: A page that explains how to authenticate.
          content:
            text/html:
              schema: {type: string}
        "500": {$ref: '#/components/responses/Failure'}

  /auth/logout:
    post:
      operationId: logout
      summary: Log out (the broker has no sessions)
      tags: [operations]
      x-queen-access: public
      security: []
      responses:
        "200":
          description: Done.
          content:
            application/json:
              schema:
                type: object
                required: [success]
                properties:
                  success: {const: true}
        "500": {$ref: '#/components/responses/Failure'}

  /internal/api/notify:
    post:
      operationId: notify
      summary: Report messages that another process has written
      description: Wakes the pops that wait for the queue, on this broker and on its peers.
      tags: [internal]
      x-queen-access: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties:
                queue: {type: string, minLength: 1, maxLength: 255}
                partition: {type: string, description: Optional.}
      responses:
        "200":
          description: The notification was accepted.
          content:
            application/json:
              schema:
                type: object
                required: [status]
                properties:
                  status: {const: ok}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "408": {$ref: '#/components/responses/TooSlow'}
        "413": {$ref: '#/components/responses/TooLarge'}
        "415": {$ref: '#/components/responses/UnsupportedEncoding'}
        "429": {$ref: '#/components/responses/Overloaded'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}

  /internal/api/shared-state/stats:
    get:
      operationId: getMeshStats
      summary: Show mesh statistics
      tags: [internal]
      x-queen-access: admin
      responses:
        "200": {$ref: '#/components/responses/MeshStats'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}

  /api/v1/findings:
    get:
      operationId: getFindings
      summary: Say what is wrong, and what to do about it
      description: |
        Checks the caller's queues and groups and, as far as the caller may read them, the services
        and PostgreSQL. The dashboard's overview and `queenctl doctor` show this report. The status
        is 200 also while the database is down.

        | Check | Errors | Warnings |
        | --- | --- | --- |
        | `database` | It is unreachable, its disk is full, commits wait for a standby, or row-level security hides rows. | A table has row-level security. |
        | `max-size` | A queue rejects pushes. | |
        | `groups` | A partition is halted, or its lease keeps expiring. | A group is paused, it or an unread queue lags, or a handler has run for longer than `maxLagMs`. |
        | `webhooks` | No broker runs one. | One with pending messages keeps failing, or cannot store its acks. |
        | `dead-letters` | | A queue has some. |
        | `retention` | | A queue without retention is large, or messages are kept past theirs. |
        | `staging`, `timers`, `schedules` | Work is overdue, as without a sweeper. | A timer or schedule is stuck. |
        | `maintainer` | | The statistics are missing or old. |
        | `maintenance` | A maintenance mode is on. | |
        | `switches` | | Keys, timers or ephemeral queues are switched off. |
        | `spool` | | It holds messages, or could not take some. |
        | `postgres` | | A session is blocked or idle in a transaction, a backup holds its snapshot, another transaction has lasted for 15 minutes, or a table has 100,000 dead rows and more than live ones. |
        | `metrics` | An encryption key is missing, or new logins fail. | The spool could not drain a file, or commits bypass the named standbys. |
        | `tenants` | A split is unfinished, or the default tenant is suspended. | A suspension is incomplete. |

        The check `retries` suggests a delay for queues that have none. The last six rows run only for the default tenant. `maintenance` and `switches`
        need the role `admin`, and with `JWT_TENANT_CLAIM` all six do. `database`, `spool` and `metrics` describe the broker that responds.

        A report has PostgreSQL write a temporary file of 250 kB to test the disk. That misses a provider's quota and a server that keeps such files
        elsewhere, so a push that found no space also counts, for 30 seconds. Checks examine 10,000 queues or webhooks, and fail after 25 seconds.
      tags: [operations]
      x-queen-access: read-only
      parameters:
        - name: maxLagMs
          in: query
          description: How long a message may be pending, or be kept past its retention.
          schema: {type: integer, minimum: 0, default: 300000}
        - name: maxOverdueMs
          in: query
          description: >-
            How late the work of sweepers and maintainers may be, how long a PostgreSQL session may stall, and how long ago
            a failing webhook may have last succeeded.
          schema: {type: integer, minimum: 0, default: 60000}
        - name: maxRetained
          in: query
          description: How many messages a queue without retention may hold. With `production`, the default is 0, which also reports an empty one.
          schema: {type: integer, minimum: 0, default: 100000}
        - name: production
          in: query
          description: >-
            Adds the checklist for production, which is the checks `authentication`, `defaults`, `brokers`, `sweeper` and
            `postgres-settings`. Suggestions then count as warnings.
          schema: {type: boolean, default: false}
        - name: fresh
          in: query
          description: Reads everything again. Otherwise the result of a slow read is reused for up to 30 seconds.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: The report.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Findings'}
        "400": {$ref: '#/components/responses/BadRequest'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /health:
    get:
      operationId: health
      summary: Check the database connection
      tags: [operations]
      x-queen-access: public
      security: []
      responses:
        "200":
          description: The database is reachable.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Healthy'}
        "503":
          description: The database is unreachable, or its commits wait for a synchronous standby.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Unhealthy'}

  /status:
    get:
      operationId: status
      summary: Check that the process is running
      tags: [operations]
      x-queen-access: read-only
      responses:
        "200":
          description: The database is reachable.
          content:
            application/json:
              schema:
                type: object
                required: [status]
                properties:
                  status: {const: ok}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "503": {$ref: '#/components/responses/NotAdmitted'}

  /metrics:
    get:
      operationId: counters
      summary: Show a few counters as JSON
      description: Totals since the start of the process. The default of `JWT_SKIP_PATHS` opens this route.
      tags: [operations]
      x-queen-access: read-only
      responses:
        "200":
          description: The counters.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Counters'}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "500": {$ref: '#/components/responses/Failure'}
        "503": {$ref: '#/components/responses/NotAdmitted'}

  /metrics/prometheus:
    get:
      operationId: prometheus
      summary: Show all metrics in the Prometheus format
      description: They name the queues, so `JWT_SKIP_PATHS` cannot open this route. The operations port serves them without a token.
      tags: [operations]
      x-queen-access: read-only
      responses:
        "200":
          description: The text format, version 0.0.4.
          content:
            text/plain:
              schema: {type: string}
        "401": {$ref: '#/components/responses/Unauthenticated'}
        "403": {$ref: '#/components/responses/Forbidden'}
        "503": {$ref: '#/components/responses/Unavailable'}

  /openapi.yaml:
    get:
      operationId: openapi
      summary: Show this description
      tags: [operations]
      x-queen-access: public
      security: []
      responses:
        "200":
          description: The description.
          content:
            application/yaml:
              schema: {type: string}

webhooks:
  delivery:
    post:
      operationId: receiveDelivery
      summary: The request that a webhook's endpoint receives
      description: |
        One message, signed as Standard Webhooks specifies. Delivery is at least once, and in order within a
        partition. The request also has the webhook's own `headers`. The signature covers only the id, the timestamp
        and the body.

        Requests use HTTP/1.1, and connecting may take 30 seconds. The broker closes the connection after 24 KiB of the response's body or
        250 ms, and headers above 32 KiB fail the attempt. If a kept connection ends before the first byte of a response, the request is
        repeated once without using a retry. Escapes can make `Queen-Headers` several times as long as the 8 KiB of the headers.
      tags: [webhooks]
      security: []
      parameters:
        - {name: webhook-id, in: header, required: true, description: 'The id of the message. It is the same in every attempt, and in a replay of its dead letter.', schema: {type: string, format: uuid}}
        - {name: webhook-timestamp, in: header, required: true, description: The time of this attempt in Unix seconds., schema: {type: integer, format: int64}}
        - name: webhook-signature
          in: header
          required: true
          description: |
            `v1,` and the base64 of the HMAC-SHA256 of `<id>.<timestamp>.<body>`. For 24 hours after a change of the
            secret there are two, separated by a blank. Accept the request if either matches.
          schema: {type: string}
        - {name: Queen-Queue, in: header, required: true, description: 'The queue, percent-encoded.', schema: {type: string}}
        - {name: Queen-Partition, in: header, description: 'The partition, percent-encoded.', schema: {type: string}}
        - {name: Queen-Transaction-Id, in: header, description: 'The transaction id, percent-encoded.', schema: {type: string}}
        - {name: Queen-Replay-Of, in: header, description: 'In a replay, the transaction id of the message that it repeats, percent-encoded.', schema: {type: string}}
        - {name: Queen-Offset, in: header, description: The offset of the message in its partition., schema: {type: integer, format: int64}}
        - {name: Queen-Attempt, in: header, required: true, description: The number of this attempt., schema: {type: integer, minimum: 1}}
        - {name: Queen-Headers, in: header, description: The headers of the message as a JSON object in ASCII. Absent if it has none., schema: {type: string}}
        - {name: Queen-Test, in: header, description: 'Present only in a test delivery, which has no partition, transaction id or offset.', schema: {type: string, const: "true"}}
        - {name: traceparent, in: header, description: 'The message''s header of this name, if it is valid.', schema: {type: string}}
        - {name: tracestate, in: header, description: 'The message''s header of this name, if it is valid.', schema: {type: string}}
      requestBody:
        required: true
        description: The payload of the message, byte for byte.
        content:
          application/json:
            schema: {$ref: '#/components/schemas/AnyJSON'}
      responses:
        2XX: {description: 'The message is completed, and the next one of its partition follows.'}
        "410": {description: The group is paused until someone resumes it. The message uses no retry.}
        "429": {$ref: '#/components/responses/EndpointBusy'}
        "503": {$ref: '#/components/responses/EndpointBusy'}
        default: {description: 'The attempt has failed, and the webhook''s retry settings apply. Redirects are not followed.'}

components:
  securitySchemes:
    bearer:
      type: http
      scheme: bearer
      bearerFormat: JWT
      description: Required if the broker has a key for tokens, such as `JWT_SECRET`.
  headers:
    RetryAfter:
      description: Seconds after which the request may be sent again.
      required: true
      schema: {type: integer, minimum: 1}

  parameters:
    tenantInPath:
      name: tenant
      in: path
      required: true
      description: The tenant's UUID, in either letter case.
      schema: {type: string, format: uuid}
    traceparent:
      name: traceparent
      in: header
      description: >-
        With `QUEEN_PROPAGATE_TRACE=true`, a valid W3C trace context becomes a header of each pushed message that has none.
        A message that would then exceed a limit of its headers gets only `traceparent`, or nothing. The push still succeeds.
      schema: {type: string}
    tracestate:
      name: tracestate
      in: header
      description: Is propagated with `traceparent`, unless it is malformed or the message has its own. Entries are removed from its end until it fits 512 characters.
      schema: {type: string}
    partitionIdInPath:
      name: partitionId
      in: path
      required: true
      description: Id of the partition. A value that is not a UUID matches no partition.
      schema: {type: string}
    transactionIdInPath:
      name: transactionId
      in: path
      required: true
      description: Transaction id of the message; at most 1024 bytes.
      schema: {type: string}
    after:
      name: after
      in: query
      description: The `next` of the previous page. It cannot be combined with an offset.
      schema: {type: string}
    requiredQueue:
      name: queue
      in: query
      required: true
      description: The queue.
      schema: {type: string, minLength: 1, maxLength: 255}
    requiredPartition:
      name: partition
      in: query
      required: true
      description: The partition.
      schema: {type: string, minLength: 1}
    header:
      name: header
      in: query
      description: |
        Only messages with this header, given as `name`, `name=value` or `name: value`. Letter case does not
        matter. One call searches a limited amount, as for `contains`.
      schema: {type: string}
    contains:
      name: contains
      in: query
      description: |
        Only messages whose payload contains this plain text of up to 1024 bytes. Letter case, JSON
        escapes and white space around `{}[]:,` do not matter. One call searches a limited
        amount, which `search` describes, so an empty page can have a next one.
      schema: {type: string}
    errorContains:
      name: errorContains
      in: query
      description: Only dead letters whose error contains this plain text of at most 4096 bytes. Letter case matters.
      schema: {type: string}
    cause:
      name: cause
      in: query
      description: Only dead letters with this `cause` from `/api/v1/dlq/summary`.
      schema: {type: string, pattern: '^[0-9a-f]{32}$'}
    nameContains:
      name: name
      in: query
      description: Only names that contain this text, in any letter case.
      schema: {type: string}
    queueInPath:
      name: queue
      in: path
      required: true
      description: Name of the queue; at most 255 characters.
      schema: {type: string}
    partitionInPath:
      name: partition
      in: path
      required: true
      description: Name of the partition; at most 1024 bytes.
      x-queen-rest-of-path: true
      schema: {type: string}
    includePartitions:
      name: includePartitions
      in: query
      description: With `false`, the response has no field `partitions`, and the list is not built.
      schema: {type: boolean, default: true}
    groupInPath:
      name: group
      in: path
      required: true
      description: Name of the group; at most 1024 bytes.
      schema: {type: string, minLength: 1}
    deleteMetadata:
      name: deleteMetadata
      in: query
      description: Also deletes the starting position of the group.
      schema: {type: boolean, default: true}
    batch:
      name: batch
      in: query
      description: Maximum number of messages across all partitions; fewer are returned while memory is short. Below 1 means the default.
      schema: {type: integer, format: int32, default: 200}
    partitions:
      name: partitions
      in: query
      description: Maximum number of partitions; below 1 or above 1000 means 1000. If the group conflates, the default is `batch` and the maximum is 64.
      schema: {type: integer, format: int32, default: 1}
    autoAck:
      name: autoAck
      in: query
      description: Acknowledges on delivery, without a lease.
      schema: {type: boolean, default: false}
    commitOnDelivery:
      name: commitOnDelivery
      in: query
      description: Another name for `autoAck`. It is a 400 if both are given with different values.
      schema: {type: boolean}
    wait:
      name: wait
      in: query
      description: Waits until there is something to deliver, or for `timeout`.
      schema: {type: boolean, default: false}
    timeout:
      name: timeout
      in: query
      description: Milliseconds that the call may wait; the default is the broker's `DEFAULT_TIMEOUT`.
      schema: {type: integer, format: int32, minimum: 0, default: 30000}
    leaseSeconds:
      name: leaseSeconds
      in: query
      description: Length of the lease; below 1 means the queue's `leaseTime`.
      schema: {type: integer, format: int32}
    consumerGroup:
      name: consumerGroup
      in: query
      description: The consumer group. Pops without one share a cursor. `__sqs__` is rejected if the tenant has an SQS queue.
      schema: {type: string, default: __QUEUE_MODE__}
    subscriptionMode:
      name: subscriptionMode
      in: query
      description: |
        Where a new group starts. `new`, `new-only` and `latest` start with the next message. `all`,
        `earliest` and `from_beginning` start with the oldest message. The default is the broker's
        `DEFAULT_SUBSCRIPTION_MODE`. The default group always starts with the oldest, so `new` needs a `consumerGroup`.
      schema: {type: string, enum: [all, new, earliest, from_beginning, new-only, latest]}
    subscriptionFrom:
      name: subscriptionFrom
      in: query
      description: '`now`, or the time at which a new group starts. It takes precedence over the mode, and needs a `consumerGroup`.'
      schema: {type: string, examples: [now, "2026-03-01T08:00:00Z"]}
    conflation:
      name: conflation
      in: query
      description: |
        Whether the group gets only the newest message of each partition. The group's first pop of a
        queue stores this, and the stored policy decides from then on. `true` needs `consumerGroup`.
        `autoAck` is a 400 for a group that conflates.
      schema: {type: boolean}
    concurrent:
      name: concurrent
      in: query
      description: |
        The consumer's process handles other messages at the same time. An expiry of this lease then counts
        towards `maxDeliveries` only after `POST /api/v1/leases/isolate`.
      schema: {type: boolean, default: false}
    unorderedBatch:
      name: unorderedBatch
      in: query
      description: |
        The most unordered messages that share a `partitionId`. Each such range counts against `partitions`, and is acknowledged like the
        batch of a partition. The default is 1 with `concurrent=true`. Otherwise the messages are spread over as many ranges as `partitions` allows.
      schema: {type: integer, minimum: 1}
    ordered:
      name: ordered
      in: query
      description: False selects the unordered messages of the partition, which have offsets of their own. It is not needed if there are no others.
      schema: {type: boolean, default: true}
    workerName:
      name: Queen-Worker
      in: header
      description: The name under which operators see the worker, as percent-encoded UTF-8 of at most 200 bytes without control characters.
      schema: {type: string}
    autopilot:
      name: autopilot
      in: query
      description: |
        Lets the broker choose whichever of `batch` and `partitions` is omitted. It applies to a pop
        from a queue with a `consumerGroup` that does not conflate. Other pops keep the defaults.
      schema: {type: boolean, default: false}
    queue:
      name: queue
      in: query
      description: Only this queue.
      schema: {type: string, maxLength: 255}
    partition:
      name: partition
      in: query
      description: Only partitions with this name.
      schema: {type: string}
    group:
      name: consumerGroup
      in: query
      description: Only this group.
      schema: {type: string}
    from:
      name: from
      in: query
      description: Only from this instant on.
      schema: {type: string, format: date-time}
    to:
      name: to
      in: query
      description: Only up to this instant.
      schema: {type: string, format: date-time}
    namespace:
      name: namespace
      in: query
      description: Only queues with this namespace.
      schema: {type: string, maxLength: 255}
    task:
      name: task
      in: query
      description: Only queues with this task.
      schema: {type: string, maxLength: 255}
    hostname:
      name: hostname
      in: query
      description: Only processes on this host.
      schema: {type: string}
    workerId:
      name: workerId
      in: query
      description: Only processes with this number.
      schema: {type: integer, minimum: 0, maximum: 2147483647}
    windowFrom:
      name: from
      in: query
      description: Start of the window. The default is an hour ago. At most 10,000 points are returned.
      schema: {type: string, format: date-time}
    windowTo:
      name: to
      in: query
      description: End of the window. The default is now.
      schema: {type: string, format: date-time}
    limit:
      name: limit
      in: query
      description: Size of the page.
      schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
    offset:
      name: offset
      in: query
      description: Number of rows to skip.
      schema: {type: integer, format: int32, minimum: 0, default: 0}

  responses:
    NotAdmitted:
      description: The token's key is unknown and the JWKS cannot be fetched now, or the tenant is suspended.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/NotAdmitted'}
    Unauthenticated:
      description: The token is missing, malformed, expired or not trusted.
      headers:
        WWW-Authenticate: {description: The scheme `Bearer`., schema: {type: string}}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    Forbidden:
      description: The token lacks the role, the tenant or a queue that the request needs. Without tokens, the request comes from another site.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Forbidden'}
    WebhookForbidden:
      description: |
        The token lacks the role or the tenant, webhooks are off (code `webhooks_disabled`), or a new webhook
        would exceed `QUEEN_WEBHOOK_MAX_PER_TENANT` (code `webhook_limit`).
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    WebhookGroup:
      description: The group is a webhook, so only Queen pops its messages. The code is `webhook_group`.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    EndpointBusy:
      description: The attempt has failed.
      headers:
        Retry-After:
          description: |
            The delay before the next attempt, which Queen keeps between 1 second and `retryMaxDelay`. The webhook
            begins no other request for that time, or for a minute if that is shorter.
          schema: {type: string}
    EphemeralForbidden:
      description: The token lacks the role, the tenant has no grant (`feature_gated`), or its quota is used up (`ephemeral_quota_exceeded`).
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    EphemeralFull:
      description: The queue is full (`queue_full`), the tenant's rate or the number of waiting pops is exceeded (`rate_limited`), or the broker is overloaded. Nothing was stored.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    EphemeralUnavailable:
      description: |
        Ephemeral queues are switched off (`ephemeral_disabled`), memory or the database is missing, or another broker runs outside the mesh (`ephemeral_unavailable`),
        the queue is moving (`owner_moved`), or its owner did not respond (`ephemeral_forward_failed`).
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    Replayed:
      description: The result of the replay.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Replay'}
    NothingAtAddress:
      description: There is no dead letter at this address.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/AtAddress'}
    GroupDeleted:
      description: The replay is for the group of the dead letter, which does not read the destination (code `group_deleted`). The dead letter stays.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    NotReplayed:
      description: The replay failed, or its outcome is unknown.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/NotReplayed'}
    NotReplayedOrFailure:
      description: The lookup or the replay failed, or its outcome is unknown.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/NotReplayed'}
              - {$ref: '#/components/schemas/Error'}
    BadRequest:
      description: An invalid body, name or parameter. Nothing was changed.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    NotFound:
      description: The resource does not exist.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    TooSlow:
      description: The body arrived too slowly.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    TooLarge:
      description: The body, as sent or as decoded, is larger than `QUEEN_MAX_BODY_BYTES`, or its items do not fit the memory of the broker.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    Overloaded:
      description: The broker is overloaded or short of memory, or locks blocked a pop for 5 s. Nothing was stored.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    OverloadedOrFull:
      description: The broker is overloaded or short of memory, or a queue has reached its `maxSize` (error and code `queue_full`). Nothing was stored.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    Failure:
      description: The broker failed, or a statement failed or timed out.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    Unavailable:
      description: |
        The database is stopped, read-only, or out of connections or disk space; `detail` says which.
        The error `pool` means that there was no connection. A read also gets it if the memory for
        responses stays full.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    NotAcknowledged:
      description: The database is unavailable, and no message was acknowledged.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {anyOf: [{type: array, items: {$ref: '#/components/schemas/AckResult'}}, {$ref: '#/components/schemas/NotAdmitted'}]}
    UnsupportedEncoding:
      description: A `Content-Encoding` other than gzip, zstd or identity.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/Error'}
              - {$ref: '#/components/schemas/Refusal'}
              - {$ref: '#/components/schemas/TransactionRefused'}
    NothingToDeliver:
      description: Nothing to deliver.
    Popped:
      description: The messages, grouped by partition, in order inside each. An empty result is a 200 only if it has a field about conflation.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/PopResult'}
              - {$ref: '#/components/schemas/EmptyPopResult'}
    Acknowledged:
      description: One result for each acknowledgement, in request order.
      content:
        application/json:
          schema: {type: array, items: {$ref: '#/components/schemas/AckResult'}}
    StreamBadRequest:
      description: An invalid body. Nothing was changed.
      content:
        application/json:
          schema:
            type: object
            required: [error]
            properties:
              success: {const: false}
              error: {type: string, minLength: 1}
              rows: {type: array, maxItems: 0, items: {type: object}, description: Only from a state read.}
    TransactionNotTaken:
      description: The transaction is invalid or not allowed.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/TransactionRefused'}
              - {$ref: '#/components/schemas/Error'}
    KeyConditionFailed:
      description: '`If-Match` or `If-None-Match` does not hold. The code is `kv_precondition_failed`, and nothing was written.'
      headers:
        ETag:
          description: The version in quotes, when the key exists.
          schema: {type: string, pattern: '^"[0-9]+"$'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Refusal'}
    SwitchNotStored:
      description: The database did not confirm the change (code `switch_not_stored`). No broker applies a change that is not stored, so repeat the request.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    KeyWritten:
      description: The result, or the failed precondition of a required write.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/KeyResult'}
              - {$ref: '#/components/schemas/KeyPreconditionLost'}
    RefusedBadRequest:
      description: The code is `kv_bad_request` or `timers_bad_request`; the reason says what is wrong.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Refusal'}
    RefusedForbidden:
      description: |
        The code is `kv_quota_exceeded`, `timers_quota_exceeded`, `timer_horizon_exceeded`, or
        `feature_gated` for a tenant without a grant. Or the token lacks the role or the tenant.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/Refusal'}
              - {$ref: '#/components/schemas/Forbidden'}
    RefusedTooLarge:
      description: The code is `payload_too_large`; the reason says which part.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Refusal'}
    RefusedForNow:
      description: The code is `rate_limited`, or the broker is overloaded. Nothing was stored.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/Refusal'}
              - {$ref: '#/components/schemas/Error'}
    RefusedFailure:
      description: |
        The code is `kv_error` or `timers_error`, or `kv_misconfigured` or `timers_misconfigured`
        when the database lacks what is needed.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/Refusal'}
              - {$ref: '#/components/schemas/Error'}
    RefusedUnavailable:
      description: |
        The code is `kv_disabled` or `timers_disabled` when an operator has switched it off, else
        `kv_unavailable` or `timers_unavailable`.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/json:
          schema: {anyOf: [{$ref: '#/components/schemas/Refusal'}, {$ref: '#/components/schemas/NotAdmitted'}]}
    MeshStats:
      description: The mesh as this broker sees it. A broker without peers has no mesh.
      content:
        application/json:
          schema:
            anyOf:
              - {$ref: '#/components/schemas/MeshStats'}
              - {$ref: '#/components/schemas/SharedState'}

  # A schema gives its default in its description, because generators make a field with `default` required.
  schemas:
    Error:
      description: A human-readable error message.
      type: object
      required: [error]
      properties:
        error: {type: string, minLength: 1}
        code: {type: string, description: A machine-readable code., examples: [segment_corrupt, encryption_key_missing]}
        detail: {type: string, description: A human-readable cause.}
        noEffect: {$ref: '#/components/schemas/NoEffect'}
    NoEffect:
      const: true
      description: Present in a 5xx if the request has certainly changed nothing, so that it is safe to send again.
    Tenant:
      description: The state is live, and so are counts of queues, keys and timers below 1,000. The rest comes from stored statistics.
      type: object
      required: [id, state, cause, suspendedAt, queues, partitions, pendingMessages, deadLetters, keys, timers, bytes, pushedPerSecond, poppedPerSecond, applicationRoles]
      properties:
        id: {type: string, format: uuid}
        state: {type: string, enum: [active, suspending, suspended, erasing, erased]}
        cause: {type: [string, "null"], enum: [operator, split, otherCell, null], description: Why it is suspended.}
        suspendedAt: {type: [string, "null"], format: date-time}
        queues: {type: integer, minimum: 0}
        partitions: {type: integer, minimum: 0}
        pendingMessages: {type: integer, minimum: 0}
        deadLetters: {type: integer, minimum: 0}
        keys: {type: integer, minimum: 0}
        timers: {type: integer, minimum: 0, description: Timers and schedules.}
        bytes: {type: integer, minimum: 0, description: "The stored size of its messages, keys and timers."}
        pushedPerSecond: {type: number, minimum: 0, description: Messages. The average of the last one to two minutes.}
        poppedPerSecond: {type: number, minimum: 0}
        applicationRoles: {type: array, items: {type: string}, description: The database roles that may call `queen.send` for it.}
    TenantPage:
      type: object
      required: [tenants, next]
      properties:
        tenants: {type: array, items: {$ref: '#/components/schemas/Tenant'}}
        next: {type: [string, "null"], description: "The value of `after` for the next page, or null after the last."}
    StreamQueryRequest:
      type: object
      required: [name, source_queue, config_hash]
      properties:
        name: {type: string, minLength: 1, description: At most 1024 bytes.}
        source_queue: {type: string, minLength: 1, maxLength: 255}
        sink_queue: {type: [string, "null"], maxLength: 255}
        config_hash: {type: string, minLength: 1, description: Identifies the shape of the query and so of its state.}
        reset: {type: boolean, description: Deletes the state if the stored hash differs. The default is false.}
    StreamRegistered:
      type: object
      required: [success, query_id, name, config_hash, fresh, reset]
      properties:
        success: {const: true}
        query_id: {type: string, format: uuid}
        name: {type: string}
        config_hash: {type: string}
        fresh: {type: boolean, description: This call created the query.}
        reset: {type: boolean, description: This call deleted the state.}
    StreamNotRegistered:
      type: object
      required: [success, error]
      properties:
        success: {const: false}
        error: {type: string}
        denied: {const: true}
        query_id: {type: string, format: uuid}
        name: {type: string}
    StreamQueries:
      type: object
      required: [queries, next]
      properties:
        next: {type: [string, "null"], description: The `after` of the next page.}
        queries:
          type: array
          items:
            type: object
            required: [query_id, name, source_queue, sink_queue, config_hash, created_at, updated_at, clearing, state_rows, state_bytes]
            properties:
              query_id: {type: string, format: uuid}
              name: {type: string}
              source_queue: {type: string}
              sink_queue: {type: [string, "null"]}
              config_hash: {type: string}
              created_at: {type: string, format: date-time}
              updated_at: {type: string, format: date-time, description: The last registration.}
              clearing: {type: boolean, description: A reset or a deletion has removed only a part of the state.}
              state_rows: {type: integer}
              state_bytes: {type: integer, description: Of the keys and the JSON text of the values.}
    StreamDeleted:
      type: object
      required: [success, name, deleted]
      properties:
        success: {const: true}
        name: {type: string}
        deleted: {type: boolean}
    StreamStateRequest:
      type: object
      required: [query_id, partition_id]
      properties:
        query_id: {type: string, format: uuid}
        partition_id: {type: string, format: uuid}
        keys: {type: [array, "null"], items: {type: string}, description: Empty means all keys.}
        key_prefix: {type: [string, "null"]}
        ripe_at_or_before: {type: [number, "null"], description: Keeps the rows whose value has a numeric `windowEnd` up to this.}
    StreamState:
      type: object
      required: [success, rows]
      properties:
        success: {const: true}
        rows:
          type: array
          items:
            type: object
            required: [key, value, updated_at, version]
            properties:
              key: {type: string}
              value: {description: Any JSON value.}
              updated_at: {type: string, format: date-time}
              version: {type: integer, minimum: 1, description: For `expected_version` in a cycle.}
    StreamCycleRequest:
      type: object
      required: [query_id, partition_id]
      properties:
        query_id: {type: string, format: uuid}
        partition_id: {type: string, format: uuid, description: The source partition.}
        consumer_group: {type: [string, "null"], description: The group of the pop.}
        release_lease: {type: boolean, description: "If false the ack keeps the lease. It commits up to the message of the batch that its `transactionId` and `offset` name, or else `count` messages. The default is true."}
        state_ops:
          type: [array, "null"]
          items:
            type: object
            required: [type, key]
            properties:
              type: {type: string, enum: [upsert, delete], description: Any other type fails the cycle.}
              key: {type: string, description: At most 2048 bytes.}
              value: {description: Any JSON value; the default is an empty object.}
              expected_version: {type: [integer, "null"], minimum: 0, description: Fails the cycle unless the row has this version; 0 means no row.}
        push_items:
          type: [array, "null"]
          items:
            type: object
            required: [queue]
            properties:
              queue: {type: string, minLength: 1, maxLength: 255}
              partition: {type: [string, number, "null"], description: The default is `Default`.}
              ordered: {$ref: '#/components/schemas/Ordered'}
              payload: {description: Any JSON value. Either this or `data` is required.}
              data: {description: An alias of `payload`.}
              transactionId: {type: [string, number, "null"], description: The default is the message id.}
              messageId: {type: [string, "null"], format: uuid}
              traceId: {type: [string, "null"], format: uuid}
              headers: {$ref: '#/components/schemas/SentHeaders'}
        ack:
          type: [object, "null"]
          description: Absent or null in an idle flush, which needs no lease.
          properties:
            leaseId: {type: string}
            status: {$ref: '#/components/schemas/AckStatus', description: 'A status other than `completed`, the default, or its synonyms releases the lease without completing a message. With `retry`, state and sink messages are still committed. With `failed` there must be none, and `dlq` is not allowed.'}
            count: {type: integer, description: The default is 0.}
            transactionId: {type: string, description: "Of the last message acknowledged, or of the one that failed. In a partial ack it takes precedence over `count` and detects a repeated request."}
            offset: {type: integer, minimum: 0, description: The offset of the last message acknowledged. It tells a partial ack which message is meant if several have the same id.}
    StreamCycle:
      type: object
      required: [success, query_id, partition_id, queueName, state_ops_applied, push_results, ack_result]
      properties:
        success: {type: boolean}
        error: {type: string}
        code: {enum: [bad_request, partition_not_found, query_not_found, state_conflict, ack_rejected]}
        ack_code: {$ref: '#/components/schemas/AckCode', description: 'With `ack_rejected`, why the ack was rejected.'}
        query_id: {type: string, format: uuid}
        partition_id: {type: string, format: uuid}
        queueName: {type: [string, "null"], description: The source queue.}
        state_ops_applied: {type: integer, description: After a failure these were rolled back.}
        push_results:
          type: array
          description: One entry for each sink partition, in order of first appearance. Empty after a failure.
          items:
            type: object
            required: [queue, partition, status]
            properties:
              queue: {type: string}
              partition: {type: string}
              ordered: {$ref: '#/components/schemas/Unordered'}
              status: {enum: [queued, duplicate], description: '`duplicate` if no item was new.'}
              baseOffset: {type: integer}
              createdAt: {type: string, format: date-time}
              dups:
                type: array
                items:
                  type: object
                  required: [i, "off"]
                  properties:
                    i: {type: integer, description: The position among the items for this partition.}
                    "off": {type: integer, description: The offset of the original.}
        ack_result:
          type: [object, "null"]
          required: [success, count, lease_released, dlq]
          properties:
            success: {const: true}
            count: {type: integer}
            lease_released: {type: boolean}
            dlq: {type: boolean, description: 'The failure came after the ack of a later message, so its message is a dead letter.'}
    Forbidden:
      type: object
      required: [error, detail]
      properties:
        error: {const: Insufficient permissions}
        code:
          type: string
          enum: [queue_not_allowed, cross_site_request, host_not_allowed]
          description: With `queue_not_allowed`, the token is limited to some queues, and the request concerns another, or all. The others come from a broker without tokens.
        detail: {type: string, description: What the route needs.}
    EphemeralName: {type: string, minLength: 1, description: At most 512 bytes without control characters.}
    EphemeralOptions:
      type: object
      properties:
        maxBytes: {type: integer, minimum: 0, description: 'Bytes of payloads in the queue. The default and the ceiling are `QUEEN_EPHEMERAL_QUEUE_MAX_BYTES`.'}
        maxLength: {type: integer, minimum: 0, description: 'Messages in the queue. The default and the ceiling are `QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH`.'}
        policy: {type: string, enum: [reject, dropOldest], description: The default is `reject`.}
        ttlSeconds: {type: integer, minimum: 0, description: 'Age at which a message is dropped; 0 is off.'}
        leaseSeconds: {type: integer, minimum: 0, description: 'Length of a lease, at most 86400.'}
        retryLimit: {type: integer, minimum: 0, description: 'Deliveries of a message to one group, from 1 to 1000.'}
        windowBuffer:
          type: object
          properties:
            ms: {type: integer, minimum: 0, description: 'How long a waiting pop collects messages after the first.'}
            count: {type: integer, minimum: 0, description: 'The number of messages that ends the wait.'}
    EphemeralPushed:
      type: object
      required: [pushed]
      properties:
        pushed: {type: integer, minimum: 0}
    EphemeralPopped:
      type: object
      required: [queue, messages]
      properties:
        queue: {type: string}
        messages:
          type: array
          items:
            type: object
            required: [id, partition, attempts, payload]
            properties:
              id: {type: string}
              partition: {type: string}
              attempts: {type: integer, minimum: 0, description: 'Earlier deliveries to this group.'}
              payload: {description: The JSON value as it was pushed.}
              headers: {$ref: '#/components/schemas/Headers'}
    EphemeralAcked:
      type: object
      required: [results]
      properties:
        results:
          type: array
          items:
            type: object
            required: [id, outcome]
            properties:
              id: {type: string}
              outcome: {type: string, enum: [acked, redelivered, stale, unknown]}
              dropped: {type: boolean, description: 'The message has reached `retryLimit`, and is not delivered again.'}
    EphemeralDeclaration:
      type: object
      required: [queue, options, updatedAt]
      properties:
        queue: {type: string}
        options: {$ref: '#/components/schemas/EphemeralOptions'}
        updatedAt: {type: string, format: date-time}
    EphemeralReset:
      type: object
      required: [queue, dropped]
      properties:
        queue: {type: string}
        dropped: {type: integer, minimum: 0}
    EphemeralDeleted:
      type: object
      required: [queue, deleted, declared]
      properties:
        queue: {type: string}
        deleted: {type: boolean}
        declared: {type: boolean}
        pollingGroups:
          type: array
          items: {type: string}
          description: >-
            The groups that had a waiting pop, if there are any. That pop does not create the queue again, but their
            next one does, with the default options.
    EphemeralQueues:
      type: object
      required: [queues, count, cellBytes]
      properties:
        queues:
          type: array
          items:
            type: object
            required: [queue, tier, owner, depth, bytes, partitions, groups, drops, options]
            properties:
              queue: {type: string}
              tier: {type: string, enum: [declared, implicit]}
              owner: {type: string, description: 'The `QUEEN_SERVER_ID` of the broker that holds the messages.'}
              depth: {type: integer, minimum: 0}
              bytes: {type: integer, minimum: 0}
              partitions: {type: integer, minimum: 0}
              groups: {type: integer, minimum: 0}
              drops:
                type: object
                required: [bounds, ttl, retry]
                properties:
                  bounds: {type: integer, minimum: 0}
                  ttl: {type: integer, minimum: 0}
                  retry: {type: integer, minimum: 0}
              options: {$ref: '#/components/schemas/EphemeralOptions'}
        count: {type: integer, minimum: 0, description: 'Queues on all pages.'}
        cellBytes: {type: integer, minimum: 0, description: 'Memory in use on the responding broker.'}
        next: {type: string, description: 'Present if another page follows.'}
        partial: {type: boolean, description: 'A broker did not respond.'}
    EphemeralDepth:
      type: object
      required: [queue, group, tier, pending, partitionsPending, bytes, partitions, groups]
      properties:
        queue: {type: string}
        group: {type: [string, "null"]}
        tier: {type: string, enum: [declared, implicit]}
        pending: {type: integer, minimum: 0}
        partitionsPending: {type: integer, minimum: 0}
        bytes: {type: integer, minimum: 0}
        partitions:
          type: array
          items:
            type: object
            required: [partition, pending, bytes]
            properties:
              partition: {type: string}
              pending: {type: integer, minimum: 0}
              bytes: {type: integer, minimum: 0}
        groups:
          type: array
          items:
            type: object
            required: [group, pending, skipped]
            properties:
              group: {type: string}
              pending: {type: integer, minimum: 0}
              skipped: {type: integer, minimum: 0, description: 'Messages that were dropped before the group received them.'}
        truncated: {type: boolean, description: 'A list was cut at 10000 entries.'}
    EphemeralStatus:
      type: object
      required: [ephemeralEnabled, cellBytes, retainedBytes, cellMaxBytes, queues, grantedTenants, requireGrant, epoch]
      properties:
        ephemeralEnabled: {type: boolean}
        cellBytes: {type: integer, minimum: 0, description: 'Memory in use, with overhead.'}
        retainedBytes: {type: integer, minimum: 0, description: 'Memory of acknowledged messages that are kept for new groups.'}
        cellMaxBytes: {type: integer, minimum: 0}
        queues: {type: integer, minimum: 0}
        grantedTenants: {type: integer, minimum: 0}
        requireGrant: {type: boolean}
        epoch: {type: string, description: 'Changes with every start of the broker.'}
        mirrored: {const: true, description: Present after a change.}
    NoLabels:
      type: object
      required: [success, error, messages]
      properties:
        success: {const: false}
        error: {const: namespace or task is required}
        messages: {type: array, maxItems: 0, items: {$ref: '#/components/schemas/PoppedMessage'}}
    NotAdmitted:
      description: The token could not be checked, or the tenant is suspended. The request had no effect.
      type: object
      required: [error, code, detail]
      properties:
        error: {type: string}
        code: {type: string, enum: [jwks_unavailable, tenant_suspended]}
        noEffect: {$ref: '#/components/schemas/NoEffect'}
        detail: {type: string, description: A human-readable cause.}
    Refusal:
      description: A rejected request on keys or timers. Clients branch on the code.
      type: object
      required: [error]
      properties:
        error: {$ref: '#/components/schemas/RefusalCode'}
        reason: {type: string, description: A more specific cause than the code., examples: [kv_bad_ttl]}
        detail: {type: string, description: Human-readable text that says what is wrong and what is allowed.}
        noEffect: {$ref: '#/components/schemas/NoEffect'}
    RefusalCode:
      type: string
      enum:
        - kv_bad_request
        - kv_precondition_failed
        - kv_quota_exceeded
        - kv_disabled
        - kv_unavailable
        - kv_misconfigured
        - kv_error
        - timers_bad_request
        - timers_quota_exceeded
        - timers_disabled
        - timers_unavailable
        - timers_misconfigured
        - timers_error
        - timer_horizon_exceeded
        - feature_gated
        - payload_too_large
        - rate_limited

    AnyJSON:
      description: Any JSON value.
    Headers:
      description: The headers of a message. The field is absent if there are none.
      type: object
      minProperties: 1
      maxProperties: 64
      additionalProperties: {type: string}
    SentHeaders:
      description: |
        Headers that are delivered with the message and are never encrypted. Names and values together
        take at most 8192 bytes of UTF-8. A name must not be empty. Null and `{}` mean none.
      type: [object, "null"]
      maxProperties: 64
      additionalProperties: {type: string}

    PushRequest:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/PushItem'}}
    PushItem:
      type: object
      required: [queue, payload]
      properties:
        queue: {type: string, minLength: 1, maxLength: 255}
        partition: {type: [string, "null"], description: At most 1024 bytes. The default is `Default`.}
        ordered: {$ref: '#/components/schemas/Ordered'}
        transactionId:
          type: [string, "null"]
          description: A second message with this id within the queue's dedup window is a duplicate. Generated if omitted.
        payload: {$ref: '#/components/schemas/AnyJSON'}
        headers: {$ref: '#/components/schemas/SentHeaders'}
        traceId: {type: [string, "null"], format: uuid, description: Delivered with the message. A delayed item cannot have one.}
        delayMs:
          type: [number, "null"]
          minimum: 0
          maximum: 315360000000
          description: |
            Milliseconds until the message is due. It then takes its place in the partition, and is deduplicated. It needs a
            sweeper, and a payload of at most 16 MiB. It excludes `deliverAt`.
        deliverAt:
          type: [string, integer, "null"]
          description: Like `delayMs`, as an RFC 3339 time or as epoch seconds or milliseconds. A time that has passed means at once.
    PushResult:
      type: object
      required: [index, message_id, transaction_id, queueName, status]
      properties:
        index: {type: integer, minimum: 0, description: Position in `items`.}
        message_id:
          type: string
          format: uuid
          description: For a duplicate, the id of the original, or all zeros if that can no longer be read.
        transaction_id: {type: string}
        queueName: {type: string}
        status:
          type: string
          enum: [queued, duplicate, buffered, failed]
          description: |
            `queued` means committed. For a `duplicate` nothing was written. `buffered` means on the
            broker's disk, to be committed later. `failed` means not confirmed: `detail` says if it may have been committed.
        offset: {type: integer, format: int64, minimum: 0, description: 'Of the message or, for a duplicate, of its original. A buffered or delayed item has none yet.'}
        partitionId: {type: string, format: uuid, description: It comes with `offset`.}
        error: {type: string, description: Why the item failed.}
        detail: {type: string, description: 'A human-readable cause, if the database caused the failure.'}

    PopResult:
      type: object
      required: [success, queue, partition, partitionId, leaseId, consumerGroup, messages, partitionsClaimed]
      properties:
        success: {const: true}
        queue: {type: string, description: Queue of the path; empty for a pop by label.}
        partition: {type: string, description: Name of the first partition.}
        partitionId: {type: string, format: uuid, description: Id of the first partition.}
        leaseId: {type: string, description: One for all messages; empty with `autoAck`.}
        consumerGroup: {type: string}
        messages: {type: array, minItems: 1, items: {$ref: '#/components/schemas/PoppedMessage'}}
        partitionsClaimed: {type: integer, minimum: 1}
        conflation: {const: true, description: The group conflates on every queue of the pop.}
        conflationConflict: {const: true, description: 'The `conflation` parameter contradicts the stored policy, which was applied.'}
        rateLimited: {const: true, description: The messages count against a limit. Begin them at once or hand them back.}
        autopilot:
          type: object
          description: The limits of this pop. Present if the broker chose at least one of them.
          required: [partitions, batch]
          properties:
            partitions: {type: integer, minimum: 1, maximum: 1000}
            batch: {type: integer, minimum: 1}
        errors:
          type: array
          description: |
            Partitions that were claimed too, and are left out because a stored segment is damaged. A pop
            that has no other partition is a 500 with the same `code`.
          items:
            type: object
            required: [code, partition, partitionId, offset]
            properties:
              code: {const: segment_corrupt}
              partition: {type: string}
              ordered: {$ref: '#/components/schemas/Unordered'}
              partitionId: {type: string, format: uuid}
              offset: {type: integer, minimum: 0}
    EmptyPopResult:
      type: object
      required: [success, messages]
      properties:
        success: {const: true}
        queue: {type: string}
        partition: {const: ""}
        partitionId: {const: ""}
        leaseId: {const: ""}
        consumerGroup: {type: string}
        messages: {type: array, maxItems: 0, items: {$ref: '#/components/schemas/PoppedMessage'}}
        partitionsClaimed: {const: 0}
        conflation: {const: true}
        conflationConflict: {const: true}
        paused: {const: true, description: Pop maintenance is on.}
    PoppedMessage:
      type: object
      required: [id, transactionId, offset, traceId, data, producerSub, createdAt, partitionId, partition, leaseId, consumerGroup, deliveryAttempt]
      properties:
        id: {type: string, format: uuid}
        transactionId: {type: string, description: Acknowledge with this.}
        offset: {type: integer, minimum: 0, description: Position in the partition. An ack may carry it.}
        traceId: {type: [string, "null"], format: uuid, description: As it was pushed.}
        data: {$ref: '#/components/schemas/AnyJSON'}
        replayOf: {$ref: '#/components/schemas/ReplayOf'}
        headers: {$ref: '#/components/schemas/Headers'}
        producerSub: {type: [string, "null"], description: Subject of the sender's token.}
        createdAt: {type: string, format: date-time, description: "When it was stored, raised where needed so that a partition's batch sorts by `createdAt` and `id` in offset order."}
        partitionId: {type: string, format: uuid, description: Acknowledge with this. Unordered messages of one partition may have different ones.}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        leaseId: {type: string}
        consumerGroup: {type: string}
        deliveryAttempt: {type: integer, minimum: 1, description: "How often a batch has been delivered from the same first message. One that a pop with `concurrent` got and handed back whole, without an error, does not count."}
        attempt:
          type: integer
          minimum: 1
          description: One more than this message's used retries and the expired leases that count against it. If absent, it is 1.
        suspect: {const: true, description: "A lease on the message has expired in a queue with `maxDeliveries`. Handle nothing else meanwhile."}
        queue: {type: string, description: Only in a pop by labels.}
    Ordered:
      type: [boolean, "null"]
      description: |
        The default is true. With false, the message neither waits for another one nor holds one up. Its partition still counts for shares,
        pauses, purges and waits. Ordered and unordered messages are deduplicated separately.
    Unordered: {const: false, description: 'Present for messages that were sent with `ordered: false`.'}
    OffsetOrdered:
      type: [boolean, "null"]
      description: False if the offset is that of an unordered message. It is not needed if the partition has no others.
    PartitionLease:
      type: object
      description: A lease on one of its partitions. A popped message is valid as it is.
      required: [leaseId, partitionId]
      properties:
        leaseId: {type: string}
        partitionId: {type: string, format: uuid}
        consumerGroup: {type: string, description: The default is `__QUEUE_MODE__`.}
    LeaseState:
      type: string
      enum: [held, paused, ended]
      description: "`paused` is a held lease whose group is paused in the partition."

    AckItem:
      type: object
      required: [transactionId, partitionId]
      properties:
        transactionId: {type: string}
        partitionId: {type: string}
        consumerGroup: {type: [string, "null"], description: The default is `__QUEUE_MODE__`.}
        status: {$ref: '#/components/schemas/AckStatus'}
        offset: {type: [integer, "null"], minimum: 0, description: Selects one message if transaction ids repeat.}
        leaseId: {type: [string, "null"], description: Without one no lease is checked.}
        error: {type: [string, "null"], description: 'The reason that is stored with a dead letter. Beyond 4,096 bytes it is shortened, with a warning. A partition that waits or halts keeps its first 1,024 bytes.'}
        delayMs:
          type: [integer, "null"]
          minimum: 0
          maximum: 604800000
          description: |
            How long the partition waits after a `failed` or `retry`, in place of the queue's retry delay. It has no effect
            on a `failed` with no retry left. With another status, a value above 0 is a 400.
    AckStatus:
      type: [string, "null"]
      enum: [completed, failed, retry, dlq, unprocessable, success, acked, ok, null]
      description: |
        `completed` (or `success`, `acked`, `ok`) is the default and completes the message, `retry` delivers it again, `dlq`
        dead-letters it, and `failed` uses one of its retries. `unprocessable` halts the partition at once in a
        queue that halts, and is `dlq` in any other. An ack that has an `error` needs a status.
    AckCode:
      type: string
      enum: [lease_lost, already_committed, consumer_not_found, invalid_partition_id, unknown_message, invalid_offset, partition_halted,
        message_given_up, message_unreadable, not_leased, after_failure, unavailable]
      description: |
        Why an ack was rejected. Only after `unavailable` can the same ack succeed when it is sent again at once.
        A later release may add codes.

        - `lease_lost`: the lease has expired or ended, or is not this group's.
        - `already_committed`: the cursor had passed the message, or the request repeats one that has committed.
        - `consumer_not_found`: the group has never popped from the partition, or the group or the partition does not exist.
        - `invalid_partition_id`: `partitionId` is not a UUID.
        - `unknown_message`: no message that the ack can reach has this `transactionId`.
        - `invalid_offset`: `offset` is outside the leased batch, or its message has another `transactionId`.
        - `partition_halted`: the partition is halted at or before the message.
        - `message_given_up`: this or an earlier message has been given up, and is about to become a dead letter.
        - `message_unreadable`: the message cannot become a dead letter, because its segment is damaged or deleted.
        - `not_leased`: the group has not received the message or, in a transaction or a cycle, it is not in a leased batch.
        - `after_failure`: in a transaction, the message follows one that is not completed.
        - `unavailable`: the database failed, the broker is overloaded, or the tenant is suspended. The ack may have taken effect.
    AckRequest:
      allOf:
        - {$ref: '#/components/schemas/AckItem'}
    AckBatchRequest:
      type: object
      required: [acknowledgments]
      properties:
        consumerGroup: {type: [string, "null"], description: The default is `__QUEUE_MODE__`.}
        acknowledgments: {type: array, items: {$ref: '#/components/schemas/AckItem'}}
    AckResult:
      type: object
      required: [index, transactionId, success, error, leaseReleased, dlq, noop]
      properties:
        index: {type: integer, minimum: 0, description: Position in the request.}
        transactionId: {type: string}
        success: {type: boolean}
        error: {type: [string, "null"], description: 'Why the ack was rejected, in words. Programs read `code`, which every rejected ack has.'}
        code: {$ref: '#/components/schemas/AckCode'}
        leaseReleased: {type: boolean, description: The lease of the partition has ended.}
        dlq: {type: boolean, description: This message became a dead letter.}
        noop: {type: boolean, description: The cursor had already passed the message.}
        applied:
          const: false
          description: The item had no effect, for example because it follows a `failed`, `retry` or `dlq` in its partition. Its message is delivered again.
        halted: {const: true, description: 'The message has no retry left, and its partition is halted until it is resumed or the message is skipped.'}
        delayMs: {type: integer, minimum: 1, description: How long the partition waits before the message is delivered again.}
        conflated: {type: integer, minimum: 0, description: 'In a conflating group, the number of older messages that the cursor passed without their delivery.'}
        detail: {type: string, description: 'A human-readable cause, if the database caused the failure or the partition is halted.'}
    ExtendResult:
      type: object
      required: [leaseId, success, renewed, newExpiresAt, expiresAt, lease_expires_at]
      properties:
        leaseId: {type: string}
        success: {type: boolean}
        code: {const: lease_lost, description: Present if `success` is false.}
        renewed: {type: integer, minimum: 0, description: Number of partitions.}
        newExpiresAt: {type: [string, "null"], format: date-time, description: The earliest expiry among those partitions.}
        expiresAt: {type: [string, "null"], format: date-time, description: The same as `newExpiresAt`.}
        lease_expires_at: {type: [string, "null"], format: date-time, description: The same as `newExpiresAt`.}

    TransactionRequest:
      description: At least one operation in one of the arrays is needed.
      type: object
      properties:
        operations:
          type: array
          items:
            anyOf:
              - {$ref: '#/components/schemas/TransactionPush'}
              - {$ref: '#/components/schemas/TransactionPushItem'}
              - {$ref: '#/components/schemas/TransactionAck'}
        requiredLeases:
          type: [array, "null"]
          description: Leases of acknowledged messages, for operations that name none.
          items: {type: [string, "null"]}
        kv:
          type: [array, "null"]
          description: At most 64 operations; getPrefix is not allowed.
          items: {$ref: '#/components/schemas/KeyOperation'}
        timers: {type: [array, "null"], items: {$ref: '#/components/schemas/TimerOperation'}}
    TransactionPush:
      type: object
      required: [type, items]
      properties:
        type: {const: push}
        items: {type: array, items: {$ref: '#/components/schemas/TransactionItem'}}
    TransactionPushItem:
      description: A push of one message, without a list.
      allOf:
        - {$ref: '#/components/schemas/TransactionItem'}
        - type: object
          required: [type]
          properties:
            type: {const: push}
    TransactionItem:
      description: One of `payload` and `data` is needed.
      type: object
      required: [queue]
      properties:
        queue: {type: string, minLength: 1, maxLength: 255}
        partition: {type: [string, "null"], description: The default is `Default`.}
        ordered: {$ref: '#/components/schemas/Ordered'}
        transactionId: {type: [string, "null"]}
        traceId: {type: [string, "null"], format: uuid, description: Delivered with the message.}
        payload: {$ref: '#/components/schemas/AnyJSON'}
        data: {$ref: '#/components/schemas/AnyJSON'}
        headers: {$ref: '#/components/schemas/SentHeaders'}
    TransactionAck:
      allOf:
        - {$ref: '#/components/schemas/AckRequest'}
        - type: object
          required: [type]
          properties:
            type: {const: ack}
    TransactionCommitted:
      type: object
      required: [transactionId, success, results]
      properties:
        transactionId: {type: string, format: uuid, description: 'Identifies this call, not a message.'}
        success: {const: true}
        results:
          type: array
          description: |
            The results of the operations, with one per push item, then those of `kv`, then those of `timers`.
          items: {$ref: '#/components/schemas/TransactionResult'}
    TransactionResult:
      anyOf:
        - {$ref: '#/components/schemas/TransactionPushed'}
        - {$ref: '#/components/schemas/TransactionAcked'}
        - {$ref: '#/components/schemas/TransactionKeyResult'}
        - {$ref: '#/components/schemas/TransactionTimerResult'}
    TransactionPushed:
      type: object
      required: [index, type, success, transactionId, messageId, queueName]
      properties:
        index: {type: integer, minimum: 0}
        type: {const: push}
        success: {const: true}
        transactionId: {type: string}
        messageId: {type: string, format: uuid}
        queueName: {type: string}
        duplicate: {const: true, description: The item repeats an earlier one of the transaction.}
    TransactionAcked:
      type: object
      required: [index, type, success, transactionId, error, dlq]
      properties:
        index: {type: integer, minimum: 0}
        type: {const: ack}
        success: {const: true}
        transactionId: {type: string}
        error: {type: "null"}
        dlq: {type: boolean, description: The message became a dead letter.}
        applied: {const: false, description: "As in the result of an ack. Beside pushes, keys or timers, only `failed` and `retry` can have it."}
        halted: {const: true, description: As in the result of an ack.}
        delayMs: {type: integer, minimum: 1, description: As in the result of an ack.}
        conflated: {type: integer, minimum: 0, description: As in the result of an ack.}
    TransactionKeyResult:
      description: The result of an operation on a key. `index` is its position among all results.
      allOf:
        - {$ref: '#/components/schemas/KeyResult'}
        - type: object
          required: [type, opIndex]
          properties:
            type: {const: kv}
            opIndex: {type: integer, minimum: 0, description: Position in `kv`.}
    TransactionTimerResult:
      description: The result of an operation on a timer. `index` is its position among all results.
      allOf:
        - {$ref: '#/components/schemas/TimerResult'}
        - type: object
          required: [index, type, opIndex]
          properties:
            index: {type: integer, minimum: 0}
            type: {const: timer}
            opIndex: {type: integer, minimum: 0, description: Position in `timers`.}
    TransactionRefused:
      type: object
      required: [transactionId, success, reason, error, results]
      properties:
        transactionId: {type: string, format: uuid}
        success: {const: false}
        ok: {const: false, description: With `kv_precondition`.}
        reason:
          description: |
            For a transaction that was processed, one of `duplicate`, `ack_rejected`, `kv_precondition`,
            `timer_horizon_exceeded`, `payload_too_large`, `misaligned` and `db_error`. Otherwise
            `bad_request`, `queue_full` or the code of a Refusal.
          anyOf:
            - {type: string, enum: [duplicate, ack_rejected, kv_precondition, misaligned, db_error, bad_request, queue_full]}
            - {$ref: '#/components/schemas/RefusalCode'}
        code:
          $ref: '#/components/schemas/AckCode'
          description: With `ack_rejected`, why an ack was rejected. With `kv_precondition`, `already_committed` if one had been applied before.
        error: {type: string, minLength: 1}
        detail: {type: string}
        failedIndex: {type: integer, minimum: 0, description: Position of the required operation whose precondition failed.}
        kvReason: {$ref: '#/components/schemas/KeyReason'}
        version: {type: integer, minimum: 0, description: Current version of the key.}
        value: {$ref: '#/components/schemas/AnyJSON'}
        results: {type: array, maxItems: 0, items: {$ref: '#/components/schemas/TransactionResult'}}

    ConfigureRequest:
      type: object
      required: [queue]
      properties:
        queue: {type: string, maxLength: 255}
        namespace: {type: [string, "null"], maxLength: 255}
        task: {type: [string, "null"], maxLength: 255}
        mode: {type: [string, "null"], enum: [replace, merge, null], description: The default is `replace`.}
        options: {$ref: '#/components/schemas/QueueOptionsRequest'}
    QueueOptionsRequest:
      description: An option that is null gets its default. A negative number is a 400 unless the description of the option says otherwise.
      type: [object, "null"]
      # Generated from services/internal/wire/queue_options.yaml: schemas. DO NOT EDIT.
      properties:
        namespace: {type: [string, "null"], maxLength: 255, description: "A label that selects queues in GET /api/v1/pop, in listings and in statistics. The built-in default is empty."}
        task: {type: [string, "null"], maxLength: 255, description: "A label that selects queues in GET /api/v1/pop, in listings and in statistics. The built-in default is empty."}
        leaseTime: {type: [integer, "null"], format: int32, description: "How long a consumer has to acknowledge a message. In whole seconds. The built-in default is 300."}
        dedupWindowSeconds: {type: [integer, "null"], format: int32, description: "How long a transaction id is rejected as a duplicate. 0 or less turns that off. In whole seconds. The built-in default is 3600."}
        delayedProcessing: {type: [integer, "null"], format: int32, description: "Hides every message for this long after its push. For a delay per message, use a timer. In whole seconds. The built-in default is 0."}
        windowBuffer: {type: [integer, "null"], format: int32, description: "Holds a partition back until its oldest unconsumed message is this old, so that a burst arrives as one batch. In whole seconds. The built-in default is 0."}
        minPopWaitTime: {type: [integer, "null"], format: int32, minimum: 0, maximum: 60000, description: "Lets a pop that finds fewer than batch messages wait this long for more. It applies to pops of a whole queue with wait=true and a batch above 1. It is clamped to between 0 and one minute. In whole milliseconds. The built-in default is 0."}
        retryLimit: {type: [integer, "null"], format: int32, description: "How often a message is redelivered after failed, per group. The next failure gives it up. The built-in default is 10."}
        retryDelay: {type: [integer, "null"], format: int32, description: "How long the partition waits after a failed ack. 0 means not at all. In whole milliseconds. The built-in default is 2000."}
        retryBackoff: {type: [number, "null"], minimum: 1, maximum: 2147483647, description: "Multiplies the delay for each further failure of the same message. Above 1, delays have 10 % jitter. The built-in default is 2."}
        retryMaxDelay: {type: [integer, "null"], format: int32, description: "The longest retry delay. It also limits the first one. In whole milliseconds. The built-in default is 300000."}
        maxDeliveries: {type: [integer, "null"], format: int32, description: "How many leases may expire on one message before it is given up. 0 means no limit. The built-in default is 0."}
        onExhausted: {type: [string, "null"], enum: [dlq, halt, null], description: "What happens to a message that is given up: dlq dead-letters it, and halt halts its partition for the group. The built-in default is dlq."}
        deadLetterQueue: {type: [boolean, "null"], description: "If both this and dlqAfterMaxRetries are false, a message with no retry left is dropped instead of dead-lettered. An ack with dlq always dead-letters. The built-in default is true."}
        dlqAfterMaxRetries: {type: [boolean, "null"], description: "The same as deadLetterQueue. Either one is enough. The built-in default is true."}
        maxSize: {type: [integer, "null"], format: int32, description: "With this many messages pending, pushes are rejected with 429. The limit is soft, and 0 means none. The built-in default is 0."}
        retentionEnabled: {type: [boolean, "null"], description: "Turns retentionSeconds and completedRetentionSeconds on. The built-in default is false."}
        retentionSeconds: {type: [integer, "null"], format: int32, description: "Deletes messages older than this, whether or not they were consumed. 0 means never. In whole seconds. The built-in default is 0."}
        completedRetentionSeconds: {type: [integer, "null"], format: int32, description: "Deletes messages older than this that every group has consumed. The age counts from the push. 0 means never. In whole seconds. The built-in default is 0."}
        maxWaitTimeSeconds: {type: [integer, "null"], format: int32, description: "Deletes messages older than this within seconds, consumed or not, and regardless of retentionEnabled. They do not become dead letters. 0 means never. In whole seconds. The built-in default is 0."}
        encryptionEnabled: {type: [boolean, "null"], description: "Encrypts new payloads before they are stored. It needs QUEEN_ENCRYPTION_KEY. Once it is on, only a request of its own switches it off. The built-in default is false."}
        priority: {type: [integer, "null"], format: int32, description: "A pop by namespace or task takes from the queues with the highest priority first. The built-in default is 0."}
        partitionIdleSeconds: {type: [integer, "null"], format: int32, description: "Removes an empty partition this long after its last use, but not within dedupWindowSeconds. 0 leaves that to the maintainer's PARTITION_CLEANUP_DAYS. In whole seconds. The built-in default is 0."}
        fairnessSeparator: {type: [string, "null"], maxLength: 255, description: "Divides the partitions into shares that take turns, by the text of their names before this one, such as /. Empty turns that off. The built-in default is empty."}
        fairnessWeights: {type: [object, "null"], maxProperties: 1000, additionalProperties: {type: integer, minimum: 1, maximum: 1000}, description: "How many messages each of these shares gets for one of any other share. It needs fairnessSeparator. The built-in default is {}."}
        ttl: {type: [integer, "null"], format: int32, deprecated: true, description: "Is not stored. Any value but 0 and 3600 is rejected, unless the request's maxWaitTimeSeconds or retentionSeconds deletes messages by that age."}
        retryDelayActive: {type: [boolean, "null"], deprecated: true, description: "false sets retryDelay to 0."}
        maxSizeActive: {type: [boolean, "null"], deprecated: true, description: "false sets maxSize to 0."}
    QueueOptions:
      type: object
      required: [leaseTime, dedupWindowSeconds, delayedProcessing, windowBuffer, minPopWaitTime, retryLimit, retryDelay, retryBackoff, retryMaxDelay, maxDeliveries, onExhausted, deadLetterQueue, dlqAfterMaxRetries, maxSize, retentionEnabled, retentionSeconds, completedRetentionSeconds, maxWaitTimeSeconds, encryptionEnabled, priority, partitionIdleSeconds, fairnessSeparator, fairnessWeights]
      properties:
        leaseTime: {type: integer}
        dedupWindowSeconds: {type: integer, minimum: 0}
        delayedProcessing: {type: integer}
        windowBuffer: {type: integer}
        minPopWaitTime: {type: integer, minimum: 0, maximum: 60000}
        retryLimit: {type: integer}
        retryDelay: {type: integer}
        retryBackoff: {type: number, minimum: 1}
        retryMaxDelay: {type: integer, minimum: 0}
        maxDeliveries: {type: integer, minimum: 0}
        onExhausted: {type: string, enum: [dlq, halt]}
        deadLetterQueue: {type: boolean}
        dlqAfterMaxRetries: {type: boolean}
        maxSize: {type: integer}
        retentionEnabled: {type: boolean}
        retentionSeconds: {type: integer}
        completedRetentionSeconds: {type: integer}
        maxWaitTimeSeconds: {type: integer}
        encryptionEnabled: {type: boolean}
        priority: {type: integer}
        partitionIdleSeconds: {type: integer, minimum: 0}
        fairnessSeparator: {type: string}
        fairnessWeights: {type: object, additionalProperties: {type: integer}}
        ttl: {type: integer, deprecated: true, description: "Only in the response to a request that has it."}
        retryDelayActive: {type: boolean, deprecated: true, description: "True in a read if there is a retryDelay. Older libraries need it."}
      # End of generated lines.
    LabelledQueueOptions:
      allOf:
        - {$ref: '#/components/schemas/QueueOptions'}
        - type: object
          required: [namespace, task]
          properties:
            namespace: {type: string}
            task: {type: string}
    Configured:
      type: object
      required: [configured, queueId, partitionId, queue, namespace, task, storage, options]
      properties:
        configured: {const: true}
        encryptionActive: {const: true, description: Present if the queue has `encryptionEnabled` and this broker has a key.}
        queueId: {type: string, format: uuid}
        partitionId: {type: "null"}
        queue: {type: string}
        namespace: {type: string}
        task: {type: string}
        storage: {const: segments}
        options: {$ref: '#/components/schemas/QueueOptions'}
        warnings:
          type: array
          description: The options that were accepted and have no effect.
          items: {$ref: '#/components/schemas/OptionWarning'}
    EncryptionEnded:
      type: object
      required: [queue, encryptionEnabled, changed]
      properties:
        queue: {type: string}
        encryptionEnabled: {const: false}
        changed: {type: boolean, description: The queue encrypted until this call.}
    QueueDefaults:
      type: object
      required: [options, source, effective]
      properties:
        options: {$ref: '#/components/schemas/QueueOptionsRequest'}
        source:
          type: string
          enum: [tenant, installation, none]
          description: Whose `options` are. Those of the installation come from `QUEEN_QUEUE_DEFAULTS`, and a tenant's overlay them.
        installation: {$ref: '#/components/schemas/QueueOptionsRequest'}
        effective: {$ref: '#/components/schemas/LabelledQueueOptions'}
        warnings:
          type: array
          description: After a PUT, the options that have no effect.
          items: {$ref: '#/components/schemas/OptionWarning'}
    OptionWarning:
      type: object
      required: [option, message]
      properties:
        option: {type: string}
        message: {type: string}
    InvalidOption:
      type: object
      required: [error, invalid]
      properties:
        error: {type: string, minLength: 1}
        invalid: {type: string, description: Name of the option.}

    QueueList:
      type: object
      required: [queues, kvRows, kvBytes, timerBytes]
      properties:
        queues: {type: array, items: {$ref: '#/components/schemas/QueueSummary'}}
        kvRows: {type: integer, minimum: 0}
        kvBytes: {type: integer, minimum: 0}
        timerBytes: {type: integer, minimum: 0}
        total: {type: integer, minimum: 0, description: Only in a page. The queues that match the filters.}
        statsAge: {$ref: '#/components/schemas/StatsAge'}
        next: {$ref: '#/components/schemas/Next'}
    QueueSummary:
      type: object
      required: [id, name, namespace, task, createdAt, partitions, retainedBytes, segments, messages]
      properties:
        id: {type: string, format: uuid}
        name: {type: string}
        namespace: {type: string}
        task: {type: string}
        createdAt: {type: string, format: date-time}
        partitions: {type: integer, minimum: 0}
        retainedBytes: {type: integer, minimum: 0, description: 0 until it was measured for the first time.}
        segments: {$ref: '#/components/schemas/SegmentFigures'}
        messages:
          type: object
          required: [total, pending, processing]
          properties:
            total: {type: integer, minimum: 0, description: Retained messages.}
            pending: {type: integer, minimum: 0}
            processing: {type: integer, minimum: 0}
            deadLetter: {type: integer, minimum: 0, description: Only in a page.}
        lagSeconds: {type: [integer, "null"], minimum: 0, description: Only in a page. Age of the oldest pending message; null before the queue's first statistics.}
    SegmentFigures:
      type: object
      required: [segments, messages]
      properties:
        segments: {type: integer, minimum: 0, description: Stored segments.}
        messages: {type: integer, minimum: 0, description: Messages in them.}
    MessageFigures:
      type: object
      required: [total, pending, processing, completed, failed, deadLetter]
      properties:
        total: {type: integer, minimum: 0, description: Retained messages.}
        pending: {type: integer, minimum: 0, description: Messages that the slowest group has not acknowledged.}
        processing: {type: integer, minimum: 0, description: Pending messages that are under a lease.}
        completed: {type: integer, minimum: 0}
        failed: {type: "null", description: Not counted.}
        deadLetter: {type: integer, minimum: 0}
    QueueDetail:
      type: object
      required: [id, name, namespace, task, createdAt, priority, options, storage, totals, retainedBytes, segments]
      properties:
        id: {type: string, format: uuid}
        name: {type: string}
        namespace: {type: string}
        task: {type: string}
        createdAt: {type: string, format: date-time}
        priority: {type: integer}
        options: {$ref: '#/components/schemas/LabelledQueueOptions'}
        storage: {const: segments}
        partitions: {type: array, items: {$ref: '#/components/schemas/QueuePartition'}}
        totals: {$ref: '#/components/schemas/MessageFigures'}
        retainedBytes: {type: integer, minimum: 0}
        segments: {$ref: '#/components/schemas/SegmentFigures'}
        partitionsTruncated: {const: true, description: There are more partitions.}
        sqs: {$ref: '#/components/schemas/SQSQueue'}
    SQSQueue:
      type: object
      description: >-
        Present for an SQS queue and for its group `__sqs__`. A message is pending for that group until it is deleted, and
        processing while it is in flight. The lag is the longest time for which a message has been visible.
      required: [fifo, visible, inFlight, delayed, deadLetterQueue, maxReceives, isDeadLetterQueue]
      properties:
        fifo: {type: boolean}
        visible: {type: integer, minimum: 0, description: Includes the messages that wait behind another one of their FIFO group.}
        inFlight: {type: integer, minimum: 0}
        delayed: {type: integer, minimum: 0}
        deadLetterQueue: {type: [string, "null"], description: Null without a redrive policy.}
        maxReceives: {type: [integer, "null"], minimum: 1, description: The `maxReceiveCount` of that policy.}
        isDeadLetterQueue: {type: boolean, description: Whether the redrive policy of another queue names this one.}
    SQSStatus:
      type: string
      description: In an SQS queue, the status for SQS consumers alone. `processing` is in flight, and `completed` is deleted.
      enum: [pending, processing, completed]
    QueuePartition:
      type: object
      required: [id, name, createdAt, stats, oldestMessage, newestMessage]
      properties:
        id: {type: string, format: uuid}
        name: {type: string}
        createdAt: {type: string, format: date-time}
        stats: {$ref: '#/components/schemas/MessageFigures'}
        oldestMessage: {type: [string, "null"], format: date-time, description: The oldest that is pending.}
        newestMessage: {type: [string, "null"], format: date-time}
        ordered: {$ref: '#/components/schemas/Unordered'}
    PartitionSummary:
      type: object
      required: [id, name, queue, createdAt, lastWriteAt, firstOffset, lastOffset, messages, pending, lagSeconds, deadLetters, haltedGroups, waitingGroups, pausedGroups]
      properties:
        id: {type: string, format: uuid}
        name: {type: string}
        queue: {type: string}
        createdAt: {type: string, format: date-time}
        lastWriteAt: {type: string, format: date-time, description: Accurate to a second.}
        firstOffset: {type: integer, minimum: 0, description: The first retained message. It is above `lastOffset` if there is none.}
        lastOffset: {type: integer, minimum: -1, description: The last message written; -1 before the first.}
        ordered: {$ref: '#/components/schemas/Unordered'}
        messages: {type: integer, minimum: 0, description: Retained messages.}
        pending: {type: integer, minimum: 0, description: Messages that the slowest cursor has not passed.}
        lagSeconds: {type: integer, minimum: 0, description: Age of the oldest of them; 0 without one.}
        deadLetters: {type: integer, minimum: 0}
        haltedGroups: {type: integer, minimum: 0}
        waitingGroups: {type: integer, minimum: 0, description: Groups that wait for a retry.}
        pausedGroups: {type: integer, minimum: 0, description: Paused groups that have a cursor here.}
    PartitionPage:
      type: object
      required: [partitions]
      properties:
        partitions: {type: array, items: {$ref: '#/components/schemas/PartitionSummary'}}
        search: {$ref: '#/components/schemas/SearchProgress'}
        next: {$ref: '#/components/schemas/Next'}
    PartitionDetail:
      allOf:
        - {$ref: '#/components/schemas/PartitionSummary'}
        - type: object
          required: [retryLimit, groups]
          properties:
            retryLimit: {type: integer, description: The option of the queue.}
            groups: {type: array, items: {$ref: '#/components/schemas/Cursor'}, description: By name.}
    RetentionPage:
      type: object
      required: [queues, total]
      properties:
        queues: {type: array, items: {$ref: '#/components/schemas/QueueRetention'}}
        total: {type: integer, minimum: 0, description: The queues that match the filters.}
        next: {$ref: '#/components/schemas/Next'}
    QueueRetention:
      type: object
      required: [queue, retentionEnabled, retentionSeconds, completedRetentionSeconds, maxWaitTimeSeconds, messages, retainedBytes, oldestMessageAt, keptFor, truncated]
      properties:
        queue: {type: string}
        retentionEnabled: {type: boolean}
        retentionSeconds: {type: integer}
        completedRetentionSeconds: {type: integer}
        maxWaitTimeSeconds: {type: integer}
        messages: {type: integer, minimum: 0, description: Retained messages at the last refresh of the statistics.}
        retainedBytes: {type: integer, minimum: 0, description: 0 until it was measured for the first time.}
        oldestMessageAt: {type: [string, "null"], format: date-time}
        keptFor:
          type: array
          description: |
            The groups that have not consumed messages older than `completedRetentionSeconds`, the longest
            delay first. A message counts for each group that needs it. Empty unless that rule is active.
          items:
            type: object
            required: [consumerGroup, messages, partitions, oldestMessageAt, overdueSeconds, oldestPartition]
            properties:
              consumerGroup: {type: [string, "null"], description: null for partitions that no group reads.}
              messages: {type: integer, minimum: 1}
              partitions: {type: integer, minimum: 1}
              oldestMessageAt: {type: string, format: date-time}
              overdueSeconds: {type: integer, minimum: 0, description: How long ago the rule would have deleted that message.}
              oldestPartition: {type: string, description: The partition of that message.}
        truncated:
          type: boolean
          description: Whether `keptFor` covers only the oldest partitions. The queues of a page share a limit of 20,000 partitions.
    QueueDeleted:
      type: object
      required: [deleted, queue, existed]
      properties:
        deleted: {type: boolean}
        queue: {type: string}
        existed: {type: boolean}
        message: {type: string, description: When there was no such queue.}
        pollingGroups:
          type: array
          items: {type: string}
          description: >-
            The groups that have popped from the queue by its name in the last 15 seconds, if there are any. Their next pop
            creates the queue again, with the default options and any encryption that it had. A pop that is already waiting does not.

    QueueDepth:
      type: object
      required: [queue, group, pending, processing, ready, partitionsPending, partitionsReady, conflation, effectivePending, effectiveReady]
      properties:
        queue: {type: string}
        group: {type: [string, "null"]}
        pending: {type: integer, minimum: 0}
        processing: {type: integer, minimum: 0, description: Pending messages that are under a lease.}
        ready: {type: integer, minimum: 0, description: Pending messages that are not under a lease and not in a partition that is held for `group`.}
        partitionsPending: {type: integer, minimum: 0}
        partitionsReady: {type: integer, minimum: 0}
        partitionsWithWork:
          type: integer
          minimum: 0
          description: Only with `group`. Partitions with pending messages, leased or not, that are not held, with each such unordered message as one. This many consumers can be busy at once.
        partitionsHeld: {type: integer, minimum: 0, description: 'Only with `group`. Partitions with pending messages that are paused, halted or waiting.'}
        conflation: {type: boolean, description: Whether `group` conflates.}
        effectivePending: {type: integer, minimum: 0, description: '`partitionsPending` if the group conflates, else `pending`.'}
        effectiveReady: {type: integer, minimum: 0, description: '`partitionsReady` if the group conflates, else `ready`.'}
        partitions:
          type: array
          items:
            type: object
            required: [partition, pending, processing, ready]
            properties:
              partition: {type: string}
              ordered: {$ref: '#/components/schemas/Unordered'}
              pending: {type: integer, minimum: 0}
              processing: {type: integer, minimum: 0}
              ready: {type: integer, minimum: 0}
        partitionsTruncated: {const: true, description: There are more partitions.}
    LabelFigures:
      type: object
      required: [queues, partitions, messages]
      properties:
        queues: {type: integer, minimum: 1}
        partitions: {type: integer, minimum: 0}
        messages:
          type: object
          required: [total, pending]
          properties:
            total: {type: integer, minimum: 0}
            pending: {type: integer, minimum: 0}
    Overview:
      type: object
      required: [queues, partitions, namespaces, tasks, messages, lag, throughput, timestamp, statsAge]
      properties:
        queues: {type: integer, minimum: 0}
        partitions: {type: integer, minimum: 0}
        namespaces: {type: integer, minimum: 0}
        tasks: {type: integer, minimum: 0}
        messages:
          type: object
          required: [total, pending, processing, completed, failed, deadLetter]
          properties:
            total: {type: integer, minimum: 0, description: All messages ever pushed to the installation.}
            pending: {type: integer, minimum: 0}
            processing: {type: integer, minimum: 0}
            completed: {type: integer, minimum: 0}
            failed: {type: [integer, "null"], minimum: 0}
            deadLetter: {type: integer, minimum: 0}
        lag:
          type: object
          required: [time, offset]
          properties:
            time: {$ref: '#/components/schemas/LagFigures'}
            offset: {$ref: '#/components/schemas/LagFigures'}
        throughput:
          type: object
          description: Averages over the last five minutes.
          required: [ingestedPerSecond, processedPerSecond]
          properties:
            ingestedPerSecond: {type: number, minimum: 0}
            processedPerSecond: {type: number, minimum: 0}
        timestamp: {type: string, format: date-time}
        statsAge: {$ref: '#/components/schemas/StatsAge'}
    LagFigures:
      description: Lag of the queues that are behind, in seconds or messages.
      type: object
      required: [avg, median, min, max]
      properties:
        avg: {type: number, minimum: 0}
        median: {type: number, minimum: 0}
        min: {type: number, minimum: 0}
        max: {type: number, minimum: 0}
    StatsAge:
      type: integer
      minimum: -1
      description: Seconds since the last refresh of the statistics; -1 before the first.
    FetchRequest:
      type: object
      required: [entries]
      properties:
        entries:
          type: array
          maxItems: 1024
          items:
            type: object
            required: [queue, offset]
            properties:
              queue: {type: string, minLength: 1, maxLength: 255}
              partition: {type: [string, "null"], description: The default is `Default`.}
              ordered: {$ref: '#/components/schemas/OffsetOrdered'}
              offset: {type: integer, format: int64, minimum: 0, description: The first offset to read.}
              partitionId: {type: [string, "null"], format: uuid, description: 'The partition that the offset belongs to: the `partitionId` of an earlier result, or the `id` from `/api/v1/partitions/changed`. Store it with the offset.'}
              maxBytes:
                type: [integer, "null"]
                minimum: 0
                description: Limits the JSON of this entry's records, except for the first one. The default is 1 MiB. Lowered to 16 MiB.
        maxWaitMs: {type: [integer, "null"], minimum: 0, description: How long to wait for a record. Lowered to 60000. The default is 0.}
    Fetched:
      type: object
      required: [entries]
      properties:
        entries: {type: array, items: {$ref: '#/components/schemas/FetchedEntry'}}
        paused: {const: true, description: Present while pop maintenance withholds all records.}
    FetchedEntry:
      type: object
      required: [queue, partition, records]
      properties:
        queue: {type: string}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        records: {type: array, items: {$ref: '#/components/schemas/FetchedRecord'}, description: 'In order from the requested offset, without the replays for one group. Empty with an error.'}
        highWatermark: {type: integer, format: int64, minimum: 0, description: 'The next offset to be written, or the first of the replays for one group that end the partition. Absent for an unknown queue.'}
        logStartOffset: {type: integer, format: int64, minimum: 0, description: The lowest offset that can be read. Absent for an unknown queue.}
        partitionId: {type: string, format: uuid, description: Absent while the partition does not exist. A partition that is removed and created again gets another id.}
        error: {type: string, enum: [UNKNOWN_TOPIC_OR_PARTITION, PARTITION_REPLACED, OFFSET_OUT_OF_RANGE, segment_corrupt, encryption_key_missing]}
        detail: {type: string, description: The cause of the error in words.}
    FetchedRecord:
      type: object
      required: [id, offset, transactionId, payload, ts]
      properties:
        id: {type: string, format: uuid}
        traceId: {type: string, format: uuid, description: Absent if the message has none.}
        producerSub: {type: string, description: The subject of the sender's token. Absent if there was none.}
        offset: {type: integer, format: int64, minimum: 0}
        transactionId: {type: string}
        payload: {$ref: '#/components/schemas/AnyJSON'}
        replayOf: {$ref: '#/components/schemas/ReplayOf'}
        headers: {type: object, additionalProperties: {type: string}, description: Absent if the message has none.}
        ts: {type: string, format: date-time, description: When it was stored.}
    Staging:
      type: object
      required: [ready, delayed, oldestAgeMs, capped, queues]
      properties:
        ready: {type: integer, minimum: 0, description: Messages that are due and wait for a sweeper.}
        delayed: {type: integer, minimum: 0, description: Messages whose `deliver_at` is in the future.}
        oldestAgeMs: {type: integer, minimum: 0, description: 'How long the oldest ready message has waited, or 0 if there is none.'}
        capped: {type: boolean, description: 'The backlog is too large to be read in full, so all numbers are lower bounds and queues may be missing.'}
        queues:
          type: array
          maxItems: 1000
          description: The queues with such messages, beginning with the one that has waited longest.
          items:
            type: object
            required: [queue, ready, delayed, oldestAgeMs]
            properties:
              queue: {type: string}
              ready: {type: integer, minimum: 0}
              delayed: {type: integer, minimum: 0}
              oldestAgeMs: {type: integer, minimum: 0}
    ChangedRequest:
      type: object
      required: [queue]
      properties:
        queue: {type: string, minLength: 1, maxLength: 255}
        since: {type: [string, "null"], format: date-time}
        after: {type: [string, "null"], description: '`next` of the last page.'}
        limit: {type: [number, "null"], description: Clamped to 1 to 1000. The default is 1000.}
    ChangedPartitions:
      type: object
      required: [safeTime, safeTimeDegraded, entries]
      properties:
        safeTime: {type: string, format: date-time}
        safeTimeDegraded: {type: boolean, description: Not all sessions of the database could be seen.}
        entries:
          type: array
          items:
            anyOf:
              - type: object
                required: [queue, partitions, next]
                properties:
                  queue: {type: string}
                  partitions:
                    type: array
                    items:
                      type: object
                      required: [id, name, lastOffset, logStart, lastWriteAt]
                      properties:
                        id: {type: string, format: uuid}
                        name: {type: string}
                        lastOffset: {type: integer, minimum: -1}
                        ordered: {$ref: '#/components/schemas/Unordered'}
                        logStart: {type: integer, minimum: 0}
                        lastWriteAt: {type: [string, "null"], format: date-time}
                  next: {type: [string, "null"], description: Where the next page begins.}
              - type: object
                required: [queue, error]
                properties:
                  queue: {type: string}
                  error: {type: string, enum: [UNKNOWN_TOPIC_OR_PARTITION, BAD_CURSOR]}

    Window:
      type: object
      required: [timeRange, bucketMinutes]
      properties:
        timeRange: {$ref: '#/components/schemas/TimeRange'}
        bucketMinutes: {$ref: '#/components/schemas/BucketMinutes'}
    Backlog:
      type: object
      required: [timeRange, stepSeconds, points, pending, sampledAt, trend, changePerSecond, catchUpSeconds]
      properties:
        timeRange: {$ref: '#/components/schemas/TimeRange'}
        stepSeconds: {type: integer, minimum: 1, description: The interval at which samples are kept at the start of the window. They are never closer than the refreshes.}
        points:
          description: The oldest first.
          type: array
          items:
            type: object
            required: [at, pending]
            properties:
              at: {type: string, format: date-time}
              pending: {type: integer, minimum: 0}
        pending: {type: [integer, "null"], minimum: 0, description: 'The newest sample, whatever the window.'}
        sampledAt: {type: [string, "null"], format: date-time}
        trend: {type: string, enum: [empty, shrinking, steady, growing, unknown], description: '`unknown` with a single sample, or with none in the last 5 minutes.'}
        changePerSecond: {type: [number, "null"], description: 'Over the last minute, or since the backlog last changed direction in it. 0 if the trend is `steady`.'}
        catchUpSeconds: {type: [integer, "null"], minimum: 0, description: The time until nothing is pending at that rate. Null unless the trend is `empty` or `shrinking`.}
    TimeRange:
      type: object
      required: [from, to]
      properties:
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
    BucketMinutes:
      type: integer
      enum: [1, 5, 15, 60, 360]
      description: Width of a point. The longer the window, the wider.
    Status:
      allOf:
        - {$ref: '#/components/schemas/Window'}
        - type: object
          required: [pointCount, throughput, queues, messages, leases, deadLetterQueue, workers, errors, statsAge]
          properties:
            pointCount: {type: integer, minimum: 0}
            throughput: {type: array, items: {$ref: '#/components/schemas/StatusPoint'}}
            queues:
              type: object
              required: [total, withPending, partitions]
              properties:
                total: {type: integer, minimum: 0}
                withPending: {type: integer, minimum: 0}
                partitions: {type: integer, minimum: 0}
            messages:
              allOf:
                - {$ref: '#/components/schemas/MessageFigures'}
                - type: object
                  required: [retainedBytes, requests, batchEfficiency]
                  properties:
                    retainedBytes: {type: integer, minimum: 0}
                    requests:
                      type: object
                      description: Requests over the lifetime of the installation.
                      required: [push, pop, ack]
                      properties:
                        push: {type: integer, minimum: 0}
                        pop: {type: integer, minimum: 0}
                        ack: {type: integer, minimum: 0}
                    batchEfficiency:
                      type: object
                      description: Messages per request; 0 before the first.
                      required: [push, pop, ack]
                      properties:
                        push: {type: number, minimum: 0}
                        pop: {type: number, minimum: 0}
                        ack: {type: number, minimum: 0}
            leases:
              type: object
              required: [active, messages]
              properties:
                active: {type: [integer, "null"], minimum: 0, description: null where counting takes too long.}
                messages: {type: integer, minimum: 0}
            deadLetterQueue:
              type: object
              required: [total, queues, totalMessages, currentMessages, affectedPartitions, topErrors, sampled]
              properties:
                total: {type: integer, minimum: 0}
                queues: {type: integer, minimum: 0}
                totalMessages: {type: integer, minimum: 0, description: Messages dead-lettered over the lifetime of the installation.}
                currentMessages: {type: integer, minimum: 0, description: Stored now.}
                affectedPartitions: {type: integer, minimum: 0}
                topErrors:
                  type: array
                  maxItems: 5
                  items:
                    type: object
                    required: [error, count]
                    properties:
                      error: {type: string}
                      count: {type: integer, minimum: 1}
                sampled: {type: boolean, description: '`topErrors` counts only the newest 10,000 dead letters, or 8 MiB of their errors.'}
            workers: {type: array, description: Workers seen in the last two minutes., items: {$ref: '#/components/schemas/Worker'}}
            errors:
              type: object
              description: Totals over the lifetime of the installation.
              required: [dbErrors, ackFailed]
              properties:
                dbErrors: {type: integer, minimum: 0}
                ackFailed: {type: integer, minimum: 0}
            statsAge: {$ref: '#/components/schemas/StatsAge'}
    WorkerSums:
      type: object
      required: [pushMessages, popMessages, ackMessages, pushRequests, popRequests, ackRequests, ackSuccess, ackFailed, dlqCount, dbErrors]
      properties:
        pushMessages: {type: integer, minimum: 0}
        popMessages: {type: integer, minimum: 0}
        ackMessages: {type: integer, minimum: 0}
        pushRequests: {type: integer, minimum: 0}
        popRequests: {type: integer, minimum: 0}
        ackRequests: {type: integer, minimum: 0}
        ackSuccess: {type: integer, minimum: 0}
        ackFailed: {type: integer, minimum: 0}
        dlqCount: {type: integer, minimum: 0}
        dbErrors: {type: integer, minimum: 0}
    WorkerPoint:
      allOf:
        - {$ref: '#/components/schemas/WorkerSums'}
        - type: object
          required: [timestamp, pushPerSecond, popPerSecond, ackPerSecond, avgEventLoopLagMs, maxEventLoopLagMs, avgLagMs, maxLagMs, lagCount, dbConnections, avgFreeSlots, minFreeSlots, jobsDone]
          properties:
            timestamp: {type: string, format: date-time}
            pushPerSecond: {type: number, minimum: 0}
            popPerSecond: {type: number, minimum: 0}
            ackPerSecond: {type: number, minimum: 0}
            avgEventLoopLagMs: {type: [number, "null"], minimum: 0}
            maxEventLoopLagMs: {type: [number, "null"], minimum: 0}
            avgLagMs: {type: [number, "null"], description: Age of messages at their delivery.}
            maxLagMs: {type: [number, "null"]}
            lagCount: {type: integer, minimum: 0}
            dbConnections: {type: [number, "null"], minimum: 0}
            avgFreeSlots: {type: [number, "null"], minimum: 0}
            minFreeSlots: {type: [number, "null"], minimum: 0}
            jobsDone: {type: integer, minimum: 0}
    StatusPoint:
      allOf:
        - {$ref: '#/components/schemas/WorkerPoint'}
        - type: object
          required: [cpuUserUs, cpuSystemUs, rssBytes, poolSize, poolIdle, poolActive, ingested, processed, ingestedPerSecond, processedPerSecond, dbPoolSize, dbPoolIdle, dbPoolActive]
          properties:
            ingested: {type: integer, minimum: 0, description: The same as `pushMessages`.}
            processed: {type: integer, minimum: 0, description: The same as `ackMessages`.}
            ingestedPerSecond: {type: number, minimum: 0}
            processedPerSecond: {type: number, minimum: 0}
            dbPoolSize: {type: [number, "null"], minimum: 0, description: The same as `poolSize`.}
            dbPoolIdle: {type: [number, "null"], minimum: 0, description: The same as `poolIdle`.}
            dbPoolActive: {type: [number, "null"], minimum: 0, description: The same as `poolActive`.}
            cpuUserUs: {type: [number, "null"], description: Hundredths of a percent.}
            cpuSystemUs: {type: [number, "null"], description: Hundredths of a percent.}
            rssBytes: {type: [number, "null"], minimum: 0}
            poolSize: {type: [number, "null"], minimum: 0}
            poolIdle: {type: [number, "null"], minimum: 0}
            poolActive: {type: [number, "null"], minimum: 0}
    Worker:
      type: object
      required: [hostname, workerId, service, port, pid, lastSeen, pushMessages, popMessages, ackMessages, messagesProcessed, ackFailed, dbErrors, avgEventLoopLagMs, maxEventLoopLagMs, dbConnections, freeSlots, parked]
      properties:
        hostname: {type: string}
        workerId: {type: integer}
        service: {$ref: '#/components/schemas/Service'}
        port: {type: integer}
        pid: {type: integer}
        lastSeen: {type: string, format: date-time}
        pushMessages: {type: integer, minimum: 0}
        popMessages: {type: integer, minimum: 0}
        ackMessages: {type: integer, minimum: 0}
        messagesProcessed: {type: integer, minimum: 0, description: Messages pushed and popped.}
        ackFailed: {type: integer, minimum: 0}
        dbErrors: {type: integer, minimum: 0}
        avgEventLoopLagMs: {type: [number, "null"], minimum: 0}
        maxEventLoopLagMs: {type: [number, "null"], minimum: 0}
        dbConnections: {type: [integer, "null"], minimum: 0}
        freeSlots: {type: [integer, "null"], minimum: 0}
        parked: {type: [integer, "null"], minimum: 0}
    Service: {type: string, enum: [broker, maintainer, sweeper]}
    WorkerQueue:
      type: object
      required: [queueName, pushMessages, popMessages, ackMessages, ackFailed, avgLagMs, maxLagMs]
      properties:
        queueName: {type: string}
        pushMessages: {type: integer, minimum: 0}
        popMessages: {type: integer, minimum: 0}
        ackMessages: {type: integer, minimum: 0}
        ackFailed: {type: integer, minimum: 0}
        avgLagMs: {type: [number, "null"]}
        maxLagMs: {type: [number, "null"]}
    QueueStatus:
      type: object
      required: [id, name, namespace, task, createdAt, partitions, retainedBytes, messages]
      properties:
        id: {type: string, format: uuid}
        name: {type: string}
        namespace: {type: string}
        task: {type: string}
        createdAt: {type: string, format: date-time}
        partitions: {type: integer, minimum: 0}
        retainedBytes: {type: integer, minimum: 0}
        messages:
          type: object
          required: [total, pending, processing, completed, deadLetter]
          properties:
            total: {type: integer, minimum: 0}
            pending: {type: integer, minimum: 0}
            processing: {type: integer, minimum: 0}
            completed: {type: integer, minimum: 0}
            deadLetter: {type: integer, minimum: 0}
    QueueActivity:
      type: object
      required: [queue, totals]
      properties:
        queue:
          type: object
          required: [id, name, namespace, task, priority, createdAt, encryptionActive, config]
          properties:
            id: {type: string, format: uuid}
            name: {type: string}
            namespace: {type: string}
            task: {type: string}
            priority: {type: integer}
            createdAt: {type: string, format: date-time}
            encryptionActive: {type: boolean, description: The queue has `encryptionEnabled` and this broker has a key.}
            config:
              type: object
              required: [leaseTime, retryLimit, retryDelay, ttl, maxQueueSize, deadLetterQueue]
              properties:
                leaseTime: {type: integer}
                retryLimit: {type: integer}
                retryDelay: {type: integer}
                ttl: {type: integer, deprecated: true, description: Has no meaning.}
                maxQueueSize: {type: integer}
                retryBackoff: {type: number}
                retryMaxDelay: {type: integer}
                maxDeliveries: {type: integer}
                onExhausted: {type: string, enum: [dlq, halt]}
                deadLetterQueue: {type: boolean}
        partitions:
          type: array
          items:
            allOf:
              - {$ref: '#/components/schemas/QueuePartition'}
              - type: object
                required: [messages, cursor, lastActivity]
                properties:
                  messages: {$ref: '#/components/schemas/MessageFigures'}
                  cursor:
                    type: object
                    required: [totalConsumed, batchesConsumed]
                    properties:
                      totalConsumed: {type: integer, minimum: 0}
                      batchesConsumed: {const: 0}
                  lastActivity: {type: [string, "null"], format: date-time, description: The last lease.}
        totals:
          type: object
          required: [messages]
          properties:
            messages: {$ref: '#/components/schemas/MessageFigures'}
        partitionsTruncated: {const: true, description: There are more partitions.}
    StatsRefreshed:
      type: object
      required: [engine, queuesUpdated, segPartitions, namespaces, tasks, system, refreshedAt]
      properties:
        engine: {const: segments}
        queuesUpdated: {type: integer, minimum: 0}
        segPartitions: {type: integer, minimum: 0, description: Partitions.}
        namespaces: {type: integer, minimum: 0}
        tasks: {type: integer, minimum: 0}
        system: {type: integer, minimum: 0}
        refreshedAt: {type: string, format: date-time}
    QueueLagPoint:
      type: object
      required: [queueName, popCount, avgLagMs, maxLagMs, bucketMinutes, bucketTime]
      properties:
        queueName: {type: string}
        popCount: {type: integer, minimum: 0}
        avgLagMs: {type: [number, "null"]}
        maxLagMs: {type: [number, "null"]}
        bucketMinutes: {$ref: '#/components/schemas/BucketMinutes'}
        bucketTime: {type: string, format: date-time}
    QueueOpsPoint:
      type: object
      required: [bucket, queueName, pushRequests, pushMessages, popMessages, popEmpty, ackRequests, ackSuccess, ackFailed, transactions, partitionsCreated, partitionsDeleted, partitionCount, avgLagMs, maxLagMs, pushPerSecond, popPerSecond, ackPerSecond, emptyPerSecond, parkedCount]
      properties:
        bucket: {type: string, format: date-time}
        queueName: {type: string}
        pushRequests: {type: integer, minimum: 0}
        pushMessages: {type: integer, minimum: 0}
        popMessages: {type: integer, minimum: 0}
        popEmpty: {type: integer, minimum: 0}
        ackRequests: {type: integer, minimum: 0}
        ackSuccess: {type: integer, minimum: 0}
        ackFailed: {type: integer, minimum: 0}
        transactions: {type: integer, minimum: 0}
        partitionsCreated: {type: integer, minimum: 0}
        partitionsDeleted: {type: integer, minimum: 0}
        partitionCount: {type: [integer, "null"], minimum: 0}
        avgLagMs: {type: [number, "null"]}
        maxLagMs: {type: [number, "null"]}
        pushPerSecond: {type: number, minimum: 0}
        popPerSecond: {type: number, minimum: 0}
        ackPerSecond: {type: number, minimum: 0}
        emptyPerSecond: {type: number, minimum: 0}
        parkedCount: {type: number, minimum: 0, description: Average number of waiting pops.}
    RetentionFigures:
      description: Messages deleted by age, after consumption, and for exceeding the maximum wait time.
      type: object
      required: [retentionMsgs, completedRetentionMsgs, evictionMsgs, totalMsgs, eventCount]
      properties:
        retentionMsgs: {type: integer, minimum: 0}
        completedRetentionMsgs: {type: integer, minimum: 0}
        evictionMsgs: {type: integer, minimum: 0}
        totalMsgs: {type: integer, minimum: 0}
        eventCount: {type: integer, minimum: 0, description: How often a step has deleted from a partition.}
    SystemReplica:
      type: object
      required: [hostname, port, workerId, service, timeSeries]
      properties:
        hostname: {type: string}
        port: {type: integer}
        workerId: {type: integer}
        service: {$ref: '#/components/schemas/Service'}
        timeSeries:
          type: array
          items:
            type: object
            required: [timestamp, metrics]
            properties:
              timestamp: {type: string, format: date-time}
              metrics: {$ref: '#/components/schemas/SystemMetrics'}
    SystemMetrics:
      type: object
      required: [cpu, memory, database, uptime_seconds]
      properties:
        cpu:
          type: object
          description: Hundredths of a percent.
          required: [user_us, system_us]
          properties:
            user_us: {$ref: '#/components/schemas/GaugeFigures'}
            system_us: {$ref: '#/components/schemas/GaugeFigures'}
        memory:
          type: object
          required: [rss_bytes]
          properties:
            rss_bytes: {$ref: '#/components/schemas/GaugeFigures'}
        database:
          type: object
          required: [pool_size, pool_idle, pool_active]
          properties:
            pool_size: {$ref: '#/components/schemas/GaugeFigures'}
            pool_idle: {$ref: '#/components/schemas/GaugeFigures'}
            pool_active: {$ref: '#/components/schemas/GaugeFigures'}
        uptime_seconds: {$ref: '#/components/schemas/GaugeFigures'}
        forwarding:
          type: object
          description: >-
            A broker's pushes, claims and acks per second. Those of its own clients are forwarded to the
            queue's preferred broker or executed locally. It also executes those that it receives from
            other brokers. Absent for other services, and for a broker that does not report it.
          required: [forwarded_per_second, local_per_second, received_per_second]
          properties:
            forwarded_per_second: {$ref: '#/components/schemas/GaugeFigures'}
            local_per_second: {$ref: '#/components/schemas/GaugeFigures'}
            received_per_second: {$ref: '#/components/schemas/GaugeFigures'}
    GaugeFigures:
      type: object
      required: [avg, min, max, last]
      properties:
        avg: {type: [number, "null"]}
        min: {type: [number, "null"]}
        max: {type: [number, "null"]}
        last: {type: [number, "null"]}
    Workload:
      type: object
      required: [queues, window, series, now]
      properties:
        queues: {type: integer, minimum: 0}
        window:
          type: object
          required: [pushMessages, pushRequests, popMessages, popEmpty, ackRequests, ackSuccess, ackFailed, transactions, conflated, partitionsCreated, partitionsDeleted, parkedAvg, avgLagMs, maxLagMs]
          properties:
            pushMessages: {type: integer, minimum: 0}
            pushRequests: {type: integer, minimum: 0}
            popMessages: {type: integer, minimum: 0}
            popEmpty: {type: integer, minimum: 0}
            ackRequests: {type: integer, minimum: 0}
            ackSuccess: {type: integer, minimum: 0}
            ackFailed: {type: integer, minimum: 0}
            transactions: {type: integer, minimum: 0}
            conflated: {type: integer, minimum: 0, description: Messages that conflating groups passed without their delivery.}
            partitionsCreated: {type: integer, minimum: 0}
            partitionsDeleted: {type: integer, minimum: 0}
            parkedAvg: {type: number, minimum: 0}
            avgLagMs: {type: [number, "null"]}
            maxLagMs: {type: [number, "null"]}
        series:
          type: object
          description: One element for each of `buckets`, null where there is nothing.
          required: [push, pop, popEmpty, ackFailed, parked, avgLagMs, maxLagMs]
          properties:
            push: {type: array, items: {type: [integer, "null"]}}
            pop: {type: array, items: {type: [integer, "null"]}}
            popEmpty: {type: array, items: {type: [integer, "null"]}}
            ackFailed: {type: array, items: {type: [integer, "null"]}}
            parked: {type: array, items: {type: [number, "null"]}}
            avgLagMs: {type: array, items: {type: [number, "null"]}}
            maxLagMs: {type: array, items: {type: [number, "null"]}}
        now:
          type: object
          required: [pending, processing, deadLetter, retainedBytes, partitions, groups, queuesWithoutGroup, pendingWithoutGroup, queuesTouched, queuesActive]
          properties:
            pending: {type: integer, minimum: 0}
            processing: {type: integer, minimum: 0}
            deadLetter: {type: integer, minimum: 0}
            retainedBytes: {type: integer, minimum: 0}
            partitions: {type: integer, minimum: 0}
            groups: {type: integer, minimum: 0}
            queuesWithoutGroup: {type: integer, minimum: 0}
            pendingWithoutGroup: {type: integer, minimum: 0}
            queuesTouched: {type: integer, minimum: 0}
            queuesActive: {type: integer, minimum: 0}
    WorkloadRow:
      allOf:
        - {$ref: '#/components/schemas/Workload'}
        - type: object
          required: [key]
          properties:
            key: {type: string}
            namespace: {type: string, description: Set if the row is a queue.}
            task: {type: string, description: Set if the row is a queue.}
    DeadLetterSignatures:
      type: object
      required: [queue, rowsNow, sample, retryCounts, groups, oldest, newest, avgBytes, signatures, byDay]
      properties:
        queue: {type: string}
        rowsNow: {type: integer, minimum: 0, description: All dead letters of the queue.}
        sample: {type: integer, minimum: 0, description: Dead letters that were examined.}
        retryCounts:
          type: array
          items:
            type: object
            required: [retryCount, n]
            properties:
              retryCount: {type: [integer, "null"]}
              n: {type: integer, minimum: 1}
        groups:
          type: array
          items:
            type: object
            required: [group, n]
            properties:
              group: {type: string}
              n: {type: integer, minimum: 1}
        oldest: {type: [string, "null"], format: date-time}
        newest: {type: [string, "null"], format: date-time}
        avgBytes: {type: [integer, "null"], minimum: 0}
        signatures:
          type: array
          maxItems: 8
          items:
            type: object
            required: [text, n, share]
            properties:
              text: {type: string}
              n: {type: integer, minimum: 1}
              share: {type: number, minimum: 0, maximum: 1}
        byDay:
          type: array
          items:
            type: object
            required: [day, n]
            properties:
              day: {type: string, format: date}
              n: {type: integer, minimum: 1}
    PartitionLiveness:
      type: object
      required: [queue, namespace, task, partitions, live1h, live24h, live7d, created24h, oldestWriteAt, newestWriteAt, pending]
      properties:
        queue: {type: string}
        namespace: {type: string}
        task: {type: string}
        partitions: {type: integer, minimum: 0}
        live1h: {type: integer, minimum: 0, description: Written within an hour.}
        live24h: {type: integer, minimum: 0}
        live7d: {type: integer, minimum: 0}
        created24h: {type: integer, minimum: 0}
        oldestWriteAt: {type: [string, "null"], format: date-time}
        newestWriteAt: {type: [string, "null"], format: date-time}
        pending: {type: integer, minimum: 0}
    PostgresStats:
      type: object
      required: [timestamp, database, databaseCache, tableCache, indexCache, cacheSummary, deadTuples, hotUpdates, activeQueries, autovacuumStatus, bufferConfig, bufferUsage, tableSizes]
      properties:
        timestamp: {type: string, format: date-time}
        database: {type: string}
        databaseCache: {$ref: '#/components/schemas/CacheFigures'}
        tableCache:
          type: array
          items:
            allOf:
              - {$ref: '#/components/schemas/CacheFigures'}
              - type: object
                required: [table]
                properties:
                  table: {type: string}
        indexCache:
          type: array
          description: The 20 with the most reads.
          items:
            allOf:
              - {$ref: '#/components/schemas/CacheFigures'}
              - type: object
                required: [index, table]
                properties:
                  index: {type: string}
                  table: {type: string}
        cacheSummary:
          type: object
          required: [tables, indexes]
          properties:
            tables: {$ref: '#/components/schemas/HitRatio'}
            indexes: {$ref: '#/components/schemas/HitRatio'}
        deadTuples:
          type: array
          items:
            type: object
            required: [table, deadTuples, deadPercentage, lastVacuum, lastAutovacuum]
            properties:
              table: {type: string}
              deadTuples: {type: integer, minimum: 1}
              deadPercentage: {type: number, minimum: 0, maximum: 100}
              lastVacuum: {type: [string, "null"], format: date-time}
              lastAutovacuum: {type: [string, "null"], format: date-time}
        hotUpdates:
          type: array
          items:
            type: object
            required: [table, totalUpdates, hotUpdatePercentage]
            properties:
              table: {type: string}
              totalUpdates: {type: integer, minimum: 1}
              hotUpdatePercentage: {type: number, minimum: 0, maximum: 100}
        activeQueries:
          type: array
          description: Queries that have run for more than a second.
          items:
            type: object
            required: [pid, state, query, duration, waitEventType, waitEvent]
            properties:
              pid: {type: integer}
              state: {type: [string, "null"]}
              query: {type: [string, "null"]}
              duration: {type: number, description: Seconds.}
              waitEventType: {type: [string, "null"]}
              waitEvent: {type: [string, "null"]}
        autovacuumStatus:
          type: array
          items:
            type: object
            required: [table, deadTuples, autovacuumCount, lastAutovacuum]
            properties:
              table: {type: string}
              deadTuples: {type: integer, minimum: 0}
              autovacuumCount: {type: integer, minimum: 0}
              lastAutovacuum: {type: [string, "null"], format: date-time}
        bufferConfig:
          type: object
          required: [sharedBuffersSize]
          properties:
            sharedBuffersSize: {type: string}
        withheld:
          type: array
          items: {type: string, enum: [databaseCache, tableCache, indexCache, cacheSummary, deadTuples, hotUpdates, activeQueries, autovacuumStatus, bufferConfig, tableSizes]}
          description: The fields that are empty because the server withholds their statistics. It is absent if there are none.
        bufferUsage: {type: array, maxItems: 0, items: {type: object}, description: 'Not available, because it needs an extension.'}
        tableSizes:
          type: array
          items:
            type: object
            required: [table, totalSize, tableSize, indexSize]
            properties:
              table: {type: string}
              totalSize: {type: string}
              tableSize: {type: string}
              indexSize: {type: string}
    CacheFigures:
      type: object
      required: [diskReads, cacheHits, cacheHitRatio]
      properties:
        diskReads: {type: [integer, "null"], minimum: 0, description: Blocks.}
        cacheHits: {type: [integer, "null"], minimum: 0, description: Blocks.}
        cacheHitRatio: {type: [number, "null"], minimum: 0, maximum: 100, description: Percent.}
    HitRatio:
      type: object
      required: [hitRatio]
      properties:
        hitRatio: {type: [number, "null"], minimum: 0, maximum: 100, description: Percent.}
    Group:
      type: object
      required: [name, topics, queueName, members, partitionCursors, partitionsWithLag, totalLag, maxTimeLag, state, storage, subscriptionMode, subscriptionTimestamp, subscriptionCreatedAt, conflation, paused, haltedPartitions]
      properties:
        name: {type: string}
        topics: {type: array, minItems: 1, maxItems: 1, items: {type: string}, description: The queue.}
        queueName: {type: string}
        members: {type: integer, minimum: 0, description: The same as `partitionCursors`.}
        partitionCursors: {type: integer, minimum: 0}
        partitionsWithLag: {type: integer, minimum: 0}
        totalLag: {type: integer, minimum: 0, description: Messages that the group has not acknowledged.}
        maxTimeLag: {type: integer, minimum: 0, description: Age of the oldest of them in seconds.}
        state:
          type: string
          enum: [Paused, Halted, Lagging, Stable, Dead]
          description: 'The first that applies. `Halted` has a halted partition, `Lagging` is beyond 300 seconds, and `Dead` never acknowledged.'
        storage: {const: segments}
        subscriptionMode: {type: [string, "null"], enum: [all, new, timestamp, null], description: null without a registration.}
        subscriptionTimestamp: {type: [string, "null"], format: date-time}
        subscriptionCreatedAt: {type: [string, "null"], format: date-time}
        conflation: {type: boolean}
        paused: {type: boolean, description: Whether the group is paused in the whole queue.}
        haltedPartitions: {type: integer, minimum: 0}
    GroupState:
      type: string
      enum: [halted, paused, lagging, pending, caught_up]
      description: The first that applies. `halted` has a halted partition, and `lagging` is beyond 300 seconds.
    GroupSummary:
      type: object
      required: [name, queue, state, pending, lagSeconds, partitions, partitionsPending, partitionsLeased, partitionsWaiting, partitionsHalted, partitionsPaused, paused, conflation, totalConsumed, consumers, lastPollAt]
      properties:
        name: {type: string}
        queue: {type: string}
        state: {$ref: '#/components/schemas/GroupState'}
        pending: {type: integer, minimum: 0, description: Messages that the group has not acknowledged.}
        lagSeconds: {type: integer, minimum: 0, description: Age of the oldest of them; 0 without one.}
        partitions: {type: integer, minimum: 0, description: Partitions that the group reads.}
        partitionsPending: {type: integer, minimum: 0, description: 'Those with pending messages, in any state.'}
        partitionsLeased: {type: integer, minimum: 0}
        partitionsWaiting: {type: integer, minimum: 0, description: Those in a retry delay.}
        partitionsHalted: {type: integer, minimum: 0}
        partitionsPaused: {type: integer, minimum: 0}
        paused: {type: boolean, description: Whether the group is paused in the whole queue.}
        conflation: {type: boolean}
        totalConsumed: {type: integer, minimum: 0}
        consumers:
          description: '`polling` if a pop arrived or waited on any broker in the last 15 seconds, else `busy` if a lease is live.'
          type: string
          enum: [polling, busy, none]
        lastPollAt: {type: [string, "null"], format: date-time, description: Up to 6 seconds behind. Null after a week without a pop.}
        limits: {$ref: '#/components/schemas/Limits'}
        running: {type: integer, minimum: 0, description: Only with `maxRunning`. The messages that count against it now.}
        sqs: {$ref: '#/components/schemas/SQSQueue'}
    GroupPage:
      type: object
      required: [groups, total, states, computedAt, statsAge]
      properties:
        groups: {type: array, items: {$ref: '#/components/schemas/GroupSummary'}}
        total: {type: integer, minimum: 0, description: The groups that match the filters.}
        states:
          type: object
          description: The groups in each state that match the filters other than `state`.
          required: [halted, paused, lagging, pending, caught_up]
          properties:
            halted: {type: integer, minimum: 0}
            paused: {type: integer, minimum: 0}
            lagging: {type: integer, minimum: 0}
            pending: {type: integer, minimum: 0}
            caught_up: {type: integer, minimum: 0}
        computedAt: {type: string, format: date-time}
        statsAge: {type: integer, minimum: 0, description: Seconds since `computedAt`.}
        next: {$ref: '#/components/schemas/Next'}
    CursorState:
      type: string
      enum: [halted, paused, waiting, leased, pending, caught_up]
      description: The first that applies. `waiting` is a retry delay.
    Cursor:
      description: The position of one group in one partition.
      type: object
      required: [consumerGroup, partition, partitionId, state, hasCursor, nextOffset, pending, nextMessageAt, lagSeconds, leaseExpiresAt, leaseEndOffset, attempts, retriesUsed, lastError, failedAt, haltedOffset, skipOffset, until, groupPaused, partitionPaused, conflation, totalConsumed]
      properties:
        consumerGroup: {type: string}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        partitionId: {type: string, format: uuid}
        state: {$ref: '#/components/schemas/CursorState'}
        hasCursor: {type: boolean, description: It is false if the group has not read the partition yet.}
        nextOffset: {type: integer, minimum: 0, description: The first message that the group has not acknowledged.}
        pending: {type: integer, minimum: 0, description: 'Messages from `nextOffset` on, including leased ones.'}
        nextMessageAt: {type: [string, "null"], format: date-time, description: When the first of them was written.}
        lagSeconds: {type: integer, minimum: 0, description: Its age; 0 without one.}
        leaseExpiresAt: {type: [string, "null"], format: date-time, description: null without a live lease.}
        leaseEndOffset: {type: [integer, "null"], minimum: 0, description: The last message of that lease.}
        leasedMessages: {type: integer, minimum: 0, description: 'Only for unordered messages: how many are leased. The members about a lease, a wait or a halt then describe the message that most needs attention.'}
        heldMessages: {type: integer, minimum: 0, description: 'Only for unordered messages: how many wait for a retry or are halted.'}
        worker: {type: string, description: 'The name of its holder, if that has sent one.'}
        leasedAt: {type: string, format: date-time, description: When that got the lease.}
        runningSince: {type: string, format: date-time, description: Since when it has acknowledged nothing.}
        longRunning: {const: true, description: 'Present if that is longer than the lease time, or than 5 minutes.'}
        attempts: {type: integer, minimum: 0, description: Deliveries of the message at `skipOffset` so far.}
        retriesUsed: {type: integer, minimum: 0, description: How many of the `retryLimit` retries that message has used.}
        retryLimit: {type: integer, description: "That of the group's webhook, or else that of the queue."}
        lastError: {type: [string, "null"], description: The error of the failure that made it wait or halt. A retry without a delay stores none.}
        failedAt: {type: [string, "null"], format: date-time}
        haltedOffset: {type: [integer, "null"], minimum: 0}
        skipOffset: {type: [integer, "null"], minimum: 0, description: The message that a skip would dead-letter; null if none is pending.}
        until: {type: [string, "null"], format: date-time, description: The end of the wait or pause; null without one or if only an operator ends it.}
        leaseExpiries: {type: integer, minimum: 3, description: 'Present if the lease keeps expiring: how often it has in a row.'}
        groupPaused: {type: boolean, description: Whether the group is paused in the whole queue.}
        partitionPaused: {type: boolean, description: 'Whether it is paused in this partition, which it can also be while halted.'}
        conflation: {type: boolean}
        totalConsumed: {type: integer, minimum: 0}
    GroupWorker:
      type: object
      required: [name, lastPollAt, partitions, longRunning, longestPartition, runningSince]
      properties:
        name: {type: [string, "null"]}
        lastPollAt: {type: [string, "null"], format: date-time, description: 'Up to 10 seconds behind. null if it is not polling, as when all its handlers are busy.'}
        partitions: {type: integer, minimum: 0, description: How many it has leased.}
        longRunning: {type: integer, minimum: 0, description: 'In how many of them it has acknowledged nothing for longer than the lease time, or for 5 minutes.'}
        longestPartition: {type: [string, "null"], description: The one in which it has acknowledged nothing for longest.}
        runningSince: {type: [string, "null"], format: date-time, description: Since when.}
    CursorPage:
      type: object
      required: [cursors, states, retryLimit]
      properties:
        cursors: {type: array, items: {$ref: '#/components/schemas/Cursor'}}
        states:
          type: object
          description: The partitions in each state, whatever the filter and the page.
          required: [halted, paused, waiting, leased, pending, caught_up]
          properties:
            halted: {type: integer, minimum: 0}
            paused: {type: integer, minimum: 0}
            waiting: {type: integer, minimum: 0}
            leased: {type: integer, minimum: 0}
            pending: {type: integer, minimum: 0}
            caught_up: {type: integer, minimum: 0}
        retryLimit: {type: integer, description: The option of the queue.}
        next: {$ref: '#/components/schemas/Next'}
    LaggingPartition:
      type: object
      required: [consumer_group, queue_name, partition_name, partition_id, worker_id, offset_lag, time_lag_seconds, lag_hours, oldest_unconsumed_at, last_consumed_at]
      properties:
        consumer_group: {type: string}
        queue_name: {type: string}
        partition_name: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        partition_id: {type: string, format: uuid}
        worker_id: {type: [string, "null"], description: The lease.}
        offset_lag: {type: integer, minimum: 0, description: Messages.}
        time_lag_seconds: {type: integer, minimum: 0}
        lag_hours: {type: number, minimum: 0}
        oldest_unconsumed_at: {type: string, format: date-time}
        last_consumed_at: {type: "null"}
    GroupCursors:
      type: object
      required: [conflation, paused, haltedPartitions, partitions]
      properties:
        conflation: {type: boolean}
        paused: {type: boolean, description: Whether the group is paused in the whole queue.}
        haltedPartitions: {type: integer, minimum: 0, description: 'In the whole queue, whatever the page.'}
        partitions:
          type: array
          items:
            type: object
            required: [partition, workerId, lastConsumedAt, totalConsumed, offsetLag, timeLagSeconds, leaseActive]
            properties:
              partition: {type: string}
              ordered: {$ref: '#/components/schemas/Unordered'}
              workerId: {type: [string, "null"], description: The lease.}
              lastConsumedAt: {type: "null"}
              totalConsumed: {type: integer, minimum: 0}
              offsetLag: {type: integer, minimum: 0, description: Messages.}
              timeLagSeconds: {type: integer, minimum: 0}
              leaseActive: {type: boolean}
    GroupDeleted:
      type: object
      required: [success, consumerGroup, deletedPartitions, metadataDeleted]
      properties:
        success: {const: true}
        consumerGroup: {type: string}
        deletedPartitions: {type: integer, minimum: 0, description: Removed cursors.}
        metadataDeleted: {type: boolean}
    GroupOfQueueDeleted:
      allOf:
        - {$ref: '#/components/schemas/GroupDeleted'}
        - type: object
          required: [queueName]
          properties:
            queueName: {type: string}
    SeekRequest:
      type: object
      properties:
        toEnd: {type: [boolean, "null"], description: Two targets are an error.}
        toStart: {type: [boolean, "null"], description: Goes to the first retained message.}
        offset:
          type: [integer, "null"]
          format: int64
          minimum: 0
          description: Only in one partition. The next message to deliver, from the first retained offset to the next one to be written.
        timestamp: {type: [string, "null"], format: date-time}
        ordered: {$ref: '#/components/schemas/OffsetOrdered'}
    SeekPreview:
      type: object
      required: [success, dryRun, consumerGroup, queueName, partitions, skipped, redelivered, leasesEnded, haltsEnded]
      properties:
        success: {const: true}
        dryRun: {const: true}
        consumerGroup: {type: string}
        queueName: {type: string}
        partitions: {type: integer, minimum: 0, description: Partitions in which the position would change.}
        skipped: {type: integer, minimum: 0, description: Pending messages that the group would pass.}
        redelivered: {type: integer, minimum: 0, description: Messages before its position that would become pending.}
        leasesEnded: {type: integer, minimum: 0}
        haltsEnded: {type: integer, minimum: 0}
    Sought:
      type: object
      required: [success, consumerGroup, queueName, seekToEnd, targetTimestamp]
      properties:
        success: {const: true}
        consumerGroup: {type: string}
        queueName: {type: string}
        seekToEnd: {type: boolean}
        seekToStart: {const: true, description: Present after a seek to the start.}
        targetTimestamp: {type: [string, "null"], format: date-time}
    QueueSought:
      allOf:
        - {$ref: '#/components/schemas/Sought'}
        - type: object
          required: [partitionsUpdated]
          properties:
            partitionsUpdated: {type: integer, minimum: 1}
            hotlistRepaired: {const: false, description: Waiting consumers may notice the seek late.}
            warning: {type: string}
    PartitionSought:
      allOf:
        - {$ref: '#/components/schemas/Sought'}
        - type: object
          required: [partitionName, updated]
          properties:
            partitionName: {type: string}
            ordered: {$ref: '#/components/schemas/Unordered'}
            offset: {type: integer, format: int64, minimum: 0, description: Present after a seek to an offset.}
            updated: {const: true}
    Limits:
      type: object
      properties:
        ratePerSecond: {type: [number, "null"], minimum: 0.00001157, maximum: 1000000, description: Messages per second for the whole group. The minimum is one a day.}
        burst: {type: [integer, "null"], minimum: 1, maximum: 1000000, description: "How many of them may come at once. The default is one second's worth, and at least 1."}
        partitionRatePerSecond: {type: [number, "null"], minimum: 0.00001157, maximum: 1000000, description: Messages per second for each partition by itself.}
        partitionBurst: {type: [integer, "null"], minimum: 1, maximum: 1000000, description: 'Like `burst`, for each partition.'}
        shareRatePerSecond: {type: [number, "null"], minimum: 0.00001157, maximum: 1000000, description: "Messages per second for each share: the prefix before the queue's `fairnessSeparator`, or else the partition."}
        shareBurst: {type: [integer, "null"], minimum: 1, maximum: 1000000, description: 'Like `burst`, for each share.'}
        maxRunning: {type: [integer, "null"], minimum: 1, maximum: 10000, description: 'Messages that the group has leased at once, over all brokers. A partition then leases one message at a time.'}
        shareMaxRunning: {type: [integer, "null"], minimum: 1, maximum: 10000, description: 'Like `maxRunning`, for each share.'}
    GroupLimits:
      allOf:
        - {$ref: '#/components/schemas/Limits'}
        - type: object
          required: [success, consumerGroup, queueName]
          properties:
            success: {const: true}
            consumerGroup: {type: string}
            queueName: {type: string}
            changed: {type: boolean, description: Whether a PUT or a DELETE has changed the limits.}
            hotlistRepaired: {const: false, description: Waiting consumers may notice the change late.}
            warning: {type: string}
    PauseRequest:
      type: object
      properties:
        until: {type: [string, "null"], format: date-time, description: 'A time in the future. Without it, the pause lasts until a resume.'}
    HoldChanged:
      type: object
      required: [success, consumerGroup, queueName, paused]
      properties:
        success: {const: true}
        consumerGroup: {type: string}
        queueName: {type: string}
        partitionName: {type: string, description: On the routes of a partition.}
        paused: {type: boolean, description: Whether a pause is in force. After the resume of a partition it is that of the whole group.}
        warning: {type: string, description: 'For example, that the group or the partition is not known yet.'}
        hotlistRepaired: {const: false, description: Waiting consumers may notice the change late.}
    Paused:
      allOf:
        - {$ref: '#/components/schemas/HoldChanged'}
        - type: object
          required: [since, until]
          properties:
            since: {type: string, format: date-time}
            until: {type: [string, "null"], format: date-time}
    Resumed:
      allOf:
        - {$ref: '#/components/schemas/HoldChanged'}
        - type: object
          required: [resumed]
          properties:
            resumed: {type: boolean, description: 'Whether the request ended a pause, a halt or a retry delay.'}
    GroupResumed:
      allOf:
        - {$ref: '#/components/schemas/Resumed'}
        - type: object
          required: [partitionsResumed, pausesRemaining, partitionsWaiting]
          properties:
            partitionsResumed: {type: integer, minimum: 0, description: Partitions that were halted.}
            pausesRemaining: {type: integer, minimum: 0, description: Pauses of single partitions that are still in force.}
            partitionsWaiting: {type: integer, minimum: 0, description: Partitions that wait for a retry after this request.}
            waitsEnded: {type: integer, minimum: 0, description: 'With `waiting`, the partitions whose retry delays it has ended.'}
    SkipRequest:
      type: object
      properties:
        ordered: {$ref: '#/components/schemas/OffsetOrdered'}
        offset: {type: [integer, "null"], minimum: 0, description: 'Skips only if the head is at this offset, which makes the request safe to repeat.'}
    Skipped:
      type: object
      required: [success, consumerGroup, queueName, partitionName, offset, deadLettered]
      properties:
        success: {const: true}
        consumerGroup: {type: string}
        queueName: {type: string}
        partitionName: {type: string}
        offset: {type: integer, minimum: 0}
        deadLettered: {type: boolean, description: It is false if retention had already deleted the message.}
    StuckPage:
      type: object
      required: [paused, pausedSince, pausedUntil, partitions]
      properties:
        paused: {type: boolean, description: Whether the group is paused in the whole queue.}
        pausedSince: {type: [string, "null"], format: date-time}
        pausedUntil: {type: [string, "null"], format: date-time}
        partitions:
          type: array
          items:
            type: object
            required: [partition, partitionId, state, offset, transactionId, attempts, lastError, since, until]
            properties:
              partition: {type: string}
              ordered: {$ref: '#/components/schemas/Unordered'}
              partitionId: {type: [string, "null"], format: uuid, description: null for a paused partition that does not exist.}
              state: {type: string, enum: [halted, paused, waiting, expiring, running]}
              offset: {type: [integer, "null"], minimum: 0, description: The message that a skip would dead-letter; null if none is pending.}
              transactionId: {type: [string, "null"], description: Of that message; null if it was deleted or cannot be read.}
              attempts: {type: integer, minimum: 0, description: 'Its attempts up to the failure, or its deliveries if it is `expiring` or `running`; otherwise 0.'}
              lastError: {type: [string, "null"], description: 'If it is `expiring` or `running`, what has happened and what to do.'}
              worker: {type: string, description: The name of the worker that holds its lease.}
              since: {type: [string, "null"], format: date-time}
              until: {type: [string, "null"], format: date-time, description: null if only a resume or a skip ends the hold.}
        next: {type: string, description: Present if more partitions follow. Pass it as `after`.}
    NothingToSeek:
      type: object
      required: [success, error, consumerGroup, queueName, partitionsUpdated]
      properties:
        success: {const: false}
        error: {const: Queue not found or has no partitions}
        consumerGroup: {type: string}
        queueName: {type: string}
        partitionsUpdated: {const: 0}
    Unsuccessful:
      type: object
      required: [success, error]
      properties:
        success: {const: false}
        error: {type: string, minLength: 1}
    DeadLetterPage:
      type: object
      required: [messages, pagination, total]
      properties:
        messages: {type: array, items: {$ref: '#/components/schemas/DeadLetter'}}
        pagination: {$ref: '#/components/schemas/Pagination'}
        total: {type: integer, minimum: 0, description: Length of the page. `/api/v1/dlq/summary` counts all matches.}
        next: {$ref: '#/components/schemas/Next'}
    Next:
      type: string
      description: The value of `after` for the next page. Present only if there is one.
    DeadLetterSummary:
      type: object
      required: [total, queueCount, queues, examined, causeCount, causes]
      properties:
        total: {type: integer, minimum: 0, description: All dead letters that match.}
        queueCount: {type: integer, minimum: 0, description: All queues with a match.}
        queues:
          type: array
          description: The largest count first.
          items:
            type: object
            required: [queue, count, oldest, newest]
            properties:
              queue: {type: string}
              count: {type: integer, minimum: 1}
              oldest: {type: string, format: date-time}
              newest: {type: string, format: date-time}
        examined: {type: integer, minimum: 0, description: 'The newest matches, which `causes` describes. If it is below `total`, their counts are lower bounds.'}
        causeCount: {type: integer, minimum: 0, description: Length of `causes` without the limit.}
        causes:
          type: array
          description: One entry for each queue and cause, the largest count first.
          items:
            type: object
            required: [queue, cause, text, example, count, groups, oldest, newest]
            properties:
              queue: {type: string}
              cause: {type: string, pattern: '^[0-9a-f]{32}$', description: 'The filter for the list, the redrive and the deletion.'}
              text: {type: string, description: 'The error with `<id>`, `<date>` and `<n>` for its variable parts. It is empty if there was no error text.'}
              example: {type: [string, "null"], description: The first 1000 characters of the newest error.}
              count: {type: integer, minimum: 1}
              groups: {type: array, maxItems: 10, items: {type: string}, description: The first groups by name.}
              oldest: {type: string, format: date-time}
              newest: {type: string, format: date-time}
    DeadLettersPurged:
      type: object
      required: [success, deleted, queue, consumerGroup]
      properties:
        success: {type: boolean, const: true}
        deleted: {type: integer, minimum: 0}
        dryRun: {type: boolean, const: true, description: Nothing was deleted. `deleted` is what the call would delete.}
        queue: {type: string}
        consumerGroup: {type: [string, "null"]}
    OnlyGroup:
      type: boolean
      description: |
        With `true`, only the group of the dead letter receives the replay. Other groups, SQS consumers and fetches neither get it nor
        count it. With `false`, all groups of the destination receive it, including those that have handled the original.

        The default is `true`. For another queue it is `false`, unless the groups that failed are named and all read that queue, or another named group reads both.
        A message from `queen.send` or a schedule has reached no group, and always goes to all.
    ReplayOf:
      type: object
      description: In a replayed dead letter, the message that it repeats. After several replays, that is the first.
      required: [id, transactionId]
      properties:
        id: {type: string, format: uuid}
        transactionId: {type: string}
    Redriven:
      type: object
      required: [success, queue, toQueue, dryRun, limit, replayed, remaining, alreadyReplayed, skipped]
      properties:
        success: {const: true}
        queue: {type: string}
        toQueue: {type: string}
        dryRun: {type: boolean}
        onlyGroup: {type: boolean, const: true, description: Present if each message is for the group that gave it up.}
        limit: {type: integer, minimum: 1, description: The limit that was applied.}
        replayed: {type: integer, minimum: 0, description: Messages that this call replayed.}
        remaining: {type: integer, minimum: 0, description: Matching messages that a further call can replay.}
        alreadyReplayed: {type: integer, minimum: 0, description: Dead letters that were only deleted because their message had been replayed to `toQueue`.}
        skipped:
          description: Matching dead letters that cannot be replayed. They stay, and are not part of `remaining`.
          type: object
          required: [timers, keyMissing, unreadable]
          properties:
            timers: {type: integer, minimum: 0}
            keyMissing: {type: integer, minimum: 0, description: The broker lacks their encryption key.}
            unreadable: {type: integer, minimum: 0, description: Damaged or too large. A dry run does not detect these.}
            groupDeleted: {type: integer, minimum: 1, description: 'They are for their own group, which does not read the destination. Absent if there are none.'}
    Purged:
      type: object
      required: [success, queue, partition, dryRun, deleted]
      properties:
        success: {const: true}
        queue: {type: string}
        partition: {type: [string, "null"]}
        dryRun: {type: boolean}
        deleted:
          type: object
          required: [messages, deadLetters, traces]
          properties:
            messages: {type: integer, minimum: 0, description: 'Includes retained messages that had been completed, and staged ones.'}
            deadLetters: {type: integer, minimum: 0}
            traces: {type: integer, minimum: 0}
    DeadLetterGone:
      type: object
      required: [success, result, dlqId, error, message]
      properties:
        success: {type: boolean, const: false}
        result: {type: string, const: gone}
        dlqId: {type: string}
        error: {type: string}
        message: {type: string}
    AtAddress:
      type: object
      required: [success, partitionId, transactionId, message]
      properties:
        success: {type: boolean}
        partitionId: {type: string}
        transactionId: {type: string}
        error: {type: string, description: Present only if there was no dead letter.}
        message: {type: string}
    Replay:
      type: object
      required: [success, result, queue, partition, consumerGroup, dlqId, originalTransactionId, replayedAs, dlqRowRemoved]
      properties:
        success: {type: boolean, const: true}
        result: {type: string, enum: [moved, duplicate], description: '`duplicate` means that the partition''s dedup window already has the message.'}
        queue: {type: string, description: The destination queue.}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        consumerGroup: {type: string, description: The group that dead-lettered the message.}
        onlyGroup: {type: boolean, const: true, description: Present if only that group receives it.}
        dlqId: {type: string, format: uuid}
        originalTransactionId: {type: string}
        replayedAs:
          type: object
          required: [index, message_id, transaction_id, queueName, status, offset]
          properties:
            index: {type: integer, const: 0}
            message_id: {type: string, format: uuid, description: All zeros for a duplicate.}
            transaction_id: {type: string}
            queueName: {type: string}
            status: {type: string, enum: [queued, duplicate]}
            offset: {type: integer, format: int64, minimum: 0}
        dlqRowRemoved: {type: boolean}
    NotReplayed:
      type: object
      required: [success, error, dlqRowRemoved]
      properties:
        success: {type: boolean, const: false}
        result: {type: string, const: maintenance, description: Present only during push maintenance.}
        error: {type: string}
        detail: {type: string, description: A human-readable cause.}
        dlqRowRemoved: {type: [boolean, "null"], description: Null if the response of the database was lost.}
    MessageStatus:
      description: '`completed` means that every group has passed the message. Its `skipped` names those that did not complete it.'
      type: string
      enum: [pending, processing, completed, dead_letter]
    MessageMode:
      description: Which kinds of consumers read these partitions.
      type: object
      required: [hasQueueMode, busGroupsCount, type]
      properties:
        hasQueueMode: {type: boolean}
        busGroupsCount: {type: integer, minimum: 0}
        type: {type: string, enum: [none, queue, bus, hybrid]}
    MessagePage:
      type: object
      required: [messages, mode, total]
      properties:
        messages: {type: array, items: {$ref: '#/components/schemas/ListedMessage'}}
        mode: {$ref: '#/components/schemas/MessageMode'}
        total: {type: integer, minimum: 0, description: Length of the page.}
        search: {$ref: '#/components/schemas/MessageSearch'}
        next: {$ref: '#/components/schemas/Next'}
    PartitionMessagePage:
      type: object
      required: [queue, partition, partitionId, firstOffset, lastOffset, messages, nextStart]
      properties:
        queue: {type: string}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        partitionId: {type: string, format: uuid}
        firstOffset: {type: [integer, "null"], format: int64, description: 'The oldest retained message, or null if there is none.'}
        lastOffset: {type: integer, format: int64, minimum: -1, description: 'The newest message ever pushed, or -1.'}
        messages: {type: array, items: {$ref: '#/components/schemas/ListedMessage'}}
        nextStart: {type: [integer, "null"], format: int64, description: 'The `start` of the next page, or null after the oldest message.'}
        search: {$ref: '#/components/schemas/MessageSearch'}
    MessageSearch:
      description: What a call with `contains` or `header` has searched.
      type: object
      required: [searched, unreadable, oldest, complete, unlisted]
      properties:
        searched: {type: integer, minimum: 0, description: Payloads that were searched.}
        unreadable: {type: integer, minimum: 0, description: Messages that could not be searched because of damage or a missing encryption key.}
        oldest: {type: [string, "null"], format: date-time, description: Creation time of the last message that the call reached.}
        complete: {type: boolean, description: No message within the filters is left. Otherwise continue with `next` or `nextStart`.}
        unlisted: {type: boolean, description: The selected queues also retain messages that have left the dedup sidecar. Only `/api/v1/partitions/messages` searches those.}
    SearchProgress:
      type: object
      required: [searched, unreadable, progress, complete]
      properties:
        searched: {type: integer, minimum: 0, description: Messages or partitions that this call examined.}
        unreadable: {type: integer, minimum: 0, description: Messages that this call could not search because of damage or a missing encryption key.}
        progress: {type: [number, "null"], minimum: 0, maximum: 1, description: The estimated share of the whole search that is done. Null without statistics.}
        complete: {type: boolean}
    MessageSearchPage:
      type: object
      required: [messages, deadLetters, search]
      properties:
        messages: {type: array, items: {$ref: '#/components/schemas/ListedMessage'}}
        deadLetters:
          description: |
            On the first page of a search with `transactionId`, the newest 100 dead letters with that id in the selected
            queues and partitions. The other filters do not apply to them.
          type: array
          items:
            type: object
            required: [id, transactionId, queue, partition, partitionId, offset, consumerGroup, errorMessage, failedAt]
            properties:
              id: {type: string, format: uuid}
              transactionId: {type: string}
              queue: {type: string}
              partition: {type: string}
              ordered: {$ref: '#/components/schemas/Unordered'}
              partitionId: {type: string, format: uuid}
              offset: {type: [integer, "null"], format: int64}
              consumerGroup: {type: string}
              errorMessage: {type: [string, "null"]}
              failedAt: {type: string, format: date-time}
        search: {$ref: '#/components/schemas/SearchProgress'}
        next: {$ref: '#/components/schemas/Next'}
    MessageSkipped:
      description: The groups that have passed a message without completing it. It is absent if there are none.
      type: object
      required: [groups, total, completedBy]
      properties:
        groups:
          description: The first 50 by name.
          type: array
          items:
            type: object
            required: [group, reason]
            properties:
              group: {type: string}
              reason:
                description: |
                  `seek` and `skip` are an operator's actions. `start` means that the group began after the message.
                  `dead_letter` and `dropped` mean that it failed, with and without a dead letter. With `conflation`
                  and `unknown`, the group may or may not have completed it.
                type: string
                enum: [seek, skip, start, dead_letter, dropped, conflation, unknown]
        total: {type: integer, minimum: 1}
        completedBy: {type: integer, minimum: 0, description: Groups that did complete the message.}
    ListedMessage:
      description: If the segment is gone or unreadable, the fields stored in it are null and `payloadAvailable` is false.
      type: object
      required: [id, transactionId, txnHash, partitionId, offset, queuePath, queue, partition, namespace, task, queuePriority, status, queueStatus, busStatus, traceId, producerSub, payloadAvailable, isEncrypted, segment, createdAt, leaseExpiresAt, data, payload]
      properties:
        id: {type: [string, "null"], format: uuid}
        transactionId: {type: [string, "null"]}
        txnHash: {type: string, pattern: '^([0-9a-f]{32})?$', description: 'In the list of a partition, it is empty if the message is unreadable.'}
        offset: {type: integer, format: int64, minimum: 0}
        partitionId: {type: string, format: uuid}
        queuePath: {type: string}
        queue: {type: string}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        namespace: {type: string}
        task: {type: string}
        queuePriority: {type: integer}
        status: {$ref: '#/components/schemas/MessageStatus'}
        queueStatus: {$ref: '#/components/schemas/MessageStatus'}
        sqsStatus: {$ref: '#/components/schemas/SQSStatus'}
        busStatus:
          type: object
          required: [consumedBy, totalGroups]
          properties:
            consumedBy: {type: integer, minimum: 0}
            totalGroups: {type: integer, minimum: 0}
        traceId: {type: [string, "null"], format: uuid}
        producerSub: {type: [string, "null"]}
        skipped: {$ref: '#/components/schemas/MessageSkipped'}
        payloadAvailable: {type: boolean}
        error: {enum: [segment_corrupt, encryption_key_missing], description: The segment of the message is damaged or this broker lacks its key.}
        isEncrypted: {type: boolean}
        segment:
          type: object
          required: [seq, frameIdx]
          properties:
            seq: {type: integer, format: int64, minimum: 0}
            frameIdx: {type: integer, minimum: 0}
        createdAt: {type: string, format: date-time}
        leaseExpiresAt: {type: [string, "null"], format: date-time}
        data: {$ref: '#/components/schemas/AnyJSON'}
        payload: {$ref: '#/components/schemas/AnyJSON'}
        onlyGroup: {type: string, description: 'In a replay for one group, its name.'}
        replayOf: {$ref: '#/components/schemas/ReplayOf'}
        headers: {$ref: '#/components/schemas/Headers'}
        payloadBytes: {type: integer, description: Length of a payload that is too long to be shown.}
        payloadPreview: {type: string, description: The start of that payload.}
    MessageDetail:
      type: object
      required: [id, transactionId, partitionId, offset, queue, partition, queuePath, namespace, task, data, payload, traceId, producerSub, createdAt, isEncrypted, status, errorMessage, retryCount, leaseExpiresAt, consumerGroups, mode, queueConfig]
      properties:
        id: {type: string, format: uuid}
        transactionId: {type: string}
        partitionId: {type: string, format: uuid}
        offset: {type: integer, format: int64, minimum: 0}
        queue: {type: string}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        queuePath: {type: string}
        namespace: {type: string}
        task: {type: string}
        data: {$ref: '#/components/schemas/AnyJSON'}
        payload: {$ref: '#/components/schemas/AnyJSON'}
        onlyGroup: {type: string, description: 'In a replay for one group, its name.'}
        replayOf: {$ref: '#/components/schemas/ReplayOf'}
        headers: {$ref: '#/components/schemas/Headers'}
        traceId: {type: [string, "null"], format: uuid}
        producerSub: {type: [string, "null"]}
        createdAt: {type: string, format: date-time}
        isEncrypted: {type: boolean}
        status: {$ref: '#/components/schemas/MessageStatus'}
        skipped: {$ref: '#/components/schemas/MessageSkipped'}
        sqsStatus: {$ref: '#/components/schemas/SQSStatus'}
        errorMessage: {type: [string, "null"], description: Error of the newest dead letter.}
        retryCount: {type: integer, minimum: 0}
        leaseExpiresAt: {type: [string, "null"], format: date-time}
        consumerGroups:
          type: array
          items:
            type: object
            required: [name, group, consumed, leaseExpiresAt]
            properties:
              name: {type: string}
              group: {type: string}
              consumed: {type: boolean}
              leaseExpiresAt: {type: [string, "null"], format: date-time}
        mode: {$ref: '#/components/schemas/MessageMode'}
        queueConfig:
          type: object
          required: [leaseTime, retryLimit, priority, ttl, retryDelay]
          properties:
            leaseTime: {type: [integer, "null"]}
            retryLimit: {type: [integer, "null"]}
            priority: {type: [integer, "null"]}
            ttl: {type: [integer, "null"], deprecated: true, description: Has no meaning.}
            retryDelay: {type: [integer, "null"]}
            retryBackoff: {type: number}
            retryMaxDelay: {type: integer}
            maxDeliveries: {type: integer}
            onExhausted: {type: string, enum: [dlq, halt]}
    TracePage:
      type: object
      required: [traces]
      properties:
        traces: {type: array, items: {$ref: '#/components/schemas/Trace'}}
        next: {$ref: '#/components/schemas/Next'}
    NamedTracePage:
      type: object
      required: [traces, total, pagination]
      properties:
        traces:
          type: array
          items:
            allOf:
              - {$ref: '#/components/schemas/Trace'}
              - type: object
                required: [transaction_id, partition_id, queue_name, partition_name, message_payload]
                properties:
                  transaction_id: {type: string}
                  partition_id: {type: string, format: uuid}
                  queue_name: {type: string}
                  partition_name: {type: string}
                  ordered: {$ref: '#/components/schemas/Unordered'}
                  message_payload: {type: "null"}
        total: {type: integer, minimum: 0, description: Number of traces with that name.}
        pagination: {$ref: '#/components/schemas/Pagination'}
        next: {$ref: '#/components/schemas/Next'}
    Trace:
      type: object
      required: [id, event_type, data, consumer_group, worker_id, created_at, trace_names]
      properties:
        id: {type: string, format: uuid}
        event_type: {type: string}
        error: {type: string, description: Present if `data` is null because it is too large with its numbers written out.}
        data: {$ref: '#/components/schemas/AnyJSON'}
        consumer_group: {type: string}
        worker_id: {type: string}
        created_at: {type: string, format: date-time}
        trace_names: {type: array, items: {type: string}}
    TraceNamePage:
      type: object
      required: [trace_names, total, pagination]
      properties:
        trace_names:
          type: array
          items:
            type: object
            required: [trace_name, trace_count, message_count, last_seen]
            properties:
              trace_name: {type: string}
              trace_count: {type: integer, minimum: 1}
              message_count: {type: integer, minimum: 1, description: Distinct transaction ids.}
              last_seen: {type: string, format: date-time}
        total: {type: integer, minimum: 0, description: Number of names.}
        pagination: {$ref: '#/components/schemas/Pagination'}
        next: {$ref: '#/components/schemas/Next'}
    DeadLetter:
      type: object
      required: [id, transactionId, partitionId, offset, queue, partition, consumerGroup, errorMessage, retryCount, data, producerSub, createdAt, failedAt]
      properties:
        id: {type: string, format: uuid, description: Id of the dead letter.}
        transactionId: {type: string}
        partitionId: {type: string, format: uuid}
        offset: {type: [integer, "null"], format: int64, minimum: 0, description: The offset that the message had. Null for a timer and for a row of `queen.send`.}
        queue: {type: string}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        consumerGroup: {type: string}
        errorMessage: {type: [string, "null"]}
        isEncrypted: {const: true, description: Present if the payload is stored encrypted.}
        error: {type: string, description: 'Why `data` is null: the payload could not be decrypted, or is too large with its numbers written out.'}
        retryCount: {type: integer}
        data: {$ref: '#/components/schemas/AnyJSON'}
        replayOf: {$ref: '#/components/schemas/ReplayOf'}
        headers: {$ref: '#/components/schemas/Headers'}
        producerSub: {type: "null"}
        createdAt: {type: string, format: date-time, description: The same as `failedAt`.}
        failedAt: {type: string, format: date-time}
    Pagination:
      type: object
      required: [limit, offset]
      properties:
        limit: {type: integer, minimum: 0, description: The limit that was applied.}
        offset: {type: integer, minimum: 0}

    KeyOp:
      type: string
      enum: [get, getMany, getPrefix, put, putIfAbsent, delete, incr]
    KeyReason:
      type: string
      description: Why a write was not applied.
      enum: [exists, absent, version, limit, type]
    KeyOperation:
      description: |
        Besides `op` and `ns`, an operation needs `key` (get, put, putIfAbsent, delete, incr),
        `keys` (getMany), `prefix` (getPrefix), `value` (put, putIfAbsent), `delta` (incr), and one of
        `ttlSeconds` and `forever` (put, putIfAbsent, incr).
      type: object
      required: [op, ns]
      properties:
        op: {$ref: '#/components/schemas/KeyOp'}
        ns: {type: string, pattern: '^[a-z0-9][a-z0-9._-]{0,63}$'}
        key: {type: string, minLength: 1, description: At most 512 bytes.}
        keys: {type: array, items: {type: string, minLength: 1}}
        prefix: {type: string, minLength: 1}
        after: {type: [string, "null"], description: '`nextAfter` of the last page.'}
        limit: {type: integer, description: Clamped to 1 to 1000. The default is 100.}
        keysOnly: {type: boolean, description: The default is false.}
        value: {$ref: '#/components/schemas/AnyJSON'}
        ttlSeconds: {type: integer, minimum: 1}
        forever: {const: true}
        expect: {type: integer, minimum: 0, description: Version that the key must have; 0 for no key.}
        required: {type: boolean, description: 'Rolls back the whole request unless this operation is applied. The default is true for a write that can be refused in a transaction with acks, pushes or timers, and otherwise false.'}
        delta: {type: number}
        min: {type: number}
        max: {type: number}
    KeyPut:
      type: object
      required: [value]
      properties:
        value: {$ref: '#/components/schemas/AnyJSON'}
        ttlSeconds: {type: integer, minimum: 1}
        forever: {const: true}
        expect: {type: integer, minimum: 0, description: Version that the key must have; 0 for no key.}
        required: {type: boolean, description: The default is false.}
    KeyDelete:
      type: [object, "null"]
      properties:
        expect: {type: integer, minimum: 0, description: Version that the key must have; 0 for no key.}
        required: {type: boolean, description: The default is false.}
    KeyResult:
      description: |
        A get has `found`, a write has `applied`, and other operations have `rows`. A write returns the
        current value and version of the key, even if it was not applied. `version` 0 means no key.
      type: object
      required: [index, op]
      properties:
        index: {type: integer, minimum: 0, description: Position of the operation.}
        op: {$ref: '#/components/schemas/KeyOp'}
        found: {type: boolean}
        applied: {type: boolean}
        reason: {$ref: '#/components/schemas/KeyReason'}
        key: {type: string}
        value: {$ref: '#/components/schemas/AnyJSON'}
        version: {type: integer, minimum: 0}
        expiresAt: {type: [string, "null"], format: date-time, description: null for never.}
        updatedAt: {type: string, format: date-time}
        rows: {type: array, items: {$ref: '#/components/schemas/KeyRow'}}
        missing: {type: array, items: {type: string}, description: Keys of a getMany that do not exist.}
        truncated: {type: boolean, description: More keys follow.}
        nextAfter: {type: [string, "null"], description: Where the next page begins.}
    KeyRow:
      type: object
      required: [key, version, expiresAt, updatedAt]
      properties:
        key: {type: string}
        value: {$ref: '#/components/schemas/AnyJSON'}
        version: {type: integer, minimum: 1}
        expiresAt: {type: [string, "null"], format: date-time}
        updatedAt: {type: string, format: date-time}
    KeyPreconditionLost:
      description: Nothing was applied. The current state of the key is included if it is known.
      type: object
      required: [ok, reason]
      properties:
        ok: {const: false}
        reason: {const: kv_precondition}
        failedIndex: {type: integer, minimum: 0}
        kvReason: {$ref: '#/components/schemas/KeyReason'}
        version: {type: integer, minimum: 0}
        value: {$ref: '#/components/schemas/AnyJSON'}
    KeyPage:
      type: object
      required: [rows, truncated, nextAfter, bytes]
      properties:
        rows:
          type: array
          items:
            type: object
            required: [key, version, expiresAt, updatedAt, expired]
            properties:
              key: {type: string}
              value: {$ref: '#/components/schemas/AnyJSON'}
              version: {type: integer, minimum: 1}
              expiresAt: {type: [string, "null"], format: date-time}
              updatedAt: {type: string, format: date-time}
              expired: {type: boolean}
        truncated: {type: boolean, description: More keys follow.}
        nextAfter: {type: [string, "null"], description: Where the next page begins.}
        bytes: {type: integer, minimum: 0, description: Total size of the values.}

    TimerOperation:
      description: |
        `schedule` and `reschedule` are equivalent and need `delayMs`, and `payloadJson` or `payload`. `cancel` needs
        none of them.
      type: object
      required: [op, queue, timerKey]
      properties:
        op: {type: string, enum: [schedule, reschedule, cancel]}
        queue: {type: string, minLength: 1, maxLength: 255}
        timerKey: {type: string, minLength: 1}
        partition: {type: string, minLength: 1, description: The default is `Default`.}
        ordered: {$ref: '#/components/schemas/Ordered'}
        delayMs: {type: number, description: Counted from now; 0 or less is delivered at once.}
        txn: {type: [string, "null"], description: Transaction id of the message. The default is the message id.}
        payloadJson: {$ref: '#/components/schemas/AnyJSON'}
        payload:
          type: [string, object, array, number, boolean]
          items: {$ref: '#/components/schemas/AnyJSON'}
          additionalProperties: true
          contentEncoding: base64
          description: A string is the message's bytes in base64. Any other value is read as `payloadJson`, which is the message itself.
        payloadZstd: {type: boolean, description: The payload is compressed with zstd. The default is false.}
        encrypted: {type: boolean, description: The client has encrypted the payload itself. A queue that encrypts rejects this with `timers_encrypted_conflict`. The default is false.}
        headers: {$ref: '#/components/schemas/SentHeaders'}
    TimerStatus:
      type: string
      enum: [scheduled, rescheduled, cancelled, absent, too_late]
      description: '`too_late` is a cancel, outside a transaction, of a timer that is being delivered.'
    TimerResult:
      type: object
      required: [ok, status, queue, timerKey]
      properties:
        ok: {type: boolean}
        status: {$ref: '#/components/schemas/TimerStatus'}
        queue: {type: string}
        timerKey: {type: string}
        txn: {type: [string, "null"], description: 'Transaction id of the timer; when there is none, that of the request.'}
        messageId: {type: string, format: uuid, description: Id that the message will have.}
        deliverAt: {type: string, format: date-time}
    TimerRow:
      type: object
      required: [queue, timerKey, partition, deliverAt, txn, messageId, payloadZstd, encrypted, producerSub, attempts, lastError, claimed, createdAt, updatedAt]
      properties:
        queue: {type: string}
        timerKey: {type: string}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        deliverAt: {type: string, format: date-time}
        txn: {type: string}
        messageId: {type: string, format: uuid}
        payloadZstd: {type: boolean}
        encrypted: {type: boolean}
        producerSub: {type: [string, "null"]}
        headers: {$ref: '#/components/schemas/Headers'}
        attempts: {type: integer, minimum: 0, description: Failed deliveries.}
        lastError: {type: [string, "null"]}
        claimed: {type: boolean, description: It is being delivered.}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
    TimerFound:
      allOf:
        - {$ref: '#/components/schemas/TimerRow'}
        - type: object
          required: [found, payload]
          properties:
            found: {const: true}
            payload: {type: string, contentEncoding: base64, description: As it was sent.}
    TimerMissing:
      type: object
      required: [found, queue, timerKey]
      properties:
        found: {const: false}
        queue: {type: string}
        timerKey: {type: string}
    TimerQueuePage:
      type: object
      required: [queues]
      properties:
        queues:
          type: array
          items:
            type: object
            required: [queue, count, stuck, nextDeliverAt]
            properties:
              queue: {type: string}
              count: {type: integer, minimum: 1}
              stuck: {type: integer, minimum: 0, description: Timers with a failed delivery or due for over a minute.}
              nextDeliverAt: {type: string, format: date-time, description: The earliest due time. It can be in the past.}
        next: {$ref: '#/components/schemas/Next'}
    StuckTimers:
      type: object
      required: [rows, total]
      properties:
        rows: {type: array, items: {$ref: '#/components/schemas/TimerRow'}}
        total: {type: integer, minimum: 0, description: All stuck timers.}
    TimerPage:
      type: object
      required: [rows, truncated, nextAfter]
      properties:
        rows: {type: array, items: {$ref: '#/components/schemas/TimerRow'}}
        truncated: {type: boolean, description: More keys follow.}
        nextAfter: {type: [string, "null"], description: Where the next page begins.}

    ScheduleRequest:
      type: object
      description: Exactly one of `cron` and `everyMs` is required.
      required: [payload]
      properties:
        cron: {type: [string, "null"], description: 'Minute, hour, day of month, month and day of week, or a name such as `@daily`.'}
        timezone: {type: [string, "null"], description: An IANA time zone of at most 255 bytes for `cron`. The default is UTC.}
        everyMs: {type: [integer, "null"], format: int64, minimum: 1000, maximum: 315360000000}
        partition: {type: string, description: The default is `Default`.}
        ordered: {$ref: '#/components/schemas/Ordered'}
        payload: {description: 'Any JSON value, of at most `QUEEN_TIMERS_MAX_PAYLOAD_BYTES`.'}
        headers: {$ref: '#/components/schemas/SentHeaders'}
        paused: {type: boolean, description: The default is false.}
    ScheduleRow:
      type: object
      required: [queue, key, cron, timezone, everyMs, partition, paused, nextAt, lastAt, lastError, producerSub, createdAt, updatedAt]
      properties:
        queue: {type: string}
        key: {type: string}
        cron: {type: [string, "null"]}
        timezone: {type: [string, "null"], description: Null for an interval.}
        everyMs: {type: [integer, "null"], format: int64}
        partition: {type: string}
        ordered: {$ref: '#/components/schemas/Unordered'}
        paused: {type: boolean}
        nextAt: {type: [string, "null"], format: date-time, description: 'The next instant, which is in the past while it is due. Null while paused.'}
        lastAt: {type: [string, "null"], format: date-time, description: The instant of the last message.}
        lastError: {type: [string, "null"], description: Why a sweeper could not fire the instant that is due.}
        producerSub: {type: [string, "null"]}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
    Schedule:
      allOf:
        - {$ref: '#/components/schemas/ScheduleRow'}
        - type: object
          required: [payload]
          properties:
            payload: {description: As it was sent.}
            headers: {$ref: '#/components/schemas/Headers'}
    SchedulePage:
      type: object
      required: [rows, truncated, nextAfter]
      properties:
        rows: {type: array, items: {$ref: '#/components/schemas/ScheduleRow'}}
        truncated: {type: boolean, description: More keys follow.}
        nextAfter: {type: [string, "null"], description: Where the next page begins.}
    ScheduleQueuePage:
      type: object
      required: [queues]
      properties:
        queues:
          type: array
          items:
            type: object
            required: [queue, count, paused, stuck, nextAt]
            properties:
              queue: {type: string}
              count: {type: integer, minimum: 1}
              paused: {type: integer, minimum: 0}
              stuck: {type: integer, minimum: 0, description: Schedules that have a `lastError` or have been due for over a minute.}
              nextAt: {type: [string, "null"], format: date-time, description: The earliest next instant. Null if all are paused.}
        next: {$ref: '#/components/schemas/Next'}

    SQSDefinition:
      type: object
      properties:
        attributes: {type: object, additionalProperties: {type: [string, "null"]}, description: The names and values of Amazon's SetQueueAttributes. Only a request has null.}
        tags: {type: object, maxProperties: 50, additionalProperties: {type: string}}
    WebhookRequest:
      type: object
      description: |
        A field that is omitted or null gets its default, except `secret`. The fields that only a response has are
        accepted and ignored, and any other unknown one is a 400. The retry settings replace the queue's options for this group.
      required: [url]
      properties:
        url: {type: string, description: An `http` or `https` URL of at most 4096 bytes without user information or a fragment. `QUEEN_WEBHOOK_ALLOW` must allow its address.}
        secret:
          type: [string, "null"]
          description: |
            `whsec_` and the base64 of 24 to 64 bytes. Without it, a new webhook gets a generated secret and an existing
            one keeps its own. After a change, the old secret also signs for 24 hours.
        headers:
          description: |
            Headers for every request, other than those that Queen or HTTP sets. A null value keeps the stored value
            of that header, and an array of names keeps the values of all that it lists. Names and values may have 16 KiB in all.
          oneOf:
            - {type: [object, "null"], maxProperties: 32, additionalProperties: {type: [string, "null"]}}
            - {type: array, maxItems: 32, items: {type: string}}
        subscriptionMode: {type: [string, "null"], enum: [new, all, null], description: 'Where a new group starts. It is required if the queue has stored messages, also delayed ones (400, code `webhook_start_required`). Otherwise the default is `all`. An existing group keeps its position.'}
        timeoutMs: {type: [integer, "null"], minimum: 1, maximum: 900000, description: The time limit of a whole request. The default is 30000.}
        concurrency: {type: [integer, "null"], minimum: 1, maximum: 1000, description: 'The most requests under way, each for another partition. The default is 16.'}
        ratePerSecond: {type: [number, "null"], minimum: 0.0001, maximum: 1000000, description: 'The most requests begun in a second, retries included. The default is no limit.'}
        filter: {$ref: '#/components/schemas/WebhookFilter'}
        retryLimit: {type: [integer, "null"], minimum: 0, maximum: 2147483647, description: Retries after the first attempt. The default is 30.}
        retryDelay: {type: [integer, "null"], minimum: 0, maximum: 604800000, description: Milliseconds before the first retry. The default is 5000.}
        retryBackoff: {type: [number, "null"], minimum: 1, maximum: 1000, description: The factor by which the delay grows with each retry. The default is 2.}
        retryMaxDelay: {type: [integer, "null"], minimum: 0, maximum: 604800000, description: The longest delay in milliseconds. The default is 3600000.}
        onExhausted: {type: [string, "null"], enum: [halt, dlq, null], description: Whether the last failure halts the partition or makes a dead letter. The default is `halt`.}
    WebhookFilter:
      type: [object, "null"]
      description: |
        Names of message headers, each with its accepted values. A message must match every name. Any other is
        completed without a request. Names and values may have 16 KiB in all. In a request, a string counts as a list of one.
      maxProperties: 64
      additionalProperties: {type: array, minItems: 1, maxItems: 1000, items: {type: string}}
    Webhook:
      type: object
      description: The settings, as in `WebhookRequest`, and the status. What the running broker reports is about a second old.
      required: [queue, group, url, headers, subscriptionMode, timeoutMs, concurrency, ratePerSecond, filter, retryLimit, retryDelay, retryBackoff, retryMaxDelay, onExhausted, createdAt, updatedAt, oldSecretExpiresAt, state, broker, inFlight, throttled, haltedPartitions, lastSuccessAt, lastError, recentErrors]
      properties:
        queue: {type: string}
        group: {type: string}
        url: {type: string, description: 'Other roles than admin see only its scheme, host and port.'}
        urlShortened: {type: boolean, const: true, description: 'Present if `url` lacks its path or query. A PUT with this field is rejected, so that it cannot replace the whole URL.'}
        headers: {type: array, items: {type: string}, description: The names of the headers for every request.}
        subscriptionMode: {type: string, enum: [new, all]}
        timeoutMs: {type: integer}
        concurrency: {type: integer}
        ratePerSecond: {type: [number, "null"]}
        filter: {$ref: '#/components/schemas/WebhookFilter'}
        retryLimit: {type: integer}
        retryDelay: {type: integer}
        retryBackoff: {type: number}
        retryMaxDelay: {type: integer}
        onExhausted: {type: string, enum: [halt, dlq]}
        createdAt: {type: string, format: date-time}
        updatedAt: {type: string, format: date-time}
        oldSecretExpiresAt: {type: [string, "null"], format: date-time, description: Until when the previous secret also signs.}
        state:
          type: string
          enum: [paused, unassigned, failing, active]
          description: |
            The first that applies. `paused` if the group is, by a user or by a 410; `unassigned` if no broker runs
            the webhook; `failing` if its last attempt failed, or while its acks fail.
        broker: {type: [string, "null"], description: The broker that runs it.}
        inFlight: {type: integer, minimum: 0, description: Requests under way.}
        throttled: {type: boolean, description: 'Whether it sends only one request a second, because the endpoint seemed down or overloaded for 10 partitions in a row.'}
        haltedPartitions: {type: integer, minimum: 0}
        lastSuccessAt: {type: [string, "null"], format: date-time}
        lastError:
          oneOf:
            - {$ref: '#/components/schemas/WebhookError'}
            - {type: "null"}
        recentErrors: {type: array, maxItems: 10, items: {$ref: '#/components/schemas/WebhookError'}, description: Newest first.}
    WebhookError:
      type: object
      description: '`partition`, `offset` and `attempt` are null for an error outside a request, such as a failed pop or ack.'
      required: [at, error, status, partition, offset, attempt]
      properties:
        at: {type: string, format: date-time}
        error: {type: string, description: The status or the cause. It never holds the response's body or the URL's path and query.}
        response: {$ref: '#/components/schemas/WebhookResponse'}
        status: {type: [integer, "null"], description: Null if no response arrived.}
        partition: {type: [string, "null"]}
        ordered: {$ref: '#/components/schemas/Unordered'}
        offset: {type: [integer, "null"], format: int64}
        attempt: {type: [integer, "null"]}
        ack: {type: boolean, const: true, description: Present if the broker could not store an ack.}
    WebhookResponse:
      type: string
      description: |
        The first 512 bytes of a failed request's response, with U+FFFD for whatever is not text. Present only for
        an admin, and only if the brokers have `QUEEN_WEBHOOK_SHOW_RESPONSES`.
    WebhookStored:
      allOf:
        - {$ref: '#/components/schemas/Webhook'}
        - type: object
          required: [created]
          properties:
            created: {type: boolean, description: False if the webhook existed.}
            secret: {type: string, description: Present only if this call gave or generated it.}
    WebhookPage:
      type: object
      required: [webhooks, next, enabled]
      properties:
        webhooks: {type: array, items: {$ref: '#/components/schemas/Webhook'}}
        next: {type: [string, "null"], description: The value of `after` for the next page.}
        enabled: {type: boolean, description: Whether `QUEEN_WEBHOOK_ALLOW` is set on the broker that responds.}
    WebhookDeleted:
      type: object
      required: [queue, group, deleted]
      properties:
        queue: {type: string}
        group: {type: string}
        deleted: {type: boolean, description: False if there was no such webhook.}
    WebhookTested:
      type: object
      required: [delivered, status, error, durationMs, id]
      properties:
        delivered: {type: boolean, description: Whether the endpoint responded with 2xx.}
        status: {type: [integer, "null"], description: Null if no response arrived.}
        error: {type: [string, "null"]}
        durationMs: {type: integer, minimum: 0}
        id: {type: string, format: uuid, description: The `webhook-id` of the request.}
        response: {$ref: '#/components/schemas/WebhookResponse'}
    Switches:
      type: object
      required: [kvEnabled, timersScheduleEnabled, timersFireEnabled, quotaTenants, quotaAgeMs, quotaHot]
      properties:
        kvEnabled: {type: boolean}
        timersScheduleEnabled: {type: boolean}
        timersFireEnabled: {type: boolean}
        quotaTenants: {type: integer, minimum: 0, description: Tenants in the quota cache.}
        quotaAgeMs: {type: integer, description: Age of the quota cache.}
        quotaHot: {type: integer, minimum: 0, description: Tenants near a limit.}
    SwitchesSet:
      allOf:
        - {$ref: '#/components/schemas/Switches'}
        - type: object
          required: [mirrored]
          properties:
            mirrored: {const: true, description: The change was stored.}
    Enabled:
      type: object
      required: [enabled]
      properties:
        enabled: {type: boolean}
    Maintenance:
      type: object
      required: [maintenanceMode, popMaintenanceMode, bufferedMessages, bufferHealthy, bufferStats]
      properties:
        maintenanceMode: {type: boolean}
        popMaintenanceMode: {type: boolean}
        bufferedMessages: {type: integer, minimum: 0}
        bufferHealthy: {type: boolean, description: Whether the stored modes could be read.}
        bufferStats:
          type: object
          required: [pendingCount, failedCount, dbHealthy, failedFiles]
          properties:
            pendingCount: {type: integer, minimum: 0}
            failedCount: {type: integer, minimum: 0}
            dbHealthy: {type: boolean}
            failedFiles:
              type: object
              required: [count, totalBytes, totalMB, failoverCount]
              properties:
                count: {type: integer, minimum: 0}
                totalBytes: {type: integer, minimum: 0}
                totalMB: {type: number, minimum: 0}
                failoverCount: {type: integer, minimum: 0}
    MaintenanceSet:
      type: object
      required: [maintenanceMode, bufferedMessages, bufferHealthy, message]
      properties:
        maintenanceMode: {type: boolean}
        bufferedMessages: {type: integer, minimum: 0}
        bufferHealthy: {const: true, description: The change was stored.}
        message: {type: string}
    PopMaintenance:
      type: object
      required: [popMaintenanceMode, message]
      properties:
        popMaintenanceMode: {type: boolean}
        message: {type: string}
    Buffers:
      type: object
      required: [pending, failed, dbHealthy]
      properties:
        pending: {type: integer, minimum: 0}
        suspended: {type: integer, minimum: 1, description: How many of the pending messages wait for suspended tenants. It is absent if none do.}
        failed: {type: integer, minimum: 0}
        dbHealthy: {type: boolean}
    Identity:
      type: object
      required: [authenticated, subject, roles, tenant, expiresAt, readsInstallation, is_operator]
      properties:
        authenticated: {type: boolean, description: False if authentication is off.}
        subject: {type: [string, "null"], description: The token's `sub`.}
        roles: {type: array, items: {type: string, enum: [admin, read-write, read-only, write-only]}}
        tenant: {type: string, format: uuid}
        expiresAt: {type: [string, "null"], description: When the token expires.}
        queues: {type: array, items: {type: string}, description: 'The names and prefixes of the queues to which the token is limited. It is absent if the token has all.'}
        readsInstallation: {type: boolean, description: 'Whether the caller may read the routes that cover all tenants, such as `/api/v1/status`.'}
        is_operator: {type: boolean, description: 'Whether the caller may also use the other routes that cover all tenants, such as the maintenance modes.'}
    SharedState:
      type: object
      required: [enabled, reason, maintenance_mode, pop_maintenance_mode]
      properties:
        enabled: {const: false}
        reason: {type: string, enum: [no_peers]}
        maintenance_mode: {type: boolean}
        pop_maintenance_mode: {type: boolean}
    MeshStats:
      type: object
      required: [server_id, transport, port, peer_count, peers, servers_alive, servers_dead, eph_members, messages_sent, messages_received, messages_dropped, signature_failures, handshake_failures, sequence_rejections, enabled, running, maintenance_mode, pop_maintenance_mode]
      properties:
        server_id: {type: string}
        transport: {const: tcp-mesh}
        port: {type: integer}
        peer_count: {type: integer, minimum: 0}
        peers:
          type: array
          items:
            type: object
            required: [host, port, connected, resolved, resolved_ip]
            properties:
              host: {type: string}
              port: {type: integer}
              connected: {type: boolean}
              resolved: {type: boolean}
              resolved_ip: {type: string}
        servers_alive: {type: integer, minimum: 0}
        servers_dead: {type: integer, minimum: 0}
        eph_members: {type: integer, minimum: 0}
        messages_sent: {type: integer, minimum: 0}
        messages_received: {type: integer, minimum: 0}
        messages_dropped: {type: integer, minimum: 0}
        signature_failures: {type: integer, minimum: 0}
        handshake_failures: {type: integer, minimum: 0}
        sequence_rejections: {type: integer, minimum: 0}
        enabled: {const: true}
        running: {const: true}
        maintenance_mode: {type: boolean}
        pop_maintenance_mode: {type: boolean}

    Healthy:
      type: object
      required: [status, database, version]
      properties:
        status: {const: healthy}
        database: {const: connected}
        version: {type: string}
    Unhealthy:
      type: object
      required: [status, database, version]
      properties:
        status: {const: unhealthy}
        database: {enum: [disconnected, waiting for a synchronous standby]}
        version: {type: string}
    Findings:
      type: object
      required: [status, checkedAt, findings, notes, passed, skipped, failed]
      properties:
        status:
          enum: [ok, warning, unknown, error]
          description: The worst severity above `info`, or `unknown` if a check failed and the others found no error.
        checkedAt: {type: string, format: date-time, description: When the oldest part of the report was read.}
        findings:
          type: array
          description: The worst come first. A check lists ten findings at most, and one of the kind `more` counts the others.
          items: {$ref: '#/components/schemas/Finding'}
        notes: {type: array, items: {type: string}, description: Remarks that do not affect the status.}
        passed: {type: array, items: {$ref: '#/components/schemas/Check'}, description: The checks that found nothing.}
        skipped: {type: array, items: {$ref: '#/components/schemas/Check'}, description: The checks that the caller may not run.}
        failed:
          type: array
          description: The checks that did not finish. A finding of the kind `check-failed`, or one of the check `database`, says why.
          items: {$ref: '#/components/schemas/Check'}
    Check:
      enum: [spool, database, maintenance, switches, maintainer, staging, timers, schedules, groups, webhooks, max-size,
        dead-letters, retries, retention, postgres, metrics, tenants, authentication, defaults, brokers, sweeper, postgres-settings]
    Finding:
      type: object
      required: [check, kind, severity, problem, advice]
      properties:
        check: {$ref: '#/components/schemas/Check'}
        kind:
          description: Programs should match this and `check`, because the texts may change. Later versions may add values to both.
          enum: [spool, database, maintenance, switch, no-statistics, old-statistics, overdue, stuck, halted, paused, lagging,
            unread, failing, unassigned, full, dead-letters, no-retention, past-retention, dead-rows, session, encryption,
            suspended, suspending, unfinished-split, disk-full, row-security, durability, expiring, long-running, one-partition, no-retry-delay, production, check-failed, more]
        severity: {enum: [info, warning, error], description: 'An error means that messages do not flow, or that the check failed. `info` is a suggestion about a setting that can hurt later.'}
        problem: {type: string}
        detail: {type: string, description: 'More about the problem, such as the error that halted a partition.'}
        advice: {type: string, description: What to do. Commands are in backquotes.}
        queue: {type: string}
        consumerGroup: {type: string}
        partition: {type: string, description: Set if the finding concerns exactly one partition.}
    Counters:
      type: object
      required: [uptime, requests, messages, database, memory]
      properties:
        uptime: {type: integer, minimum: 0, description: Seconds.}
        requests: {$ref: '#/components/schemas/CounterTotal'}
        messages: {$ref: '#/components/schemas/CounterTotal'}
        database:
          type: object
          required: [poolSize, idleConnections]
          properties:
            poolSize: {type: integer, minimum: 0}
            idleConnections: {type: integer, minimum: 0}
        memory:
          type: object
          required: [rss]
          properties:
            rss: {type: integer, minimum: 0, description: Bytes.}
    CounterTotal:
      type: object
      required: [total]
      properties:
        total: {type: integer, minimum: 0}
