# Kinds by name, each with its own fields.
sink: stock
source:
  kinds:
    delivered: { item: int64, pieces: int64, supplier: text }
    ordered: { item: int64, pieces: int64 }
    7: { item: int64 }
target: sqlite:///nowhere.db
views:
  - table: stock
    key: { item: d.item }
    rules:
      - { kind: delivered, add: { pieces: d.pieces }, max: { supplier: d.supplier } }
      - { kind: ordered, add: { pieces: -d.pieces } }
  - table: seen
    key: { kind: tx.kind }
    count: transactions
tests:
  - name: each kind has its rule
    given:
      - { kind: delivered, data: { item: 1, pieces: 10, supplier: Acme } }
      - { kind: ordered, data: { item: 1, pieces: 8 } }
      - { header: 7, data: { item: 1 } }
      - { header: 8, data: { to: elsewhere } }
    expect:
      stock: [{ item: 1, pieces: 2, supplier: Acme }]
      seen: [{ kind: "7", transactions: 1 }, { kind: delivered, transactions: 1 }, { kind: ordered, transactions: 1 }]
