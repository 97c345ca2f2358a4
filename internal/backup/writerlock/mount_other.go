//go:build !linux

package writerlock

func mountOf(string) string { return "" }
