-- The five transactions, for READ COMMITTED. Row locks keep the consistency conditions. They are
-- taken in one order, so there are no deadlocks and no retries: open orders, customers, stock by its
-- key, the district, the warehouse. The busiest rows come last, and are held for the shortest time.

CREATE FUNCTION new_order(
    w integer, d integer, c integer, item_ids integer[], supplier_ids integer[], quantities integer[],
    OUT o_id integer, OUT o_entered_at timestamptz, OUT c_last_name text, OUT c_credit text, OUT c_discount integer,
    OUT w_tax integer, OUT d_tax integer, OUT total bigint,
    OUT names text[], OUT prices bigint[], OUT amounts bigint[], OUT in_stock integer[], OUT brands boolean[]
) LANGUAGE plpgsql AS $$
DECLARE
    l record;
    left_over integer;
    original boolean;
    info text;
    infos text[];
    previous integer;
BEGIN
    SELECT cu.last_name, cu.credit, cu.discount, wa.tax INTO STRICT c_last_name, c_credit, c_discount, w_tax
    FROM customers cu, warehouses wa WHERE cu.warehouse_id = w AND cu.district_id = d AND cu.id = c AND wa.id = w;

    names := array_fill(''::text, ARRAY[cardinality(item_ids)]);
    infos := names;
    prices := array_fill(0::bigint, ARRAY[cardinality(item_ids)]);
    amounts := prices;
    in_stock := quantities;
    brands := array_fill(false, ARRAY[cardinality(item_ids)]);
    total := 0;

    -- One UPDATE for all lines would lock in no certain order, and miss an item that comes twice.
    FOR l IN
        SELECT u.n::integer, u.item, u.supplier, u.quantity, i.name, i.price, i.data
        FROM unnest(item_ids, supplier_ids, quantities) WITH ORDINALITY u (item, supplier, quantity, n)
        LEFT JOIN items i ON i.id = u.item ORDER BY u.supplier, u.item, u.n
    LOOP
        IF l.name IS NULL THEN
            RAISE 'item number is not valid' USING ERRCODE = 'TPCC1';
        END IF;
        UPDATE stock SET
            quantity = quantity - l.quantity + CASE WHEN quantity - l.quantity < 10 THEN 91 ELSE 0 END,
            ytd = ytd + l.quantity, order_count = order_count + 1, remote_count = remote_count + (l.supplier <> w)::integer
        WHERE warehouse_id = l.supplier AND item_id = l.item
        RETURNING quantity, data LIKE '%ORIGINAL%', CASE d
            WHEN 1 THEN dist01 WHEN 2 THEN dist02 WHEN 3 THEN dist03 WHEN 4 THEN dist04 WHEN 5 THEN dist05
            WHEN 6 THEN dist06 WHEN 7 THEN dist07 WHEN 8 THEN dist08 WHEN 9 THEN dist09 ELSE dist10 END
        INTO STRICT left_over, original, info;
        names[l.n] := l.name;
        prices[l.n] := l.price;
        amounts[l.n] := l.price * l.quantity;
        in_stock[l.n] := left_over;
        brands[l.n] := original AND l.data LIKE '%ORIGINAL%';
        infos[l.n] := info;
        total := total + l.price * l.quantity;
        IF l.item = previous THEN
            FOR i IN 1..l.n LOOP
                CONTINUE WHEN item_ids[i] <> l.item OR supplier_ids[i] <> l.supplier;
                in_stock[i] := left_over;
            END LOOP;
        END IF;
        previous := l.item;
    END LOOP;

    UPDATE districts SET next_order_id = next_order_id + 1 WHERE warehouse_id = w AND id = d
    RETURNING next_order_id - 1, tax INTO STRICT o_id, d_tax;
    o_entered_at := now();
    INSERT INTO orders VALUES (w, d, o_id, c, o_entered_at, NULL, cardinality(item_ids), w = ALL (supplier_ids));
    INSERT INTO new_orders VALUES (w, d, o_id);
    INSERT INTO order_lines
    SELECT w, d, o_id, u.n, u.item, u.supplier, NULL, u.quantity, u.amount, u.dist_info
    FROM unnest(item_ids, supplier_ids, quantities, amounts, infos) WITH ORDINALITY u (item, supplier, quantity, amount, dist_info, n);
    total := total * (10000 - c_discount) * (10000 + w_tax + d_tax) / 100000000;
END $$;

-- The middle one of a district's customers with a last name.
CREATE FUNCTION customer_named(w integer, d integer, wanted text) RETURNS integer LANGUAGE plpgsql STABLE AS $$
DECLARE
    ids integer[] := ARRAY(
        SELECT id FROM customers WHERE warehouse_id = w AND district_id = d AND last_name = wanted
        ORDER BY first_name COLLATE "C", id);
BEGIN
    RETURN ids[(cardinality(ids) + 1) / 2];
END $$;

