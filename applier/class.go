package applier

import (
	"cmp"
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/driver"
)

// Class says what to do about an error.
type Class = driver.Class

// The classes. Package driver has the details.
const (
	ClassData          = driver.ClassData          // caused by the data of a transaction; the [Policy] decides
	ClassRetry         = driver.ClassRetry         // passes at once, such as a deadlock
	ClassBackOff       = driver.ClassBackOff       // passes after some time, such as a lost connection
	ClassPage          = driver.ClassPage          // passes when somebody does something, such as about a full disk
	ClassUnknown       = driver.ClassUnknown       // COMMIT was sent, and its outcome is not known
	ClassConfiguration = driver.ClassConfiguration // a missing table, a missing privilege or wrong SQL; the view stops
	ClassBug           = driver.ClassBug           // a broken invariant; the view stops
)

// Fault describes an error with its class and code. It also has the database's text,
// if that has no values of rows. So a Fault may be logged.
type Fault = driver.Fault

// Codes of errors that don't come from a database.
const (
	CodeDecode    = "decode"     // the codec of the kind can't decode the data
	CodeNoHandler = "no handler" // the header has no handler, and Options.UnknownHeaders is [StopUnknown]
	CodeOutdated  = "outdated"   // the partition waits, with an [OutdatedError]
	CodeHandler   = "handler"    // the handler has returned an error of its own
	CodePanic     = "panic"      // the handler panicked
	CodeEscape    = "escape"     // the handler has used its handle in a way that is not allowed
	CodeContext   = "context"    // a context was canceled, or its deadline has passed
)

// itemError says why a transaction can't be passed to its handlers.
type itemError struct {
	code string
	err  error
}

func (e *itemError) Error() string { return e.err.Error() }
func (e *itemError) Unwrap() error { return e.err }

// Coded is implemented by errors of handlers that can say more than their text. Code tells apart
// faults that need different remedies. Text may be logged, so it must not have values of
// transactions.
type Coded interface {
	error
	FaultCode() (code, text string)
}

// WithClass returns err with a class, for errors whose own type does not tell the
// class. For example, a handler that calls another service can return
// WithClass(ClassBackOff, err), so that the batch is tried again.
func WithClass(c Class, err error) error { return driver.WithClass(c, err) }

// fault classifies an error. A class from WithClass comes first, then what the
// applier knows, then what the database says. There is one exception: if a handler
// panics after the database had trouble, the class of that trouble counts. The code and
// the text of a Coded error stand above all others.
func fault(err error, database func(error) (Fault, bool)) Fault {
	f := classified(err, database)
	if c, is := errors.AsType[Coded](err); is {
		if code, text := c.FaultCode(); code != "" {
			f.Code, f.Text = code, text
		}
	}
	return f
}

func classified(err error, database func(error) (Fault, bool)) Fault {
	f, known := database(err)
	if !known {
		f = Fault{}
	}
	if c, is := driver.ClassOf(err); is {
		f.Class = c
		return ofHandler(f)
	}
	own, is := ownFault(err, known)
	if is && (own.Code != CodePanic || !known || f.Class == ClassData) {
		return own
	}
	return f
}

// ofHandler returns the fault of an error that a handler has returned. If it has no
// code, it is the handler's own error.
func ofHandler(f Fault) Fault {
	f.Code = cmp.Or(f.Code, CodeHandler)
	return f
}

// ownFault classifies the errors that the applier itself knows. known says whether
// the database knows the error, too.
func ownFault(err error, known bool) (Fault, bool) {
	if errors.Is(err, ErrEscape) {
		return Fault{Class: ClassBug, Code: CodeEscape}, true
	}
	if _, is := errors.AsType[*PanicError](err); is {
		return Fault{Class: ClassData, Code: CodePanic}, true
	}
	if e, is := errors.AsType[*itemError](err); is {
		return Fault{Class: ClassData, Code: e.code}, true
	}
	if !known && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return Fault{Class: ClassBackOff, Code: CodeContext}, true
	}
	return Fault{}, false
}
