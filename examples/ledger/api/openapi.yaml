openapi: 3.1.0
info:
  title: Ledger
  version: 2.0.0
  description: |
    A double-entry ledger on a Waltz log. It is an example, and has no authentication. The README beside
    it has the rules, with the order of the refusals. Amounts are whole numbers of minor units.

    An entry is named by its transaction, as `partition:id`. A write is answered when its entry is durable
    in the log. Reads can be a moment behind, so pass that name as `at_least` to see it, at any instance.

    A repeat of a committed write gets the first status and body, with `Idempotency-Replayed`. A refused
    write does not use up its key. After status 503 or no answer, the write may or may not be done, so
    send it again with the same key. Unknown members and parameters are refused with 400.
servers: [{ url: / }]
paths:
  /v1/accounts/{account}:
    parameters: [$ref: '#/components/parameters/account']
    put:
      summary: Open an account, perhaps with a first deposit from the bank's cash
      description: The account's number is the idempotency key. Other terms, or another deposit, get 409 account-exists.
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Opening' } } } }
      responses:
        '201': { description: The account is open., content: { application/json: { schema: { $ref: '#/components/schemas/Opened' } } } }
        default: { $ref: '#/components/responses/Problem' }
    get:
      summary: Get an account with its balance, now or at the end of a day
      parameters:
        - $ref: '#/components/parameters/at_least'
        - name: 'on'
          in: query
          description: Count only the postings that are booked on or before this day, and leave out available_minor and holds.
          schema: { $ref: '#/components/schemas/Date' }
      responses:
        '200': { description: The account., content: { application/json: { schema: { $ref: '#/components/schemas/Balance' } } } }
        default: { $ref: '#/components/responses/Problem' }
  /v1/accounts/{account}/statement:
    get:
      summary: Get an account's postings, by booking date and then in the order of the log
      description: >-
        The first page fixes as_of, and the next pages leave out all later entries. So the pages have each
        line up to as_of exactly once, and their running balances fit together.
      parameters:
        - $ref: '#/components/parameters/account'
        - $ref: '#/components/parameters/at_least'
        - { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 100 } }
        - { name: cursor, in: query, description: next_cursor of the page before, schema: { type: string } }
      responses:
        '200': { description: A page., content: { application/json: { schema: { $ref: '#/components/schemas/Statement' } } } }
        default: { $ref: '#/components/responses/Problem' }
  /v1/accounts/{account}/closure:
    post:
      summary: Close an empty account for good
      description: It needs no body, and the account's number is the idempotency key.
      parameters: [$ref: '#/components/parameters/account']
      responses: &entered
        '201': { description: The entry is committed., content: { application/json: { schema: { $ref: '#/components/schemas/Entry' } } } }
        default: { $ref: '#/components/responses/Problem' }
  /v1/transfers:
    post:
      summary: Transfer money between two different accounts with the same currency
      parameters: [$ref: '#/components/parameters/key']
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/TransferRequest' } } } }
      responses: &transferred
        '201': { description: It is completed., content: { application/json: { schema: { $ref: '#/components/schemas/Transfer' } } } }
        '202':
          description: The money has left for another partition. The status is pending, also in a repeat. Get the transfer to follow it.
          content: { application/json: { schema: { $ref: '#/components/schemas/Transfer' } } }
        default: { $ref: '#/components/responses/Problem' }
  /v1/transfers/{entry}:
    get:
      summary: Get a transfer or a capture, with its present status
      parameters: [$ref: '#/components/parameters/entry', $ref: '#/components/parameters/at_least']
      responses:
        '200': { description: The transfer., content: { application/json: { schema: { $ref: '#/components/schemas/Transfer' } } } }
        default: { $ref: '#/components/responses/Problem' }
  /v1/entries:
    post:
      summary: Commit an entry with several legs in one partition, whole or not at all
      parameters: [$ref: '#/components/parameters/key']
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Order' } } } }
      responses: *entered
  /v1/entries/{entry}:
    get:
      summary: Get an entry of any kind, without its hold, and with its postings in the order of their accounts
      parameters: [$ref: '#/components/parameters/entry', $ref: '#/components/parameters/at_least']
      responses:
        '200': { description: The entry., content: { application/json: { schema: { $ref: '#/components/schemas/Entry' } } } }
        default: { $ref: '#/components/responses/Problem' }
  /v1/entries/{entry}/reversal:
    post:
      summary: Commit the opposite of an ENTRY or a TRANSFER, once
      parameters: [$ref: '#/components/parameters/entry', $ref: '#/components/parameters/key']
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Note' } } } }
      responses: *entered
  /v1/holds:
    post:
      summary: Reserve the money for a transfer
      parameters: [$ref: '#/components/parameters/key']
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Reservation' } } } }
      responses: *entered
  /v1/accounts/{account}/holds/{hold}/capture:
    post:
      summary: Transfer all or a part of a hold's amount, and release the rest
      parameters: [$ref: '#/components/parameters/account', $ref: '#/components/parameters/hold', $ref: '#/components/parameters/key']
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Capture' } } } }
      responses: *transferred
  /v1/accounts/{account}/holds/{hold}/release:
    post:
      summary: End a hold without a transfer; it needs no body
      parameters: [$ref: '#/components/parameters/account', $ref: '#/components/parameters/hold', $ref: '#/components/parameters/key']
      responses: *entered
  /healthz:
    get: { summary: Tell that the process is alive, responses: { '200': { description: It is. } } }
  /readyz:
    get:
      summary: Tell whether the log and the database answer, and the tables are up to date
      responses: { '200': { description: They are. }, default: { $ref: '#/components/responses/Problem' } }
  /metrics:
    get: { summary: Get the metrics for Prometheus, responses: { '200': { description: The metrics. } } }
