# The data of a ledger's entry, for consumers that are not written in Go. Fields with null: true can be missing.
# Only postings move money. Each has another account, and in each currency they sum to zero.
record: transfer
version: 1
decode: json
headers:
  10: [ENTRY, TRANSFER, TRANSFER_OUT, TRANSFER_IN]
  11: [TRANSFER_REFUSED, TRANSFER_RETURNED, REVERSAL]
  12: [ACCOUNT_OPENED, FOREIGN_ACCOUNT_OPENED, ACCOUNT_CLOSED, HOLD_PLACED, HOLD_RELEASED]
fields:
  kind:            { type: text(32), comment: "one of the words above" }
  type:            { type: text(32), null: true, comment: "the caller's word for the booking, such as FEE or VYBER" }
  booked_on:       { type: date, comment: "booking date; not the day on which it was committed" }
  memo:            { type: text(500), null: true }
  postings:
    type: list
    comment: "empty if no money moves"
    of:
      account:      { type: int64, comment: "above 0: a customer's; -2p-1: the bank's cash in partition p; -2p-2: its transit account, both for all currencies" }
      currency:     { type: text(3) }
      side:         { type: text(2), comment: "CR adds to the account's balance, DR takes from it" }
      amount_minor: { type: int64, comment: "in minor units of the currency; above 0, at most 10^12" }
  from:            { type: int64, null: true, comment: "sender of a transfer" }
  to:              { type: int64, null: true, comment: "its receiver; can be in another partition" }
  amount_minor:    { type: int64, null: true, comment: "its amount; an ENTRY, a REVERSAL and a hold have none" }
  currency:        { type: text(3), null: true, comment: "of the account, hold or transfer; a transfer without one is in CZK" }
  allow_overdraft: { type: bool, null: true, comment: "true if an imported booking was allowed to pass the account's limit" }
  account:         { type: int64, null: true, comment: "the account that is opened or closed" }
  overdraft_minor: { type: int64, null: true }
  unlimited:       { type: bool, null: true }
  hold:
    type: record
    null: true
    comment: "the hold that is placed or released, or that a transfer captures"
    of: { id: uuid, from: int64, to: int64, amount_minor: int64, placed_at: timestamp, expires_at: timestamp }
  reverses:        { type: record, null: true, of: { partition: int32, id: int64 }, comment: "the entry that a REVERSAL undoes" }
  origin:          { type: record, null: true, of: { partition: int32, id: int64 }, comment: "the TRANSFER_OUT that a later step continues" }
  reason:          { type: text(255), null: true, comment: "why a transfer was refused" }
