// Package personal gives a service of package [applier/service] fields that can be erased, although the log forgets
// nothing. A [Text] is sealed with a key for each person. It stays sealed in the log and the tables, and is opened
// only to show it. A transaction of [ErasedBy] destroys the key. See [Personal data].
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [Personal data]: https://github.com/waltz-log/waltz/blob/main/docs/services/personal-data.md
package personal

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
)

// Text is a sealed string, for transactions and rows. The zero value opens as "".
type Text string

// UnmarshalText refuses a string that is not sealed. So a decision can't put one.
func (t *Text) UnmarshalText(data []byte) error { return unmarshal(t, textFormat, data) }

// Token stands for a string in an index or a key. See [Vault.Token].
type Token string

// UnmarshalText refuses a string that is no token. So a decision can't put one.
func (t *Token) UnmarshalText(data []byte) error { return unmarshal(t, tokenFormat, data) }

func unmarshal[T ~string](t *T, format *regexp.Regexp, data []byte) error {
	if len(data) > 0 && !format.Match(data) {
		return errNotSealed
	}
	*t = T(data)
	return nil
}

// Erasure is a kind of transaction that erases a person.
type Erasure struct {
	kind    reflect.Type
	subject func(any) string
	realm   string // "" for the service's own
}

// ErasedBy says that each transaction with the Go type T erases a subject, unless that is "". This includes the
// transactions that the log has already, which Options.KeysEraseOld must confirm. subject must depend only on the
// transaction, and never change its results.
func ErasedBy[T any](subject func(T) string) Erasure {
	return Erasure{kind: reflect.TypeFor[T](), subject: func(v any) string { return subject(v.(T)) }}
}

// In says that the subject is a person of another realm, which by default is another service's name. The service
// can then open that realm's values, too. It needs the same table of keys, and all erasing kinds of that realm.
func (e Erasure) In(realm string) Erasure {
	e.realm = realm
	return e
}

// Keys gives a service or a sandbox a [Vault]. Pass the result with the other events.
func Keys(erasures ...Erasure) service.Event {
	return service.Extend(declaration{erasures: erasures, checkEvery: 5 * time.Second})
}

// Of returns the vault of a decision, a service or a sandbox. It panics if their events lack [Keys].
func Of[In *service.Decision | *service.Service | *service.Sandbox](in In) *Vault { return vaultOf(in) }

// OfEffect is like [Of], for the context of an effect or a subscription.
func OfEffect(ctx context.Context) *Vault { return vaultOf(ctx) }

func vaultOf(caller any) *Vault {
	v, has := service.ExtensionOf(caller).(extension.Caller).State.(*Vault)
	if !has {
		panic("personal: there is no vault: add personal.Keys to the events, and give OfEffect only the context of an effect")
	}
	return v
}

// Seal is [Vault.Seal] in a decision. If it fails, the decision ends with that error, whatever its function returns.
// A new key is stored only if the decision succeeds.
func Seal(d *service.Decision, subject, text string) Text {
	v := Of(d)
	caller := service.ExtensionOf(d).(extension.Caller)
	if caller.Placing { // this execution commits nothing, so any key will do
		return newKey().seal(v.realm.id, v.realm.person(subject), text)
	}

	// The caller's key follows the route. A shorter text could be in a random key by chance.
	if _, key, _ := strings.Cut(caller.Key, ":"); len(text) >= 8 && strings.Contains(key, text) {
		_ = caller.Fail(service.Invalid(errors.New("the idempotency key contains personal data: use a random key")))
		return ""
	}

	seal := v.Seal
	if v.host.Log != nil { // a sandbox appends nothing
		if *caller.Work == nil {
			*caller.Work = &sealing{vault: v, keys: map[string]key{}}
		}
		seal = (*caller.Work).(*sealing).seal
	}

	t, err := seal(d.Context(), subject, text)
	if err != nil {
		_ = caller.Fail(err)
	}
	return t
}

// declaration implements extension.Declaration.
type declaration struct {
	erasures   []Erasure
	checkEvery time.Duration // how often the marks advance, and the table is checked
}

func (d declaration) Check(p *model.Program) error {
	for _, e := range d.erasures {
		if p.ByType[e.kind] == nil {
			return fmt.Errorf("personal.ErasedBy is for a %s, and the service has no such kind of transaction: declare it with Apply", e.kind)
		}
	}

	inIndex := func(ix *model.Index) bool { return has[Text](ix.ValueType) || has[Text](ix.OrderType) }
	for _, t := range p.Tables {
		if has[Text](t.KeyType) || slices.ContainsFunc(t.Lookups, inIndex) {
			return fmt.Errorf("table %s has a personal.Text in its key or an index, but equal strings are sealed differently: use a personal.Token", t.Name)
		}
	}
	return nil
}

func checkRequest(t reflect.Type) error {
	if has[Text](t) || has[Token](t) {
		return fmt.Errorf("the request %s has a personal.Text or Token, so a caller could pass that of another person: take a string, and seal it in the decision", t)
	}
	return nil
}

// has reports whether a type has a T at any depth. above are the types that contain it.
func has[T any](t reflect.Type, above ...reflect.Type) bool {
	if t == nil || slices.Contains(above, t) {
		return false
	}

	inside := func(part reflect.Type) bool { return has[T](part, append(above, t)...) }
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return inside(t.Elem())
	case reflect.Map:
		return inside(t.Key()) || inside(t.Elem())
	case reflect.Struct:
		return slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return inside(f.Type) })
	}
	return t == reflect.TypeFor[T]()
}

// collect returns each well-formed Text and Token in a decoded value.
func collect(value any) (all []Text) {
	walk(reflect.ValueOf(value), func(v reflect.Value) {
		isText := v.Type() == reflect.TypeFor[Text]() && textFormat.MatchString(v.String())
		isToken := v.Type() == reflect.TypeFor[Token]() && tokenFormat.MatchString(v.String())
		if isText || isToken {
			all = append(all, Text(v.String()))
		}
	})
	return all
}

// walk visits a decoded value, and its parts at any depth.
func walk(v reflect.Value, visit func(reflect.Value)) {
	switch v.Kind() {
	case reflect.Invalid:
		return
	case reflect.Pointer:
		walk(v.Elem(), visit)
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Kind() != reflect.Map && v.Type().Elem().Kind() == reflect.Uint8 { // bytes may be many
			break
		}
		for key, element := range v.Seq2() {
			walk(key, visit)
			walk(element, visit)
		}
	case reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() || f.Anonymous {
				walk(field, visit)
			}
		}
	}
	visit(v)
}