components:
  parameters:
    account: { name: account, in: path, required: true, schema: { $ref: '#/components/schemas/Account' } }
    entry: { name: entry, in: path, required: true, schema: { $ref: '#/components/schemas/Position' } }
    hold: { name: hold, in: path, required: true, description: the id of a hold on this account; it is a UUID, schema: { type: string } }
    at_least: { name: at_least, in: query, description: Wait until the tables show this entry., schema: { $ref: '#/components/schemas/Position' } }
    key:
      name: Idempotency-Key
      in: header
      required: true
      description: >-
        At most 200 bytes of UTF-8. A transfer's key counts among the transfers of its sender. Any other key
        counts among the requests of its route in one partition. Another request with a used key gets 422.
      schema: { type: string, minLength: 1, maxLength: 200 }
  responses:
    Problem:
      description: >-
        400 bad-request; 404 no-such-account, no-such-entry or no-such-transfer; 409 declined, with a reason, or
        account-exists; 410 gone, if the key's entry is void or was deleted from the log; 413 too-large, above 16 KiB;
        415 not-json; 422 key-reused; 500 internal; 503 unavailable or not-ready, with Retry-After.
      content: { application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } } }
  schemas:
    Account: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
    Amount: { type: integer, format: int64, minimum: 1, maximum: 1000000000000 }
    Position: { type: string, pattern: '^[0-9]+:[0-9]+$' }
    Date: { type: string, pattern: '^[0-9]{4}-[0-9]{2}-[0-9]{2}$' }
    Currency: { type: string, enum: [CZK, EUR, GBP, USD, JPY, KRW, BHD, KWD] }
    Note:
      type: object
      properties: &note
        type:
          description: a word for reports; by default TRANSFER, which a capture also has, ENTRY, REVERSAL or HOLD; the ledger also writes OPENING and RELEASE
          type: string
          pattern: '^[ -~]{0,32}$'
        booked_on: { description: any day; by default today in UTC, type: string, pattern: '^[0-9]{4}-[0-9]{2}-[0-9]{2}$' }
        memo: { description: any text without U+0000; it can never be erased, type: string, maxLength: 500 }
    Opening:
      type: object
      properties:
        deposit_minor: { type: integer, format: int64, minimum: 0, maximum: 1000000000000, default: 0 }
        currency: { description: by default CZK, allOf: [$ref: '#/components/schemas/Currency'] }
        overdraft_minor: { description: how far the available balance may go below 0, type: integer, minimum: 0, maximum: 1000000000000, default: 0 }
        unlimited: { description: it may go any distance; then overdraft_minor must be 0, type: boolean, default: false }
    Opened:
      type: object
      required: [account, partition, deposit_minor, opened_on, transaction]
      properties:
        account: { $ref: '#/components/schemas/Account' }
        partition: { type: integer }
        deposit_minor: { type: integer, format: int64 }
        opened_on: { $ref: '#/components/schemas/Date' }
        transaction: { $ref: '#/components/schemas/Position' }
    Balance:
      type: object
      required: [account, partition, currency, scale, balance_minor, transactions, opened_on, as_of]
      properties:
        account: { $ref: '#/components/schemas/Account' }
        partition: { type: integer }
        currency: { $ref: '#/components/schemas/Currency' }
        scale: { description: the currency's number of decimals, type: integer }
        overdraft_minor: { description: missing if it is 0, type: integer, format: int64 }
        unlimited: { description: missing if it is false, type: boolean }
        balance_minor: { description: credits minus debits, type: integer, format: int64 }
        available_minor: { description: the balance minus the holds; the overdraft is not added, type: integer, format: int64 }
        holds: { description: the open ones with the oldest first; missing if there are none, type: array, items: { $ref: '#/components/schemas/Hold' } }
        transactions: { description: the number of the postings that are counted, type: integer }
        opened_on: { $ref: '#/components/schemas/Date' }
        closed_on: { $ref: '#/components/schemas/Date' }
        as_of: { description: the last transaction of the partition that this includes, allOf: [$ref: '#/components/schemas/Position'] }
    TransferRequest:
      type: object
      required: [from, to, amount_minor]
      properties: &transfer
        <<: *note
        from: { $ref: '#/components/schemas/Account' }
        to: { $ref: '#/components/schemas/Account' }
        amount_minor: { $ref: '#/components/schemas/Amount' }
    Transfer:
      type: object
      required: [transfer, from, to, amount_minor, type, booked_on, status]
      properties:
        <<: *note
        transfer: { $ref: '#/components/schemas/Position' }
        from: { description: negative for the bank's cash in an imported booking, type: integer, format: int64 }
        to: { type: integer, format: int64 }
        amount_minor: { $ref: '#/components/schemas/Amount' }
        status: { description: completed within one partition; refused money is on its way back, enum: [completed, pending, credited, refused, returned] }
        reason: { description: a sentence that says why it was refused, type: string }
    Reservation:
      type: object
      required: [from, to, amount_minor, expires_at]
      properties:
        <<: *transfer
        expires_at: { description: within the next 366 days, type: string, format: date-time }
    Capture:
      type: object
      required: [amount_minor]
      properties:
        <<: *note
        amount_minor: { $ref: '#/components/schemas/Amount' }
    Hold:
      type: object
      required: [id, from, to, amount_minor, placed_at, expires_at]
      properties:
        id: { type: string }
        from: { $ref: '#/components/schemas/Account' }
        to: { $ref: '#/components/schemas/Account' }
        amount_minor: { $ref: '#/components/schemas/Amount' }
        placed_at: { type: string, format: date-time }
        expires_at: { type: string, format: date-time }
    Order:
      type: object
      required: [legs]
      properties:
        <<: *note
        legs:
          description: one for each account
          type: array
          minItems: 2
          maxItems: 100
          items:
            type: object
            required: [account, amount_minor]
            properties:
              account: { $ref: '#/components/schemas/Account' }
              amount_minor: { description: a debit is negative; never 0, type: integer, minimum: -1000000000000, maximum: 1000000000000 }
    Kind:
      description: An opening in another currency than CZK is a FOREIGN_ACCOUNT_OPENED.
      enum: [ENTRY, TRANSFER, TRANSFER_OUT, TRANSFER_IN, TRANSFER_REFUSED, TRANSFER_RETURNED, REVERSAL,
             ACCOUNT_OPENED, FOREIGN_ACCOUNT_OPENED, ACCOUNT_CLOSED, HOLD_PLACED, HOLD_RELEASED]
    Entry:
      type: object
      required: [entry, kind, booked_on, postings]
      properties:
        <<: *note
        entry: { $ref: '#/components/schemas/Position' }
        kind: { $ref: '#/components/schemas/Kind' }
        hold: { $ref: '#/components/schemas/Hold' }
        reversed_on: { description: the booking date of its reversal; only a GET has it, type: string }
        postings:
          description: in the order of the legs, and for a reversal in that of the accounts
          type: array
          items:
            type: object
            required: [account, currency, side, amount_minor]
            properties:
              account: { description: the bank's accounts are negative, type: integer, format: int64 }
              currency: { $ref: '#/components/schemas/Currency' }
              side: { description: CR adds to the balance and DR takes from it, enum: [CR, DR] }
              amount_minor: { $ref: '#/components/schemas/Amount' }
    Statement:
      type: object
      required: [account, lines, as_of]
      properties:
        account: { $ref: '#/components/schemas/Account' }
        next_cursor: { description: missing on the last page, type: string }
        as_of: { $ref: '#/components/schemas/Position' }
        lines:
          type: array
          items:
            type: object
            required: [transaction, id, kind, type, booked_on, counterparty, amount_minor, balance_minor]
            properties:
              <<: *note
              transaction: { $ref: '#/components/schemas/Position' }
              id: { description: the second part of transaction, type: integer, format: int64 }
              kind: { $ref: '#/components/schemas/Kind' }
              counterparty: { description: the other party of a transfer or a first deposit; 0 for an ENTRY or a REVERSAL, type: integer, format: int64 }
              amount_minor: { description: a debit is negative, type: integer, format: int64 }
              balance_minor: { description: the sum of the lines up to this one, type: integer, format: int64 }
              status: { description: only of a TRANSFER_OUT, enum: [pending, credited, refused, returned] }
    Problem:
      description: as in RFC 9457
      type: object
      required: [type, title, status, detail]
      properties:
        type: { type: string, pattern: '^urn:problem-type:ledger:[a-z-]+$' }
        title: { type: string }
        status: { type: integer }
        detail: { type: string }
        reason:
          enum: [no-such-account, account-exists, account-closed, account-not-empty, currency-mismatch, insufficient-balance,
                 balance-limit, unbalanced, already-reversed, irreversible, no-such-hold, above-hold, too-many-holds, bad-expiry]
