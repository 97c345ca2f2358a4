-- Keeps what readers have built on the views in the setting waltz.retired, if their successors differ only in
-- types. postgres.sql calls it. A reader's view is published again with the new types. If that is not possible, as for
-- one of another owner, the retired view stays as an adapter: it shows its successor with the old types, and fails
-- on a value that does not fit. It has privileges of its own, so it also fails if the user, or the owner of a view
-- on it, has lost a privilege on the successor.
DO $$
DECLARE
  retired  oid[] := current_setting('waltz.retired')::oid[];
  any_type boolean := (current_setting('waltz.change')::jsonb->>'AnyType')::boolean;
  path     text := current_setting('search_path');
  tried    oid[];
  v        record;
  x        record;
  reader   pg_class;
  query    text;
  adapter  text;
  revoked  constant text := $guard$
    WITH RECURSIVE adapter AS (SELECT oid FROM pg_class WHERE relname = %1$L), above AS (
      SELECT oid FROM adapter UNION
      SELECT w.ev_class FROM above JOIN pg_depend AS d ON d.refclassid = 'pg_class'::regclass AND d.refobjid = above.oid
      JOIN pg_rewrite AS w ON d.classid = 'pg_rewrite'::regclass AND w.oid = d.objid)
    SELECT (r.name || %3$L)::int
    FROM (SELECT current_user UNION SELECT pg_get_userbyid(relowner) FROM above JOIN pg_class USING (oid)) AS r (name),
      unnest(ARRAY(SELECT attname FROM pg_attribute JOIN adapter ON attrelid = adapter.oid)) AS c (name)
    WHERE has_column_privilege(r.name, (SELECT min(oid) FROM adapter), c.name, 'SELECT')
      AND NOT has_column_privilege(r.name, %2$L::regclass, c.name, 'SELECT') $guard$;
BEGIN
  FOR v IN
    SELECT was.oid::regclass AS was, made.oid::regclass AS made, was.reltype, was.reloptions,
      jsonb_object_agg(ot.typname, nt.typname) FILTER (WHERE ot.typname LIKE 'waltz\_%' AND nt.typtype = 'e') AS enums,
      string_agg(CASE WHEN same THEN quote_ident(o.attname) ELSE concat(
        -- The message becomes an error only for a row. It does not have the value.
        format('CASE WHEN %1$I%2$s::%3$s%2$s <> %1$I%2$s THEN (%4$L || left(%1$I::text, 0))::int::text::%3$s ELSE %1$I%2$s::%3$s END',
          o.attname, CASE WHEN NOT related THEN '::text' END, format_type(o.atttypid, o.atttypmod),
          format('column %I of %I has a new type, and a value does not fit the old one: create your view on %2$I again', o.attname, made.relname)),
        ' COLLATE ' || nullif(o.attcollation, 0)::regcollation, ' AS ', quote_ident(o.attname)) END, ', ' ORDER BY o.attnum) AS columns
    FROM pg_class AS was JOIN pg_class AS made ON made.relnamespace = was.relnamespace AND ('waltz_old_' || made.relname)::name = was.relname
    JOIN pg_attribute AS o ON o.attrelid = was.oid LEFT JOIN pg_attribute AS n ON n.attrelid = made.oid AND n.attname = o.attname
    LEFT JOIN pg_type AS ot ON o.atttypid IN (ot.oid, ot.typarray) AND ot.typtype = 'e'
    LEFT JOIN pg_type AS nt ON n.atttypid IN (nt.oid, nt.typarray) AND nt.typtype = 'e',
    LATERAL (SELECT (o.atttypid, o.atttypmod, o.attcollation) = (n.atttypid, n.atttypmod, n.attcollation), o.atttypid = n.atttypid OR EXISTS (
      SELECT FROM pg_cast WHERE castcontext = 'i' AND (castsource, casttarget) IN ((o.atttypid, n.atttypid), (n.atttypid, o.atttypid)))) AS types (same, related)
    WHERE was.oid = ANY (retired) GROUP BY was.oid, made.oid
    HAVING bool_and(n.attnum IS NOT NULL AND (related OR any_type)) AND NOT bool_and(same)
  LOOP
    tried := retired;
    LOOP -- each round may replace further views
      SELECT c.* INTO reader FROM pg_depend AS d JOIN pg_rewrite AS w ON d.classid = w.tableoid AND d.objid = w.oid JOIN pg_class AS c ON c.oid = w.ev_class
      WHERE d.refclassid = c.tableoid AND d.refobjid = v.was AND c.oid <> ALL (tried) AND c.relkind = 'v' AND c.relpersistence = 'p' AND NOT c.relhastriggers
        AND pg_has_role(c.relowner, 'USAGE') AND has_schema_privilege(c.relnamespace, 'USAGE')
        AND NOT EXISTS (SELECT FROM pg_rewrite WHERE ev_class = c.oid AND rulename <> '_RETURN')
      ORDER BY c.oid LIMIT 1;
      EXIT WHEN NOT FOUND;
      tried := tried || reader.oid;
      BEGIN
        PERFORM set_config('search_path', '', true);
        query := regexp_replace(replace(pg_get_viewdef(reader.oid), '"waltz_old_', '"'), '\mwaltz_old_(\w+)', '"\1"', 'g');
        FOR x IN SELECT * FROM jsonb_each_text(v.enums) LOOP
          query := replace(query, x.key, x.value);
        END LOOP;
        PERFORM set_config('search_path', reader.relnamespace::regnamespace || ', ' || path, true);
        PERFORM set_config('waltz.change', json_build_object('AnyType', true, 'Locks', ARRAY[reader.relname],
          'Stale', ARRAY[json_build_object('Name', reader.relname, 'SQL', rtrim(query, ';'))])::text, true);
        EXECUTE current_setting('waltz.publish');
        PERFORM set_config('search_path', path, true);
      EXCEPTION WHEN syntax_error_or_access_rule_violation OR data_exception OR SQLSTATE 'WZ001' OR SQLSTATE 'WZ002' THEN
        NULL; -- it reads the adapter
      END;
    END LOOP;

    CONTINUE WHEN NOT EXISTS (
      SELECT FROM pg_depend AS d LEFT JOIN pg_rewrite AS w ON d.classid = w.tableoid AND d.objid = w.oid
      WHERE (d.refclassid, d.refobjid) IN (('pg_class'::regclass, v.was), ('pg_type'::regclass, v.reltype))
        AND d.deptype = 'n' AND coalesce(w.ev_class, 0) <> ALL (retired));
    adapter := 'waltz_adapter_' || left(md5(gen_random_uuid()::text), 12);
    EXECUTE format('CREATE OR REPLACE VIEW %s%s AS SELECT %s FROM %s WHERE (%s) IS NULL',
      v.was, ' WITH (' || array_to_string(v.reloptions, ', ') || ')', v.columns, v.made,
      format(revoked, adapter, v.made, format(' may no longer read %s: revoke its privileges on %s, too', v.made, adapter)));
    EXECUTE format('ALTER VIEW %s RENAME TO %I', v.was, adapter);
    EXECUTE format('COMMENT ON VIEW %s IS %L', v.was, format('%s with its earlier types. Read %1$s instead.', v.made));
    retired := array_remove(retired, v.was::oid);
  END LOOP;
  PERFORM set_config('waltz.retired', retired::text, true);
END $$
