-- The tables have the names and columns of the service's. Tables whose rows are updated leave room
-- in their pages, so that an update need not touch an index.

CREATE TABLE warehouses (
    id integer PRIMARY KEY,
    name text NOT NULL,
    street1 text NOT NULL, street2 text NOT NULL, city text NOT NULL, state text NOT NULL, zip text NOT NULL,
    tax integer NOT NULL,
    ytd bigint NOT NULL
) WITH (fillfactor = 10);

CREATE TABLE districts (
    warehouse_id integer, id integer,
    name text NOT NULL,
    street1 text NOT NULL, street2 text NOT NULL, city text NOT NULL, state text NOT NULL, zip text NOT NULL,
    tax integer NOT NULL,
    ytd bigint NOT NULL,
    next_order_id integer NOT NULL,
    PRIMARY KEY (warehouse_id, id)
) WITH (fillfactor = 10);

CREATE TABLE customers (
    warehouse_id integer, district_id integer, id integer,
    first_name text NOT NULL, middle_name text NOT NULL, last_name text NOT NULL,
    street1 text NOT NULL, street2 text NOT NULL, city text NOT NULL, state text NOT NULL, zip text NOT NULL,
    phone text NOT NULL,
    since timestamptz NOT NULL,
    credit text NOT NULL,
    credit_limit bigint NOT NULL,
    discount integer NOT NULL,
    balance bigint NOT NULL,
    ytd_payment bigint NOT NULL,
    payment_count integer NOT NULL,
    delivery_count integer NOT NULL,
    data text NOT NULL,
    PRIMARY KEY (warehouse_id, district_id, id)
) WITH (fillfactor = 85);
CREATE INDEX ON customers (warehouse_id, district_id, last_name, first_name COLLATE "C", id);

CREATE TABLE history (
    customer_warehouse_id integer NOT NULL, customer_district_id integer NOT NULL, customer_id integer NOT NULL,
    warehouse_id integer NOT NULL, district_id integer NOT NULL,
    paid_at timestamptz NOT NULL,
    amount bigint NOT NULL,
    data text NOT NULL
);

CREATE TABLE orders (
    warehouse_id integer, district_id integer, id integer,
    customer_id integer NOT NULL,
    entered_at timestamptz NOT NULL,
    carrier_id integer,
    line_count integer NOT NULL,
    all_local boolean NOT NULL,
    PRIMARY KEY (warehouse_id, district_id, id)
) WITH (fillfactor = 85);
CREATE INDEX ON orders (warehouse_id, district_id, customer_id, id);

CREATE TABLE new_orders (
    warehouse_id integer, district_id integer, id integer,
    PRIMARY KEY (warehouse_id, district_id, id)
);

CREATE TABLE order_lines (
    warehouse_id integer, district_id integer, order_id integer, number integer,
    item_id integer NOT NULL,
    supplier_id integer NOT NULL,
    delivered_at timestamptz,
    quantity integer NOT NULL,
    amount bigint NOT NULL,
    dist_info text NOT NULL,
    PRIMARY KEY (warehouse_id, district_id, order_id, number)
) WITH (fillfactor = 80);

CREATE TABLE items (
    id integer PRIMARY KEY,
    image_id integer NOT NULL,
    name text NOT NULL,
    price bigint NOT NULL,
    data text NOT NULL
);

CREATE TABLE stock (
    warehouse_id integer, item_id integer,
    quantity integer NOT NULL,
    ytd integer NOT NULL,
    order_count integer NOT NULL,
    remote_count integer NOT NULL,
    data text NOT NULL,
    dist01 text NOT NULL, dist02 text NOT NULL, dist03 text NOT NULL, dist04 text NOT NULL, dist05 text NOT NULL,
    dist06 text NOT NULL, dist07 text NOT NULL, dist08 text NOT NULL, dist09 text NOT NULL, dist10 text NOT NULL,
    PRIMARY KEY (warehouse_id, item_id)
) WITH (fillfactor = 90);
