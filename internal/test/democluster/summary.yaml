# How many transactions of each kind the ledger has made, and how much money they have moved.
sink: summary
source:
  log: ${env:WALTZ_LOG}
  record: ../../../examples/ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB}
views:
  - table: booking
    key: { partition_no: tx.partition, id: tx.id }
    set: { kind: d.kind, amount_minor: 'coalesce(d.amount_minor, 0)' }
derived:
  - view: summary
    materialized: true
    sql: SELECT kind, count(*) AS transactions, sum(amount_minor) AS amount_minor FROM booking GROUP BY kind
