-- Snapshots read how many transactions the view lacks, together with the high-water mark. The
-- column dead used to count all dead letters that there ever were. Now it counts the open ones,
-- and has a new name, so that older programs fail instead of counting in the old way.
-- DDL commits by itself, so this file can't share a transaction. It may be run again, because
-- the column is renamed only if it has the old name. Run all statements on one connection.
-- +goose NO TRANSACTION
-- +goose Up
-- +goose StatementBegin
SET @waltz = IF(
  (SELECT count(*) FROM information_schema.columns
   WHERE table_schema = database() AND table_name = 'waltz_high_water_marks' AND column_name = 'dead') = 0,
  'DO 0',
  'ALTER TABLE waltz_high_water_marks CHANGE dead open_letters bigint NOT NULL COMMENT ''transactions up to the mark that are missing in the view''');
-- +goose StatementEnd
PREPARE waltz FROM @waltz;
EXECUTE waltz;
DEALLOCATE PREPARE waltz;
-- This changes all rows. With sql_safe_updates, it needs a LIMIT to do so.
UPDATE waltz_high_water_marks m SET m.open_letters = (
  SELECT count(*) FROM waltz_dead_letters l
  WHERE l.name = m.name AND l.version = m.version AND l.`partition` = m.`partition` AND l.state <> 'discarded')
LIMIT 9223372036854775807;

-- +goose Down
ALTER TABLE waltz_high_water_marks CHANGE open_letters dead bigint NOT NULL;