CREATE FUNCTION payment(
    w integer, d integer, cw integer, cd integer, INOUT c integer, wanted text, paid bigint,
    OUT h_paid_at timestamptz, OUT w_address text[], OUT d_address text[], OUT c_name text[], OUT c_address text[],
    OUT c_phone text, OUT c_since timestamptz, OUT c_credit text, OUT c_credit_limit bigint, OUT c_discount integer,
    OUT c_balance bigint, OUT c_data text
) LANGUAGE plpgsql AS $$
DECLARE
    w_name text;
    d_name text;
BEGIN
    IF wanted <> '' THEN
        c := customer_named(cw, cd, wanted);
    END IF;
    UPDATE customers SET
        balance = balance - paid, ytd_payment = ytd_payment + paid, payment_count = payment_count + 1,
        data = CASE credit WHEN 'BC' THEN left(concat_ws(' ', c, cd, cw, d, w, paid, data), 500) ELSE data END
    WHERE warehouse_id = cw AND district_id = cd AND id = c
    RETURNING ARRAY[first_name, middle_name, last_name], ARRAY[street1, street2, city, state, zip],
        phone, since, credit, credit_limit, discount, balance, CASE credit WHEN 'BC' THEN left(data, 200) ELSE '' END
    INTO STRICT c_name, c_address, c_phone, c_since, c_credit, c_credit_limit, c_discount, c_balance, c_data;

    UPDATE districts SET ytd = ytd + paid WHERE warehouse_id = w AND id = d
    RETURNING name, ARRAY[street1, street2, city, state, zip] INTO STRICT d_name, d_address;
    UPDATE warehouses SET ytd = ytd + paid WHERE id = w
    RETURNING name, ARRAY[street1, street2, city, state, zip] INTO STRICT w_name, w_address;
    h_paid_at := now();
    INSERT INTO history VALUES (cw, cd, c, w, d, h_paid_at, paid, w_name || '    ' || d_name);
END $$;

-- All statements of a STABLE function read one snapshot.
CREATE FUNCTION order_status(
    w integer, d integer, INOUT c integer, wanted text,
    OUT c_name text[], OUT c_balance bigint, OUT o_id integer, OUT o_entered_at timestamptz, OUT o_carrier_id integer,
    OUT item_ids integer[], OUT supplier_ids integer[], OUT quantities integer[], OUT amounts bigint[], OUT dates timestamptz[]
) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF wanted <> '' THEN
        c := customer_named(w, d, wanted);
    END IF;
    SELECT ARRAY[first_name, middle_name, last_name], balance INTO STRICT c_name, c_balance
    FROM customers WHERE warehouse_id = w AND district_id = d AND id = c;
    SELECT id, entered_at, carrier_id INTO STRICT o_id, o_entered_at, o_carrier_id
    FROM orders WHERE warehouse_id = w AND district_id = d AND customer_id = c ORDER BY id DESC LIMIT 1;
    SELECT array_agg(item_id), array_agg(supplier_id), array_agg(quantity), array_agg(amount), array_agg(delivered_at)
    INTO item_ids, supplier_ids, quantities, amounts, dates
    FROM (SELECT * FROM order_lines WHERE warehouse_id = w AND district_id = d AND order_id = o_id ORDER BY number) l;
END $$;

CREATE FUNCTION delivery(w integer, carrier integer, OUT order_ids integer[]) LANGUAGE plpgsql AS $$
DECLARE
    o integer;
    c integer;
    total bigint;
BEGIN
    FOR d IN 1..10 LOOP
        -- If another delivery has taken the oldest order, FOR UPDATE waits and continues with the next one.
        DELETE FROM new_orders WHERE warehouse_id = w AND district_id = d AND id = (
            SELECT id FROM new_orders WHERE warehouse_id = w AND district_id = d ORDER BY id LIMIT 1 FOR UPDATE)
        RETURNING id INTO o;
        order_ids[d] := coalesce(o, 0);
        CONTINUE WHEN o IS NULL;
        UPDATE orders SET carrier_id = carrier WHERE warehouse_id = w AND district_id = d AND id = o
        RETURNING customer_id INTO STRICT c;
        WITH delivered AS (
            UPDATE order_lines SET delivered_at = now() WHERE warehouse_id = w AND district_id = d AND order_id = o
            RETURNING amount)
        SELECT sum(amount) INTO total FROM delivered;
        UPDATE customers SET balance = balance + total, delivery_count = delivery_count + 1
        WHERE warehouse_id = w AND district_id = d AND id = c;
    END LOOP;
END $$;

CREATE FUNCTION stock_level(w integer, d integer, threshold integer, OUT low_stock integer) LANGUAGE plpgsql STABLE AS $$
DECLARE
    next_id integer;
BEGIN
    SELECT next_order_id INTO STRICT next_id FROM districts WHERE warehouse_id = w AND id = d;
    SELECT count(*) INTO low_stock FROM stock
    WHERE warehouse_id = w AND quantity < threshold AND item_id = ANY (ARRAY(
        SELECT item_id FROM order_lines
        WHERE warehouse_id = w AND district_id = d AND order_id >= next_id - 20 AND order_id < next_id));
END $$;
