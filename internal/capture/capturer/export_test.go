package capturer

import "github.com/waltz-log/waltz/internal/capture"

// Reached returns the position that the reporter compares with the source's.
func (c *Capturer) Reached() capture.LSN { return c.board.reached() }
