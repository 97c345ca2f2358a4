package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/plural"
)

type flag = pflag.Flag

// printObject prints a struct with json tags, either as one JSON object or as lines
// of name and value.
func printObject(cmd *invocation, v any) error {
	if cmd.wantsJSON() {
		return json.NewEncoder(cmd.stdout).Encode(v)
	}
	return printFields(cmd.stdout, reflect.ValueOf(v))
}

// printResult prints a result as JSON, or as the text that write produces.
func printResult(cmd *invocation, v any, write func(io.Writer) error) error {
	if cmd.wantsJSON() {
		return printObject(cmd, v)
	}
	return write(cmd.stdout)
}

func printFields(out io.Writer, v reflect.Value) error {
	w := newTable(out)
	for field, value := range v.Fields() {
		if holes, is := value.Interface().(hole.List); is && len(holes) == 0 {
			continue
		}
		name, option, _ := strings.Cut(field.Tag.Get("json"), ",")
		if option == "omitzero" && value.Kind() == reflect.Slice && value.IsNil() {
			continue
		}
		fmt.Fprintf(w, "%s\t%s\n", name, fieldText(value.Interface()))
	}
	return w.Flush()
}

// sentences is a field that has one line for each of its strings.
type sentences []string

func (all sentences) String() string { return strings.Join(all, "\n\t") }

func fieldText(v any) string {
	switch v := v.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', 3, 64)
	case *float64:
		if v == nil {
			return "not measured"
		}
		return fieldText(*v)
	case time.Time:
		return v.Format(time.RFC3339Nano)
	case map[string]float64:
		return xslices.Join(slices.Sorted(maps.Keys(v)), ", ", func(name string) string { return name + " " + fieldText(v[name]) })
	case []damageRow:
		lines := xslices.Map(v, damageRow.String)
		return cmp.Or(strings.Join(lines, "\n\t"), "none")
	}
	return fmt.Sprint(v)
}

func counted(n int, thing string) string { return plural.Count(n, thing) }

// warnf prints a warning on stderr.
func warnf(cmd *invocation, format string, args ...any) {
	fmt.Fprintf(cmd.stderr, "warning: "+format+"\n", args...)
}

// warn prints warnings on stderr.
func warn(cmd *invocation, warnings ...string) {
	for _, text := range warnings {
		warnf(cmd, "%s", text)
	}
}

// newTable returns a writer that aligns cells that end with a tab.
func newTable(out io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(out, 0, 0, 2, ' ', 0) }
