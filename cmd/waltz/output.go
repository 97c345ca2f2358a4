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

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/internal/text/plural"
)

type flag = pflag.Flag

var formats = []string{"table", "json"}

// ownFormats is the annotation of a command with other formats.
const ownFormats = "waltz_formats"

// format returns the output format that the flags ask for.
func format(cmd *cobra.Command) (string, error) {
	f, err := cmd.Flags().GetString("output")
	if err != nil {
		return "", err
	}
	allowed := formats
	if own := cmd.Annotations[ownFormats]; own != "" {
		allowed = strings.Split(own, ",")
	}
	if !slices.Contains(allowed, f) {
		return "", usagef("--output %q: want %s", f, strings.Join(allowed, " or "))
	}
	return f, nil
}

// printObject prints a struct with json tags, either as one JSON object or as lines
// of name and value.
func printObject(cmd *cobra.Command, v any) error {
	f, err := format(cmd)
	if err != nil {
		return err
	}
	if f == "json" {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(v)
	}
	return printFields(cmd.OutOrStdout(), reflect.ValueOf(v))
}

func printFields(out io.Writer, v reflect.Value) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for field, value := range v.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fmt.Fprintf(w, "%s\t%s\n", name, fieldText(value.Interface()))
	}
	return w.Flush()
}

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
		var all []string
		for _, name := range slices.Sorted(maps.Keys(v)) {
			all = append(all, name+" "+fieldText(v[name]))
		}
		return strings.Join(all, ", ")
	case []damageRow:
		var lines []string
		for _, d := range v {
			lines = append(lines, d.String())
		}
		return cmp.Or(strings.Join(lines, "\n\t"), "none")
	}
	return fmt.Sprint(v)
}

func counted(n int, thing string) string { return plural.Count(n, thing) }

// warnf prints a warning on stderr.
func warnf(cmd *cobra.Command, format string, args ...any) {
	fmt.Fprintf(cmd.ErrOrStderr(), "warning: "+format+"\n", args...)
}

// warn prints warnings on stderr.
func warn(cmd *cobra.Command, warnings ...string) {
	for _, text := range warnings {
		warnf(cmd, "%s", text)
	}
}
