# What has become of each item. A third reader of the shop's log, without any Go.
edition: 2
sink: shop-report
target: ${env:REPORTS_DB:-sqlite:///tmp/waltz/report.db}
source:
  log: ${env:WALTZ_LOG:-waltz://127.0.0.1:7171}
  kinds:  # those of stock/stock.go
    delivered: { Item: int64, Pieces: int64 }
    ordered: { Item: int64, Pieces: int64 }
    moved: { Item: int64, Pieces: int64 }
    reserved: { Item: int64, Order: int64, Pieces: int64 }
    released: { Item: int64, Order: int64, Pieces: int64 }
views:
  - table: stock
    key: { item: d.Item }
    rules:
      - { kind: delivered, add: { in_stock: d.Pieces, delivered: d.Pieces } }
      - { kind: ordered, add: { in_stock: -d.Pieces, ordered: d.Pieces } }
      - { kind: moved, add: { in_stock: -d.Pieces, moved: d.Pieces } }
      - { kind: reserved, add: { in_stock: -d.Pieces, ordered: d.Pieces } }
      - { kind: released, add: { in_stock: d.Pieces, ordered: -d.Pieces } }
verify:
  - name: nothing was given away twice
    sql: SELECT item FROM stock WHERE in_stock < 0
tests:
  - name: orders and moves take from what was delivered
    given:
      - { kind: delivered, data: { Item: 17, Pieces: 10 } }
      - { kind: delivered, data: { Item: 18, Pieces: 5 } }
      - { kind: ordered, data: { Item: 17, Pieces: 3 } }
      - { kind: reserved, data: { Item: 17, Order: 1, Pieces: 5 } }
      - { kind: reserved, data: { Item: 18, Order: 2, Pieces: 4 } }
      - { kind: released, data: { Item: 18, Order: 2, Pieces: 4 } }
      - { kind: moved, data: { Item: 17, Pieces: 2 } }
    expect:
      stock:
        - { item: 17, in_stock: 0, delivered: 10, ordered: 8, moved: 2 }
        - { item: 18, in_stock: 5, delivered: 5, ordered: 0, moved: 0 }
