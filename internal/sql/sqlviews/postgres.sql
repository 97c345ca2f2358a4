-- Makes the change in the setting waltz.change. In PostgreSQL, privileges and other views belong to a
-- view and not to its name. So a view is replaced in place if its columns allow that. Otherwise a new
-- view gets the name, the privileges and the readers' views of the old one.
DO $$
DECLARE
  change  jsonb := jsonb_strip_nulls(current_setting('waltz.change')::jsonb);
  own     oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM jsonb_array_elements_text(change->'Own') AS n WHERE to_regclass(quote_ident(n)) IS NOT NULL);
  locks   oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM jsonb_array_elements_text(change->'Locks') AS n);
  retired oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM jsonb_array_elements_text(change->'Gone') AS n);
  me      text := current_setting('role');
  wait    interval := current_setting('lock_timeout')::interval;
  began   timestamptz;
  theirs  jsonb; -- the readers' views that read the owner's, with their SQL before any name has changed
  v       record;
  x       record;
  was     pg_class;
  made    regclass;
  source  regclass;
  options text;
  listed  text;
  fits    boolean;
  ordered boolean;
BEGIN
  SELECT jsonb_agg(jsonb_build_object('id', c.oid::bigint, 'sql', pg_get_viewdef(c.oid))) INTO theirs
  FROM pg_class AS c WHERE c.relkind = 'v' AND c.oid <> ALL (own) AND c.oid IN (
    SELECT w.ev_class FROM pg_depend AS d JOIN pg_rewrite AS w ON d.classid = 'pg_rewrite'::regclass AND w.oid = d.objid
    WHERE d.refclassid = 'pg_class'::regclass AND d.refobjid = ANY (locks));

  -- Lock in the order in which a query does: a view before those that it reads. All locks share one
  -- time limit. LOCK TABLE would also lock the tables, so the view is given to its owner instead.
  began := clock_timestamp();
  FOR x IN
    SELECT c.oid::regclass AS name, c.relowner::regrole AS owner FROM pg_class AS c
    WHERE c.oid = ANY (locks) OR c.oid IN (SELECT id FROM jsonb_to_recordset(theirs) AS t(id oid)) AND pg_has_role(c.relowner, 'USAGE')
    ORDER BY c.oid = ANY (retired) DESC, array_position(locks, c.oid) DESC NULLS FIRST, c.oid DESC
  LOOP
    EXECUTE format('ALTER VIEW %s OWNER TO %s', x.name, x.owner);
    PERFORM set_config('lock_timeout', greatest(5, 1000 * extract(epoch FROM wait - (clock_timestamp() - began)))::int::text, true);
  END LOOP;

  FOR v IN SELECT "Name" AS name, "SQL" AS sql FROM jsonb_to_recordset(change->'Stale') AS s("Name" text, "SQL" text) LOOP
    SELECT * INTO was FROM pg_class WHERE oid = to_regclass(quote_ident(v.name));
    options := coalesce(' WITH (' || array_to_string(was.reloptions, ', ') || ')', '');
    BEGIN
      EXECUTE format('CREATE VIEW %I%s AS %s', CASE WHEN was.oid IS NULL THEN v.name ELSE 'waltz_new_' || v.name END, options, v.sql);
    EXCEPTION WHEN syntax_error_or_access_rule_violation THEN
      IF SQLSTATE = '42501' THEN RAISE; END IF;
      RAISE USING ERRCODE = 'WZ001', MESSAGE = json_build_array(v.name, SQLERRM);
    END;

    IF was.oid IS NOT NULL THEN
      made := to_regclass(quote_ident('waltz_new_' || v.name));
      SELECT bool_and(o.attnum IS NULL OR (o.atttypid, o.atttypmod, o.attcollation) IS NOT DISTINCT FROM (n.atttypid, n.atttypmod, n.attcollation)),
             bool_and(o.attnum IS NULL OR o.attnum = n.attnum), string_agg(quote_ident(attname), ', ' ORDER BY o.attnum, n.attnum)
      INTO fits, ordered, listed
      FROM (SELECT * FROM pg_attribute WHERE attrelid = was.oid) AS o FULL JOIN (SELECT * FROM pg_attribute WHERE attrelid = made) AS n USING (attname);

      IF fits AND ordered THEN
        EXECUTE format('DROP VIEW %s', made);
        EXECUTE format('CREATE OR REPLACE VIEW %I%s AS %s', v.name, options, v.sql);
      ELSIF fits AND EXISTS (
        SELECT FROM pg_depend AS d LEFT JOIN pg_rewrite AS w ON d.classid = 'pg_rewrite'::regclass AND w.oid = d.objid
        WHERE d.refclassid = 'pg_class'::regclass AND d.refobjid = was.oid AND d.deptype = 'n' AND coalesce(w.ev_class, 0) <> ALL (own)
      ) THEN -- something of a reader depends on it, and this user may not own that: new columns go to the end
        EXECUTE format('CREATE OR REPLACE VIEW %I%s AS SELECT %s FROM (%s) AS v', v.name, options, listed, rtrim(pg_get_viewdef(made), ';'));
        EXECUTE format('DROP VIEW %s', made);
      ELSE
        EXECUTE format('ALTER VIEW %I RENAME TO %I', v.name, 'waltz_old_' || v.name);
        EXECUTE format('ALTER VIEW %s RENAME TO %I', made, v.name);
        EXECUTE format('ALTER VIEW %s OWNER TO %s', made, was.relowner::regrole);
        retired := retired || was.oid;

        -- Take away what default privileges have granted, then repeat each grant, by its grantor if possible.
        FOR x IN
          SELECT DISTINCT a.grantee FROM pg_class AS c, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) AS a
          WHERE c.oid = made AND (c.relacl IS NOT NULL OR was.relacl IS NOT NULL)
        LOOP
          EXECUTE format('REVOKE ALL ON %s FROM %s', made, CASE x.grantee WHEN 0 THEN 'PUBLIC' ELSE x.grantee::regrole::text END);
        END LOOP;
        FOR x IN
          SELECT a.*, acls.of FROM (
            SELECT '' AS of, coalesce(was.relacl, acldefault('r', was.relowner)) AS acl
            WHERE was.relacl IS NOT NULL OR (SELECT relacl IS NOT NULL FROM pg_class WHERE oid = made)
            UNION ALL SELECT format('(%I)', o.attname), o.attacl FROM pg_attribute AS o JOIN pg_attribute AS n USING (attname)
            WHERE o.attrelid = was.oid AND n.attrelid = made AND o.attacl IS NOT NULL
          ) AS acls, aclexplode(acls.acl) WITH ORDINALITY AS a ORDER BY a.grantor <> was.relowner, acls.of, a.ordinality
        LOOP
          listed := format('GRANT %s %s ON %s TO %s%s', x.privilege_type, x.of, made,
            CASE x.grantee WHEN 0 THEN 'PUBLIC' ELSE x.grantee::regrole::text END, CASE WHEN x.is_grantable THEN ' WITH GRANT OPTION' END);
          IF x.grantor = was.relowner THEN
            EXECUTE listed;
            CONTINUE;
          END IF;
          BEGIN
            PERFORM set_config('role', pg_get_userbyid(x.grantor), true);
            EXECUTE listed;
            PERFORM set_config('role', me, true);
            IF NOT EXISTS (
              SELECT FROM (SELECT '' AS of, relacl AS acl FROM pg_class WHERE oid = made UNION ALL SELECT format('(%I)', attname), attacl FROM pg_attribute WHERE attrelid = made) AS acls, aclexplode(acls.acl) AS a
              WHERE (acls.of, a.grantee, a.privilege_type, a.is_grantable) = (x.of, x.grantee, x.privilege_type, x.is_grantable)
            ) THEN -- a grantor that does not have its grant option yet only gets a warning
              RAISE insufficient_privilege;
            END IF;
          EXCEPTION WHEN insufficient_privilege THEN
            EXECUTE listed;
          END;
        END LOOP;

        EXECUTE format('COMMENT ON VIEW %s IS %L', made, obj_description(was.oid, 'pg_class'));
        FOR x IN
          SELECT attname, col_description(was.oid, o.attnum) AS text FROM pg_attribute AS o JOIN pg_attribute AS n USING (attname)
          WHERE o.attrelid = was.oid AND n.attrelid = made
        LOOP
          EXECUTE format('COMMENT ON COLUMN %s.%I IS %L', made, x.attname, x.text);
        END LOOP;
      END IF;
    END IF;

    -- The view of a table shows its comments. Its owner must be able to read it, even if another user has built it.
    source := to_regclass(quote_ident(v.name || '__v' || (change->>'Version')));
    IF NOT has_table_privilege(was.relowner, source, 'SELECT') THEN
      EXECUTE format('GRANT SELECT ON %s TO %s', source, was.relowner::regrole);
    END IF;
    FOR x IN
      SELECT attname, col_description(source, t.attnum) AS text FROM pg_attribute AS t JOIN pg_attribute AS n USING (attname)
      WHERE t.attrelid = source AND n.attrelid = to_regclass(quote_ident(v.name)) AND col_description(source, t.attnum) IS NOT NULL
    LOOP
      EXECUTE format('COMMENT ON COLUMN %I.%I IS %L', v.name, x.attname, x.text);
    END LOOP;
    EXECUTE format('SELECT * FROM %I LIMIT 0', v.name); -- fails if the owner lacks a privilege
  END LOOP;

  IF cardinality(retired) > 0 THEN
    PERFORM set_config('waltz.retired', retired::text, true);
    EXECUTE current_setting('waltz.retype');
    retired := current_setting('waltz.retired')::oid[];
  END IF;
  IF cardinality(retired) = 0 THEN
    RETURN;
  END IF;
  FOR x IN
    SELECT c.oid::regclass AS name, c.reloptions, t.sql FROM jsonb_to_recordset(theirs) AS t(id oid, sql text) JOIN pg_class AS c ON c.oid = t.id
    WHERE c.oid IN (
      SELECT w.ev_class FROM pg_depend AS d JOIN pg_rewrite AS w ON d.classid = 'pg_rewrite'::regclass AND w.oid = d.objid
      WHERE d.refclassid = 'pg_class'::regclass AND d.refobjid = ANY (retired))
  LOOP
    BEGIN
      EXECUTE format('CREATE OR REPLACE VIEW %s%s AS %s', x.name, ' WITH (' || array_to_string(x.reloptions, ', ') || ')', x.sql);
    EXCEPTION WHEN syntax_error_or_access_rule_violation THEN
      RAISE USING ERRCODE = 'WZ002', MESSAGE = json_build_array('the view ' || x.name, CASE SQLSTATE
        WHEN '42501' THEN 'it reads a view that must be dropped or loses a column or its type, and this user may not change it' ELSE SQLERRM END);
    END;
  END LOOP;
  BEGIN
    EXECUTE 'DROP VIEW ' || array_to_string(retired::regclass[], ', ');
  EXCEPTION WHEN dependent_objects_still_exist THEN
    GET STACKED DIAGNOSTICS listed = PG_EXCEPTION_DETAIL;
    RAISE USING ERRCODE = 'WZ002', MESSAGE = json_build_array('another object', replace(replace(listed, 'waltz_old_', ''), chr(10), ', '));
  END;
END $$
