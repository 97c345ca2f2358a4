openapi: 3.0.3
info:
  title: Waltz
  version: "1"
  description: |
    Append to a Waltz log, read it and follow it. GET and HEAD only read.

    An unknown field or parameter is an error. A field that is null counts as missing, except `data`. Later versions may add fields to answers,
    events to feeds, and codes to problems.
    Every error is a problem document (RFC 9457), whose `code` is for programs.
    If another log has replaced the gateway's, as after a restore, every call on the log gets 409 `diverged`.
    All JSON numbers outside `data` fit into 53 bits.
  license: { name: Apache 2.0, url: "https://www.apache.org/licenses/LICENSE-2.0" }
externalDocs:
  url: https://github.com/waltz-log/waltz/blob/main/docs/http.md
servers:
  - url: /
security:
  - {}
  - token: []
paths:
  /v1/log:
    get:
      operationId: getLog
      summary: The log's identity, its number of partitions, and the limits
      responses:
        "200":
          description: The log.
          content: { application/json: { schema: { $ref: "#/components/schemas/Log" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        default: { $ref: "#/components/responses/Other" }
  /v1/kinds:
    get:
      operationId: listKinds
      summary: The kinds whose names were declared, or given to the gateway
      responses:
        "200":
          description: The kinds, sorted by name.
          content: { application/json: { schema: { $ref: "#/components/schemas/Kinds" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "503": { $ref: "#/components/responses/Unavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/partition-of:
    get:
      operationId: getPartitionOfKey
      summary: The partition that a key belongs to
      parameters:
        - { name: key, in: query, required: true, schema: { type: string }, example: "account:42" }
      responses:
        "200":
          description: The partition. It never changes.
          content: { application/json: { schema: { $ref: "#/components/schemas/Placement" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        default: { $ref: "#/components/responses/Other" }
  /v1/partitions:
    get:
      operationId: listHighWaterMarks
      summary: The high-water marks of all partitions
      description: The marks are as the servers report them, and may be too low during a failover.
      responses:
        "200":
          description: The marks.
          content: { application/json: { schema: { $ref: "#/components/schemas/HighWaterMarks" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        default: { $ref: "#/components/responses/Other" }
  /v1/partitions/{partition}:
    parameters:
      - $ref: "#/components/parameters/partition"
    get:
      operationId: getHighWaterMark
      summary: The high-water mark of a partition
      description: It includes every transaction that was acknowledged before the call.
      responses:
        "200":
          description: The mark.
          content: { application/json: { schema: { $ref: "#/components/schemas/HighWaterMark" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "503": { $ref: "#/components/responses/Unavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/partitions/{partition}/transactions:
    parameters:
      - $ref: "#/components/parameters/partition"
    post:
      operationId: append
      summary: Append one transaction, or an array of them
      description: |
        An array is not atomic: each transaction commits or is refused by itself. They commit in
        their order, but after a failover, a restart or an overload it may differ. If
        one is malformed, none is appended. If not all are committed, the answer is the problem
        `incomplete`, which has a result for each. For one transaction, `appendOne` has simpler types.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
                - $ref: "#/components/schemas/NewTransaction"
                - { type: array, minItems: 1, maxItems: 10000, items: { $ref: "#/components/schemas/NewTransaction" } }
            example: { kind: booked, data: { seat: A1 }, write: ["seat:1"], high_water_mark: -1 }
      responses:
        "200":
          description: All is committed and durable. An array gets Positions.
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Position"
                  - $ref: "#/components/schemas/Positions"
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "422": { $ref: "#/components/responses/RequestIDReused" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unknown" }
        default: { $ref: "#/components/responses/Other" }
    get:
      operationId: read
      summary: Read a page of transactions
      description: |
        One call looks at a bounded stretch of the log. So a page may be short or empty although more
        follows. Send the same request with the `cursor` of the page, until a page has none. Or call `next` until it is null.
        A transaction must pass all filters.
      parameters:
        - { name: from, in: query, description: "The lowest ID, also with order=desc. Default: the first one that the log has.", schema: { type: integer, format: int64, minimum: 0 } }
        - { name: to, in: query, description: "The highest ID, also with order=desc. Default: the high-water mark.", schema: { type: integer, format: int64, minimum: 0 } }
        - { name: since, in: query, description: "Only what was committed at this time or later: RFC 3339, a date in UTC, or a duration such as 90m or 7d for that long ago.", schema: { type: string } }
        - { name: until, in: query, description: "Only what was committed before this time, which is written like since.", schema: { type: string } }
        - { name: order, in: query, description: "desc is newest first.", schema: { type: string, enum: [asc, desc], default: asc } }
        - { name: limit, in: query, description: "The most transactions in the page.", schema: { type: integer, minimum: 1, maximum: 10000, default: 100 } }
        - { name: cursor, in: query, description: "The cursor of the page before. It replaces from, to, since and until.", schema: { type: string } }
        - $ref: "#/components/parameters/kind"
        - $ref: "#/components/parameters/internal"
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/lock"
        - $ref: "#/components/parameters/data"
      responses:
        "200":
          description: The page.
          content: { application/json: { schema: { $ref: "#/components/schemas/Page" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "410": { $ref: "#/components/responses/Trimmed" }
        "503": { $ref: "#/components/responses/Unavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/partitions/{partition}/append:
    parameters:
      - $ref: "#/components/parameters/partition"
    post:
      operationId: appendOne
      summary: Append one transaction
      description: It is the same as `append`, but takes no array.
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: "#/components/schemas/NewTransaction" } } }
      responses:
        "200":
          description: The transaction is committed and durable.
          content: { application/json: { schema: { $ref: "#/components/schemas/Position" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "422": { $ref: "#/components/responses/RequestIDReused" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unknown" }
        default: { $ref: "#/components/responses/Other" }
  /v1/partitions/{partition}/transactions/{id}:
    parameters:
      - $ref: "#/components/parameters/partition"
      - { name: id, in: path, required: true, schema: { type: integer, format: int64, minimum: 0 } }
    get:
      operationId: getTransaction
      summary: Read one transaction
      parameters:
        - $ref: "#/components/parameters/data"
      responses:
        "200":
          description: The transaction.
          content: { application/json: { schema: { $ref: "#/components/schemas/Transaction" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "410": { $ref: "#/components/responses/Trimmed" }
        "503": { $ref: "#/components/responses/Unavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/partitions/{partition}/feed:
    parameters:
      - $ref: "#/components/parameters/partition"
    get:
      operationId: follow
      security: [{}, { token: [] }, { ticket: [] }]
      summary: Follow a partition by server-sent events
      description: |
        An event without a name has a Transaction. The event `mark` has a HighWaterMark: everything up to it was
        sent or filtered out. It is the first event, and comes again after filtered transactions and as a heartbeat
        every 15 seconds. Both have the `id` ID-STAMP. The event `offline` has a Problem: the feed is cut off from the log, and
        keeps trying. It is the heartbeat until `online` comes. The event `problem` has a Problem, and ends the stream.

        The event `void` has a Voiding: an earlier transaction, which may have come without its field `void`, must not count.
        Of the filters, only `kind` applies to it, and it may come again after a resume.

        An EventSource gives up after any status but 200. So if `Accept` is exactly `text/event-stream`, a 429 or 503 comes
        as a stream with one `problem`.
      parameters:
        - { name: from, in: query, description: "The first ID. Default: the next one that is committed.", schema: { type: integer, format: int64, minimum: 0 } }
        - { name: stamp, in: query, description: "The stamp of the transaction before from. With it, a diverged log is noticed.", schema: { type: string, pattern: "^[0-9]+$" } }
        - $ref: "#/components/parameters/LastEventID"
        - $ref: "#/components/parameters/kind"
        - $ref: "#/components/parameters/internal"
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/lock"
        - $ref: "#/components/parameters/data"
        - $ref: "#/components/parameters/last_event_id"
        - $ref: "#/components/parameters/problems"
      responses:
        "200":
          description: The events.
          content: { text/event-stream: { schema: { type: string } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Diverged" }
        "410": { $ref: "#/components/responses/Trimmed" }
        "503": { $ref: "#/components/responses/Unavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/feed:
    get:
      operationId: followAll
      security: [{}, { token: [] }, { ticket: [] }]
      summary: Follow several partitions by one stream of server-sent events
      description: |
        The events are those of `follow`, with these differences: a Transaction has its `partition`, the event `mark` has
        HighWaterMarks, and each `id` is an opaque cursor for all partitions of the feed. Each partition keeps its order.
        There is no order between partitions.
      parameters:
        - name: partition
          in: query
          description: "Up to 1,024 partitions. Repeat the parameter, or use commas. Default: those of the cursor, or else all that the caller may read."
          schema: { type: array, items: { type: integer, format: int32, minimum: 0 } }
        - { name: from, in: query, description: "Where a partition begins for which after has no mark.", schema: { type: string, enum: [end, start], default: end } }
        - name: after
          in: query
          description: Begin after these transactions. Each is PARTITION:ID. Repeat the parameter, or use commas.
          schema: { type: array, items: { type: string, example: "0:4711" } }
        - $ref: "#/components/parameters/LastEventID"
        - $ref: "#/components/parameters/kind"
        - { name: internal, in: query, description: "With show, Waltz's own kinds come, too.", schema: { type: string, enum: [show, hide], default: hide } }
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/lock"
        - $ref: "#/components/parameters/data"
        - $ref: "#/components/parameters/last_event_id"
        - $ref: "#/components/parameters/problems"
      responses:
        "200":
          description: The events.
          content: { text/event-stream: { schema: { type: string } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Diverged" }
        "410": { $ref: "#/components/responses/Trimmed" }
        "503": { $ref: "#/components/responses/Unavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/tickets:
    post:
      operationId: createTicket
      summary: A ticket that opens feeds with the roles of the caller's token
      description: It is for a browser's EventSource, which can't send a header. An open feed outlives its ticket, but not the token.
      responses:
        "200":
          description: The ticket.
          content: { application/json: { schema: { $ref: "#/components/schemas/Ticket" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404":
          description: "`not-found`: this gateway gives no tickets."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        default: { $ref: "#/components/responses/Other" }
  /v1/reports:
    get:
      operationId: listReports
      summary: The reports that the caller may read
      responses:
        "200":
          description: The reports, sorted by name.
          content: { application/json: { schema: { $ref: "#/components/schemas/Reports" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        default: { $ref: "#/components/responses/Other" }
  /v1/reports/{source}/{view}:
    parameters:
      - $ref: "#/components/parameters/source"
      - $ref: "#/components/parameters/view"
    get:
      operationId: readReport
      summary: Read a page of a report
      description: The rows, the marks and the state come from one snapshot of the database. Each page has its own.
      parameters:
        - name: after
          in: query
          description: Wait until these transactions are applied. Each is PARTITION:ID. Repeat the parameter, or use commas.
          schema: { type: array, items: { type: string, example: "0:4711" } }
        - name: for
          in: query
          description: With `decision`, the read is refused unless the caller may append with its marks.
          schema: { type: string, enum: [decision] }
        - { name: limit, in: query, description: "The most rows in the page. A page also ends at 4 MiB.", schema: { type: integer, minimum: 1, maximum: 10000, default: 100 } }
        - name: order
          in: query
          description: Columns with commas between them, and a minus before a descending one. Up to 10,000 rows can be sorted by any column. The list of reports has the orders for more.
          schema: { type: string, example: "-sold,name" }
        - { name: cursor, in: query, description: "The cursor of the page before. The filters and the order must be the same.", schema: { type: string } }
        - name: "null"
          in: query
          description: Only rows in which these columns are null. Repeat the parameter for several.
          schema: { type: array, items: { type: string } }
        - name: where
          in: query
          description: |
            Only rows in which columns have these values. Each is `where[COLUMN]=VALUE`, or `where.COLUMN=VALUE`.
            A value is written as in a row, but without quotes.
          style: deepObject
          explode: true
          schema: { type: object, additionalProperties: { type: string } }
          example: { seat: A1 }
      responses:
        "200":
          description: The page.
          content: { application/json: { schema: { $ref: "#/components/schemas/ReportPage" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NoReport" }
        "409":
          description: |
            `not-for-decisions`: the sink has dead letters, or the view is incomplete or broken. Also: the sink has
            skipped a kind with locks, or the gateway has another file than the active version's. `stopped`: an error has stopped
            the view before the position of `after`. `diverged`: the view was made from another log.
            `broken`: the view has no result, as when its SELECT fails.
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "413":
          description: "`too-large`: a row does not fit into a page."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503": { $ref: "#/components/responses/ReportUnavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/reports/{source}/{view}/feed:
    parameters:
      - $ref: "#/components/parameters/source"
      - $ref: "#/components/parameters/view"
    get:
      operationId: followReport
      security: [{}, { token: [] }, { ticket: [] }]
      summary: Learn by server-sent events when to read a report again
      description: |
        The event `changed` has a ReportStatus. It is the first event, and comes again when the rows or the state may have
        changed. The event `offline` has a Problem: the database or the log is away, or the view stands still. `online`
        follows when that is over. `heartbeat` comes after 15 seconds of silence. The event `problem` has a Problem, and ends the stream.
      parameters:
        - { name: problems, in: query, description: "With events, a refusal has the status 200 and a problem event.", schema: { type: string, enum: [status, events] } }
        - { name: last_event_id, in: query, description: "It has no effect, since the events have no id.", schema: { type: string } }
      responses:
        "200":
          description: The events.
          content: { text/event-stream: { schema: { $ref: "#/components/schemas/ReportEvents" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NoReport" }
        "503": { $ref: "#/components/responses/ReportUnavailable" }
        default: { $ref: "#/components/responses/Other" }
  /v1/openapi.json:
    get:
      operationId: getOpenAPI
      summary: This document
      responses:
        "200":
          description: The document.
          content: { application/json: { schema: { type: object } } }
        "400": { $ref: "#/components/responses/Invalid" }
        default: { $ref: "#/components/responses/Other" }
components:
  securitySchemes:
    token: { type: http, scheme: bearer }
    ticket: { type: apiKey, in: query, name: ticket, description: A ticket from createTicket. }
  parameters:
    partition: { name: partition, in: path, required: true, schema: { type: integer, format: int32, minimum: 0 } }
    source: { name: source, in: path, required: true, description: The name of a sink or a service., schema: { type: string } }
    view: { name: view, in: path, required: true, description: The name of a view or a table., schema: { type: string } }
    kind:
      name: kind
      in: query
      description: Only these kinds. Each is a name, or a header as a number. Repeat the parameter, or use commas.
      schema: { type: array, items: { type: string } }
    internal:
      name: internal
      in: query
      description: With `hide`, Waltz's own kinds are left out, unless `kind` names them. Their names begin with `waltz.`.
      schema: { type: string, enum: [show, hide], default: show }
    LastEventID: { name: Last-Event-ID, in: header, description: "The id of the last event that was handled. The feed resumes after it, whatever the query says.", schema: { type: string } }
    last_event_id: { name: last_event_id, in: query, description: "The same as the header Last-Event-ID, which comes first.", schema: { type: string } }
    problems:
      name: problems
      in: query
      description: With `events`, every refusal comes as a stream with one `problem`, since an EventSource can't read another answer. With `status`, none does.
      schema: { type: string, enum: [status, events] }
    key: { name: key, in: query, description: Only transactions with this idempotency key., schema: { type: string } }
    lock:
      name: lock
      in: query
      description: 'Only transactions that took this lock for write or append: NAME:NUMBER, NAME:TEXT, NAME:"TEXT", or one of the lock_hashes of a transaction.'
      schema: { type: string }
    data:
      name: data
      in: query
      description: |
        The form of the data. `json` gives `data` if it is JSON, otherwise what `text` gives. `text` gives `data_text` if it
        is UTF-8, otherwise `data_base64`. `text` and `base64` are the stored bytes exactly.
      schema: { type: string, enum: [json, text, base64, none], default: json }
  responses:
    Invalid:
      description: "`invalid`: the request is malformed. Nothing was written."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Conflict:
      description: |
        `lock-conflict`: the transaction `transaction_id` has won. `stale`: the log checks locks only from the
        high-water mark `transaction_id` on. Nothing was written. Read up to `transaction_id`, and decide again.
        `sealed`: the log takes no more appends, and may have moved.
        `diverged`: the log has lost transactions that the caller has read. Nothing was written.
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    TooLarge:
      description: "`too-large`: the request or a transaction exceeds a limit. Nothing was written."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    UnsupportedMediaType:
      description: "`unsupported-media-type`: the body must be application/json."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    RequestIDReused:
      description: "`request-id-reused` or `key-reused`: the transaction `transaction_id` has this request ID or key, but other content. `void`: it has the same content, but was declared void. Nothing was written."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Unknown:
      description: "`unknown`: the transaction may be committed, now or later. If it has a key or a request ID, send it again unchanged."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Diverged:
      description: "`diverged`: the log lacks the transaction that the caller has seen last, or has another in its place."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    NotFound:
      description: "`not-found`: the log has no such partition or transaction."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    NoReport:
      description: "`not-found`: the gateway serves no such report."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    ReportUnavailable:
      description: |
        `behind`: the position of `after` was not applied in time. `not-built`: the sink or service has not run yet.
        `unavailable`: the database did not answer. `busy`: the gateway is at a limit. Try again.
      headers:
        Retry-After: { description: Seconds., schema: { type: integer } }
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Trimmed:
      description: "`trimmed`: the log has discarded a transaction that the call needs. The detail names the first one that it has."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Unavailable:
      description: "`unavailable`: the log did not answer in time. `busy`: the gateway is at a limit. This attempt has written nothing. Try again."
      headers:
        Retry-After: { description: Seconds., schema: { type: integer } }
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Other:
      description: The caller is not known (401), lacks a role (403), or sends too much (429); or the log is replaced (409) or damaged (500).
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  schemas:
    Ticket:
      type: object
      required: [ticket, expires_in]
      properties:
        ticket: { type: string, description: The value for the parameter ticket of a feed. }
        expires_in: { type: integer, description: For how many seconds it opens feeds. }
    Log:
      type: object
      required: [log_id, name, partitions, limits]
      properties:
        log_id: { type: string, description: No two logs have the same. Store it with a view. }
        name: { type: string }
        partitions: { type: integer }
        limits:
          type: object
          required: [data_bytes, locks, request_bytes, request_transactions]
          properties:
            data_bytes: { type: integer, description: Of one transaction. }
            locks: { type: integer, description: Of one transaction. }
            request_bytes: { type: integer }
            request_transactions: { type: integer }
    Kinds:
      type: object
      required: [kinds]
      properties:
        kinds:
          type: array
          items:
            type: object
            required: [kind, header]
            properties:
              kind: { type: string }
              header: { type: integer, format: int32 }
    Placement:
      type: object
      required: [partition]
      properties:
        partition: { type: integer, format: int32 }
    HighWaterMarks:
      type: object
      required: [partitions, high_water_marks]
      properties:
        partitions: { type: integer }
        high_water_marks:
          type: array
          description: One for each partition. It is -1 for an empty one, and null if the server does not answer or the feed does not carry it.
          items: { type: integer, format: int64, minimum: -1, nullable: true }
        stamps: { $ref: "#/components/schemas/Stamps" }
    Stamp:
      type: string
      description: The stamp of the mark, or of the last appended transaction. Give it to an append with that mark. It is missing if there is none.
    Stamps:
      type: array
      description: The stamp of each mark, or "0" if there is none.
      items: { type: string }
    HighWaterMark:
      type: object
      required: [partition, high_water_mark]
      properties:
        partition: { type: integer, format: int32 }
        high_water_mark: { type: integer, format: int64, minimum: -1 }
        stamp: { $ref: "#/components/schemas/Stamp" }
    Lock:
      oneOf:
        - type: string
          description: 'NAME:NUMBER, NAME:TEXT, or NAME:"TEXT" for a text that looks like a number.'
        - type: object
          description: A name with either a text or a number. Programs should use this form for texts.
          additionalProperties: false
          required: [name]
          properties:
            name: { type: string }
            text: { type: string }
            number:
              description: Of 64 bits, signed or not. JavaScript sends it as a string.
              oneOf: [{ type: integer }, { type: string, pattern: "^-?[0-9]+$" }]
    NewTransaction:
      type: object
      description: It has at most one of kind and header, and at most one of data, data_text and data_base64.
      additionalProperties: false
      properties:
        kind: { type: string, description: The name of its kind. It is declared to the log if the transaction commits. }
        header: { type: integer, format: int32, description: For a kind without a name. }
        data: { description: Any JSON. It is stored without white space and otherwise as written. }
        data_text: { type: string, description: It is stored as UTF-8. }
        data_base64: { type: string, format: byte }
        key:
          type: string
          description: An idempotency key of at most 255 bytes. It commits once in its partition for at least 24 hours, and a repeat gets the first position.
        shared_key: { type: boolean, description: "Several transactions have the key on purpose, so it only works like one more write lock." }
        read: { type: array, items: { $ref: "#/components/schemas/Lock" } }
        write: { type: array, items: { $ref: "#/components/schemas/Lock" } }
        append: { type: array, items: { $ref: "#/components/schemas/Lock" } }
        high_water_mark:
          type: integer
          format: int64
          minimum: -1
          description: The last transaction that the caller knew when it decided, or -1 for none. Locks and a shared key need it.
        stamp:
          type: string
          pattern: "^(-?[0-9]+-)?[0-9]+$"
          description: |
            The stamp that came with high_water_mark. After several reads, give ID-STAMP of the highest mark. If the log has lost
            that transaction, the append gets 409 `diverged`. Locks need it, unless high_water_mark is -1. If the mark came without one, give "0".
        request_id:
          type: string
          minLength: 1
          maxLength: 255
          description: A unique text, such as a UUID. It commits once like a key, but readers don't see it. It counts as two locks.
    Position:
      type: object
      required: [partition, transaction_id]
      properties:
        partition: { type: integer, format: int32 }
        transaction_id: { type: integer, format: int64 }
        warning: { $ref: "#/components/schemas/Warning" }
        stamp: { $ref: "#/components/schemas/Stamp" }
    Positions:
      type: object
      required: [partition, transaction_ids]
      properties:
        partition: { type: integer, format: int32 }
        transaction_ids: { type: array, items: { type: integer, format: int64 } }
        warning: { $ref: "#/components/schemas/Warning" }
        stamp: { $ref: "#/components/schemas/Stamp" }
    Warning:
      type: string
      description: The log has not taken the name of a kind, so readers may get only its header. Show it to a person.
    Transaction:
      type: object
      required: [transaction_id, stamp, time, header, data_bytes]
      properties:
        partition: { type: integer, format: int32, description: Only in /v1/feed. }
        transaction_id: { type: integer, format: int64 }
        stamp: { type: string, description: An ID and a stamp together never mean two different transactions. }
        time: { type: string, format: date-time }
        header: { type: integer, format: int32 }
        kind: { type: string, description: Missing if no name was declared for the header. }
        key: { type: string }
        void: { $ref: "#/components/schemas/Void" }
        lock_hashes: { type: array, items: { type: string }, description: "Of its write and append locks. Only in the read of one transaction." }
        data_bytes: { type: integer }
        data: { description: "The data as JSON. If JavaScript could round one of its numbers, data_text comes too." }
        data_text: { type: string }
        data_base64: { type: string, format: byte }
    Void:
      type: object
      description: An operator has declared the transaction void, so it must not count.
      required: [record_id, time, reason, by]
      properties:
        record_id: { type: integer, format: int64, description: The later transaction of the kind waltz.void that says so. }
        time: { type: string, format: date-time }
        reason: { type: string }
        by: { type: string }
    Voiding:
      type: object
      required: [partition, transaction_id, void]
      properties:
        partition: { type: integer, format: int32 }
        transaction_id: { type: integer, format: int64 }
        void: { $ref: "#/components/schemas/Void" }
    Page:
      type: object
      required: [partition, high_water_mark, transactions, scanned, remaining, next]
      properties:
        partition: { type: integer, format: int32 }
        high_water_mark: { type: integer, format: int64, minimum: -1, description: Of the partition when the call began. }
        stamp: { $ref: "#/components/schemas/Stamp" }
        first: { type: integer, format: int64, description: The first ID that the partition has. It is present if the log has discarded earlier ones. }
        transactions: { type: array, items: { $ref: "#/components/schemas/Transaction" } }
        scanned:
          type: object
          nullable: true
          description: The stretch that this call has looked at. It is null if the range is empty.
          required: [from, to]
          properties:
            from: { type: integer, format: int64 }
            to: { type: integer, format: int64 }
        remaining: { type: integer, format: int64, description: How many transactions of the range are still to be looked at. }
        next: { type: string, nullable: true, description: Path and query of the next page. It is null at the end. }
        cursor: { type: string, description: The parameter cursor for the next page. It is missing at the end. }
    Reports:
      type: object
      required: [reports, unavailable]
      properties:
        reports: { type: array, items: { $ref: "#/components/schemas/Report" } }
        unavailable:
          type: array
          description: The sinks and services whose reports can't be listed now.
          items:
            type: object
            required: [source, code, detail]
            properties:
              source: { type: string }
              code: { type: string, enum: [not-built, unavailable] }
              detail: { type: string }
    Report:
      type: object
      required: [name, path, kind, columns, orders]
      properties:
        name: { type: string, example: sales/best_sellers }
        path: { type: string, description: Of its first page. }
        kind: { type: string, enum: [table, derived, materialized] }
        columns:
          type: array
          items:
            type: object
            required: [name, type]
            properties:
              name: { type: string }
              type: { type: string, enum: [integer, decimal, float, bool, text, bytes, date, timestamp, uuid, json, other, any] }
        orders:
          type: array
          description: An order of more than 10,000 rows must be the beginning of each of these, in any direction, and may skip the columns of its filters.
          items: { type: array, items: { type: string } }
    ReportMarks:
      type: array
      description: The view's high-water mark for each partition. It is -1 before the first transaction, and null if the view does not apply the partition.
      items: { type: integer, format: int64, minimum: -1, nullable: true }
    ReportState:
      type: string
      description: An incomplete view lacks transactions, or is stopped or paused. A broken one has no rows, and a read of it gets 409.
      enum: [complete, incomplete, broken]
    ReportStatus:
      type: object
      required: [log_id, marks, state]
      properties:
        log_id: { type: string, description: Of the log that the view was made from. }
        marks: { $ref: "#/components/schemas/ReportMarks" }
        state: { $ref: "#/components/schemas/ReportState" }
        reason: { type: string, description: Why the view is not complete. }
        stale: { type: string, description: Why the rows may be out of date. }
        stamps: { $ref: "#/components/schemas/Stamps" }
    ReportEvents:
      description: The text of the stream. The data of each event `changed` in it is a ReportStatus.
      anyOf: [{ type: string }, { $ref: "#/components/schemas/ReportStatus" }]
    ReportPage:
      type: object
      required: [log_id, marks, state, rows, cursor, next]
      properties:
        log_id: { type: string, description: Of the log that the view was made from. }
        marks: { $ref: "#/components/schemas/ReportMarks" }
        state: { $ref: "#/components/schemas/ReportState" }
        reason: { type: string, description: Why the view is not complete. }
        stale: { type: string, description: Why the rows may be out of date. }
        stamps: { $ref: "#/components/schemas/Stamps" }
        rows:
          type: array
          description: An object for each row. An exact number is a string if it has a point, or exceeds 53 bits.
          items: { type: object, additionalProperties: true }
        cursor: { type: string, nullable: true, description: The parameter cursor for the next page. It is null at the end. }
        next: { type: string, nullable: true, description: Path and query of the next page. It is null at the end. }
    Code:
      type: string
      description: Later versions may add codes. Treat one that you don't know by its status.
      enum: [
        invalid, unauthenticated, denied, foreign-page, not-found, method-not-allowed, too-slow, lock-conflict, stale, diverged, sealed,
        not-for-decisions, stopped, trimmed, too-large, unsupported-media-type, request-id-reused, key-reused, void, rate-limited, damaged, internal,
        unavailable, busy, behind, not-built, unknown, incomplete, broken]
    Problem:
      type: object
      required: [type, title, status, code, detail]
      properties:
        type: { type: string, format: uri }
        title: { type: string }
        status: { type: integer }
        code: { $ref: "#/components/schemas/Code" }
        detail: { type: string, description: What has happened and what to do. }
        partition: { type: integer, format: int32 }
        transaction_id: { type: integer, format: int64, description: "Another transaction, such as the winner of a conflict. It is not the caller's." }
        partitions: { type: array, description: "In the event offline, those that are cut off.", items: { type: integer, format: int32 } }
        warning: { $ref: "#/components/schemas/Warning" }
        marks: { $ref: "#/components/schemas/ReportMarks" }
        results:
          type: array
          description: With the code `incomplete`, one for each transaction of the array.
          items:
            type: object
            required: [status]
            properties:
              status: { type: integer, description: 200 if it is committed. }
              transaction_id: { type: integer, format: int64, description: Its own if it is committed. Otherwise as in a problem. }
              code: { $ref: "#/components/schemas/Code" }
              detail: { type: string }
