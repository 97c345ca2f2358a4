package viewread

// ExpireBatches leaves no time to batches of lookups. Other reads keep theirs.
func (r *Reader) ExpireBatches() { r.options.Timeout = 0 }
