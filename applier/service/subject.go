package service

import (
	"errors"
	"reflect"

	"github.com/waltz-log/waltz/applier/service/internal/reacting/subject"
)

// Subject says to whom the tasks of a reaction belong, such as a customer. See [SubjectField].
type Subject struct{ field subject.Field }

// SubjectField returns a value for [ReactionOptions.Subject]. field returns the address of a field, and always of the
// same field. The field is a string, an integer or a UUID. A task with an empty string belongs to nobody.
//
// For [Effect] and [Then], T is the type of the cause. For [At] and [ForEach], T is the type of the row's key,
// and field may return its argument.
//
// No subject takes more slots than [ReactionOptions.SubjectConcurrency], and operators list, retry and discard tasks
// with waltz reaction and --subject. The commands read the field from the cause, which must be JSON. So Waltz
// stores no subject, and a new Subject also applies to the tasks that exist already.
func SubjectField[T any, F comparable](field func(*T) *F) *Subject {
	return &Subject{subject.Field{In: reflect.TypeFor[T](), Address: func(of any) any { return field(of.(*T)) }}}
}

// bindSubject checks the Subject of a reaction that is bound otherwise.
func (r *reaction) bindSubject() (err error) {
	switch {
	case r.Subject == nil && r.SubjectConcurrency != 0:
		err = errors.New("SubjectConcurrency needs a Subject")
	case r.Subject == nil:
	case r.calendar != nil:
		err = errors.New("the instants of a schedule have no subject: remove Subject")
	case r.timers != nil:
		r.subjects, err = r.Subject.field.OfKeys(r.timers.Table)
	case r.fanOut != nil:
		r.subjects, err = r.Subject.field.OfKeys(r.fanOut.index.Table)
	default:
		r.subjects, err = r.Subject.field.OfCauses(r.cause)
	}
	return err
}
