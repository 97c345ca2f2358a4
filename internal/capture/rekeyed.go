package capture

import "github.com/waltz-log/waltz/waltz"

// Rekeyed says that a table has got its ID only for a key of other columns. A reader may continue with the rows
// that the earlier ID had at a position. It skips those with a null in the new key, and keeps any one of several
// duplicates. The rows are exact again at the positions of the table's [Repair]s.
type Rekeyed struct {
	Table int64 `json:"table"` // the earlier ID
	LSN   LSN   `json:"lsn"`
}

// BeforeLog is [Copy.After] if the copy was made under an earlier ID. To readers that need its rows, including those
// of release 0.4.0, it looks trimmed. So they ask for another one.
const BeforeLog = waltz.None - 1
