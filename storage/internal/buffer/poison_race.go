//go:build race || poison

package buffer

// poison says whether buffers are overwritten when they go back to their pool.
const poison = true
