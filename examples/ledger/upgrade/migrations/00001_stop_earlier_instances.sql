-- Each batch of an earlier instance writes this table. So after the renaming, none can change what is copied next.
-- If MySQL lacks the table after a crash at this point, rename earlier_entry back to entry, and start again.
-- +goose Up
ALTER TABLE entry RENAME TO earlier_entry;
