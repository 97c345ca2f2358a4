//go:build compat

package compat

import (
	"fmt"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func TestGoAPI(t *testing.T) {
	eachBaseline(t, checkGoAPI, func(t *testing.T, old, now *release) {
		before, after := publicAPI(t, old), publicAPI(t, now)
		breaks := hiddenBreaks(before, after)
		for _, c := range apidiff.ModuleChanges(before, after).Changes {
			if what, is := apiBreak(c); is {
				breaks = append(breaks, what)
			}
		}
		requireNoBreaks(t, old, "api", breaks)
	})
}

// private matches the packages that are no API. Examples are there to be copied.
var private = regexp.MustCompile(`/(internal|examples|scripts)(/|$)`)

// publicAPI loads the types of the public packages. That compiles them, so it lists them first.
func publicAPI(t *testing.T, r *release) *apidiff.Module {
	const libraries = `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`
	listed := run(t, "go", "-C", r.source, "list", "-find", "-f", libraries, "./...")
	public := slices.DeleteFunc(strings.Fields(listed), private.MatchString)
	require.NotEmpty(t, public)
	config := &packages.Config{Context: t.Context(), Dir: r.source, BuildFlags: r.compileFlags(), Mode: packages.NeedName | packages.NeedTypes}
	r.compiling.Lock()
	loaded, err := packages.Load(config, public...)
	r.compiling.Unlock()
	require.NoError(t, err)
	m := &apidiff.Module{Path: module}
	for _, p := range loaded {
		require.Empty(t, p.Errors)
		m.Packages = append(m.Packages, p.Types)
	}
	return m
}

var (
	changedType = regexp.MustCompile(`^(.*): changed from (.*) to (.*)$`)
	// ownType matches the name of a type of this module, as apidiff writes it.
	ownType = regexp.MustCompile(`(` + regexp.QuoteMeta(module) + `/[\w/]+\.)?\b[A-Z]\w*`)
	// newCall matches a method that gRPC generates for a new call.
	newCall = regexp.MustCompile(`^\./proto/\w+\.\w+(Client|Server)\.\w+: added$`)
)

// apiBreak returns the text of a change, and whether it breaks programs. apidiff takes a type that
// has moved to another package for a different one, even behind an alias. hiddenBreaks judges those.
func apiBreak(c apidiff.Change) (string, bool) {
	if m := changedType.FindStringSubmatch(c.Message); m != nil && ownType.ReplaceAllString(m[2], "T") == ownType.ReplaceAllString(m[3], "T") {
		return "", false
	}
	return strings.ReplaceAll(c.Message, module+"/", ""), !c.Compatible && !newCall.MatchString(c.Message)
}

// hiddenBreaks finds what apidiff does not look at: fields and methods of internal types that the
// API hands out, and the tags that say how a field is named in JSON and numbered on the wire.
func hiddenBreaks(before, after *apidiff.Module) []string {
	now := map[string]*types.Package{}
	for _, p := range after.Packages {
		now[p.Path()] = p
	}
	w := &typeWalk{now: now, seen: map[[2]types.Type]bool{}}
	for _, p := range before.Packages {
		for _, name := range p.Scope().Names() {
			if old := p.Scope().Lookup(name); old.Exported() && w.lookup(old) != nil {
				w.compare(old.Type(), w.lookup(old).Type(), p.Name()+"."+name)
			}
		}
	}
	return w.breaks
}

// typeWalk goes through an old and a new type side by side.
type typeWalk struct {
	now    map[string]*types.Package
	seen   map[[2]types.Type]bool
	breaks []string
}

// lookup returns what has the name of an old object now, or nil.
func (w *typeWalk) lookup(old types.Object) types.Object {
	if p := w.now[old.Pkg().Path()]; p != nil {
		return p.Scope().Lookup(old.Name())
	}
	return nil
}

func (w *typeWalk) broke(where, format string, args ...any) {
	w.breaks = append(w.breaks, where+": "+strings.ReplaceAll(fmt.Sprintf(format, args...), module+"/", ""))
}

func (w *typeWalk) compare(old, now types.Type, where string) {
	old, now = types.Unalias(old), types.Unalias(now)
	if reflect.TypeOf(old) != reflect.TypeOf(now) {
		w.broke(where, "is another kind of type")
		return
	}
	switch old := old.(type) {
	case *types.Named:
		now := now.(*types.Named)
		w.named(old.Origin(), now.Origin(), where)
		for i := range min(old.TypeArgs().Len(), now.TypeArgs().Len()) {
			w.compare(old.TypeArgs().At(i), now.TypeArgs().At(i), where)
		}
	case *types.Map:
		w.compare(old.Key(), now.(*types.Map).Key(), where)
		w.compare(old.Elem(), now.(*types.Map).Elem(), where)
	case *types.Basic:
		if old.Kind() != now.(*types.Basic).Kind() {
			w.broke(where, "changed from %s to %s", old, now)
		}
	case *types.Signature:
		w.compare(old.Params(), now.(*types.Signature).Params(), where)
		w.compare(old.Results(), now.(*types.Signature).Results(), where)
	case *types.Tuple:
		if old.Len() != now.(*types.Tuple).Len() {
			w.broke(where, "has other parameters or results")
			return
		}
		for i := range old.Len() {
			w.compare(old.At(i).Type(), now.(*types.Tuple).At(i).Type(), where)
		}
	case *types.Struct:
		w.fields(old, now.(*types.Struct), where)
	case interface{ Elem() types.Type }:
		w.compare(old.Elem(), now.(interface{ Elem() types.Type }).Elem(), where)
	}
}

// betweenPackages has the methods by which package service calls package reports. The API hands out no value
// for their parameters, and a program can't name those types, so it can neither use nor implement these methods.
var betweenPackages = []string{"report.Query.Open", "report.Query.Plain"}

func (w *typeWalk) named(old, now *types.Named, where string) {
	name := old.Obj()
	if name.Pkg() == nil || !strings.HasPrefix(name.Pkg().Path(), module) {
		if old.String() != now.String() {
			w.broke(where, "changed from %s to %s", old, now)
		}
		return
	}
	if public := w.lookup(name); public != nil && name.Exported() { // callers can write this name
		if is, ok := types.Unalias(public.Type()).(*types.Named); !ok || is.Origin() != now {
			w.broke(where, "changed from %s to %s", old, now)
			return
		}
	}
	if w.seen[[2]types.Type{old, now}] {
		return
	}
	w.seen[[2]types.Type{old, now}] = true
	where = name.Pkg().Name() + "." + name.Name()
	w.compare(old.Underlying(), now.Underlying(), where)
	methods := types.NewMethodSet(types.NewPointer(old))
	if types.IsInterface(old) {
		methods = types.NewMethodSet(old)
	}
	for m := range methods.Methods() {
		if !m.Obj().Exported() || slices.Contains(betweenPackages, where+"."+m.Obj().Name()) {
			continue
		}
		if found, _, _ := types.LookupFieldOrMethod(now, true, nil, m.Obj().Name()); found == nil {
			w.broke(where+"."+m.Obj().Name(), "removed")
		} else {
			w.compare(m.Obj().Type(), found.Type(), where+"."+m.Obj().Name())
		}
	}
}

func (w *typeWalk) fields(old, now *types.Struct, where string) {
	for i := range old.NumFields() {
		f := old.Field(i)
		if !f.Exported() {
			continue
		}
		at := where + "." + f.Name()
		found, index, _ := types.LookupFieldOrMethod(now, true, nil, f.Name())
		if found == nil {
			w.broke(at, "removed")
			continue
		}
		w.compare(f.Type(), found.Type(), at)
		for _, key := range []string{"json", "yaml", "protobuf"} {
			if tag := reflect.StructTag(old.Tag(i)).Get(key); tag != "" && len(index) == 1 && tag != reflect.StructTag(now.Tag(index[0])).Get(key) {
				w.broke(at, "no longer has the tag %s:%q", key, tag)
			}
		}
	}
}
