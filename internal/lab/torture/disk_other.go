//go:build !linux

package torture

import "errors"

func mountSmall(string, int64) error { return errors.ErrUnsupported }

func unmount(string) error { return errors.ErrUnsupported }

func exchange(string, string) error { return errors.ErrUnsupported }

func fill(string) error { return errors.ErrUnsupported }
