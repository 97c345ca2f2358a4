# Mirrors, and a table with rules beside them.
sink: shop
source:
  changes: { missing: erase }
  record: { table: text }
target: sqlite:///nowhere.db
views:
  - table: product
    mirror: true
    key: [id]
    columns: { name: text, id: int64, unit_price: "decimal(10,2)?" }
  - table: product_tag
    mirror: true
    key: [id, tag]
    columns: { id: uuid, tag: text(20) }
  - table: price
    mirror: product
    key: [id]
    columns: { id: int64, euros: { type: "decimal(10,2)?", from: unit_price } }
  - table: seen
    key: { name: d.table }
    count: changes
tests:
  - name: rows come, change, move and go
    given:
      - data: { table: product, op: insert, before: null, after: { id: 1, name: Tea, unit_price: 2.50, other: [1] } }
      - data: { table: product, op: insert, after: { id: 2, name: Milk, unit_price: 1 } }
      - data: { table: product, op: insert, after: { id: 3, name: Salt } }
      - data: { table: product, op: update, before: null, after: { id: 1, name: Green tea, unit_price: null } }
      - data: { table: product, op: update, before: { id: 2 }, after: { id: 4, name: Milk, unit_price: 1.10 } }
      - data: { table: product, op: delete, before: { id: 3, name: null }, after: null }
      - data: { table: product, op: delete, before: { id: 9 } }
      - data: { table: staff, op: truncate, after: { id: none } }
      - data: { table: ProductTag, op: I, after: { Id: 00000000-0000-4000-8000-00000000000a, TAG: hot } }
      - data: { table: ProductTag, op: I, after: { Id: 00000000-0000-4000-8000-00000000000a, TAG: green } }
      - data: { table: ProductTag, op: U, before: { TAG: hot }, after: { Id: 00000000-0000-4000-8000-00000000000a, TAG: cold } }
    expect:
      product: [{ id: 1, name: Green tea, unit_price: null }, { id: 4, name: Milk, unit_price: 1.10 }]
      price: [{ id: 1, euros: null }, { id: 4, euros: 1.10 }]
      product_tag: [{ tag: cold }, { tag: green }]
      seen: [{ name: ProductTag, changes: 3 }, { name: product, changes: 7 }, { name: staff, changes: 1 }]
  - name: a row must be whole
    given:
      - data: { table: product, op: update, after: { id: 1 } }
    expect_error: { tx: 0, code: SINK_DATA }
