package shape

import (
	"errors"
	"reflect"
	"sync"
)

var lossless sync.Map // the result of CheckLossless for each type

// CheckLossless returns the first of [Losses] as an error. It remembers its results.
func CheckLossless(t reflect.Type) error {
	known, cached := lossless.Load(t)
	if !cached {
		known = firstLoss(t)
		lossless.Store(t, known)
	}
	err, _ := known.(error)
	return err
}

func firstLoss(t reflect.Type) error {
	losses := Losses(t)
	if len(losses) == 0 {
		return nil
	}
	if losses[0].Certain {
		return errors.New(losses[0].Text)
	}
	return errors.New(losses[0].Text + "; if the loss is intended, give the field the tag `json:\"-\"`")
}
