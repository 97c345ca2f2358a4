package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// rebuildPlans is the result of waltz sink rebuild --dry-run.
type rebuildPlans struct {
	OK    bool          `json:"ok"`
	Sinks []rebuildPlan `json:"sinks"`
}

type rebuildPlan struct {
	File string `json:"file"`
	sinks.BuildPlan
	Error string `json:"error,omitempty"` // why the rebuild would be refused, or can't be checked
}

// planRebuilds prints a plan for each sink file, also if some would be refused.
func planRebuilds(ctx context.Context, cmd *invocation, args []string, o sinks.BuildOptions) error {
	files, err := sinkFiles(args)
	if err != nil {
		return err
	}
	var out rebuildPlans
	failed := 0
	for _, file := range files {
		plan := rebuildPlan{File: file}
		s, err := loadSink(cmd, file)
		if err == nil {
			plan.BuildPlan, err = s.PlanBuild(ctx, func() (*waltz.Client, error) { return reachSink(ctx, cmd, s) }, o)
		}
		if usage.Is(err) {
			return err
		}
		if errors.Is(err, sinks.ErrIncomplete) {
			err = fmt.Errorf("%w; --allow-incomplete accepts that", err)
		}
		if err != nil {
			plan.Error = cmd.complete(err.Error())
			failed++
		}
		plan.WayBack = cmd.complete(plan.WayBack)
		out.Sinks = append(out.Sinks, plan)
	}
	out.OK = failed == 0
	if err := printResult(cmd, out, out.print); err != nil || out.OK {
		return err
	}
	return fmt.Errorf("%d of %s would be refused, or could not be checked", failed, counted(len(files), "sink"))
}

func (out rebuildPlans) print(w io.Writer) error {
	for _, plan := range out.Sinks {
		plan.print(w)
	}
	_, err := fmt.Fprintln(w, "Nothing was changed.")
	return err
}

func (p rebuildPlan) print(w io.Writer) {
	const width = 17
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(w, "%-*s%s\n", width, "  "+label, strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", width)))
		}
	}
	switch {
	case p.Reason == "":
		fmt.Fprintf(w, "%s:\n", p.File)
	case p.NeedsRebuild:
		fmt.Fprintf(w, "%s: sink %s needs a rebuild: %s\n", p.File, p.Sink, p.Reason)
	default:
		fmt.Fprintf(w, "%s: sink %s needs no rebuild: %s\n", p.File, p.Sink, p.Reason)
	}
	line("error", p.Error)
	if p.Error == "" {
		verb := "built as"
		if p.Version == p.ActiveVersion {
			verb = "kept as"
		}
		line("tables", fmt.Sprintf("%s version %d: %s", verb, p.Version, strings.Join(p.Tables, ", ")))
		for _, version := range p.DroppedVersions {
			line("", fmt.Sprintf("version %d is dropped", version))
		}
		for _, index := range p.DroppedIndexes {
			line("", "the index "+index+" was made by hand, and is dropped: to keep it, list it under indexes in the file")
		}
		if p.Events > 0 {
			line("events", fmt.Sprint(p.Events, " to read"))
			line("", p.Advice)
		}
		line("new views", strings.Join(p.CreatedViews, ", "))
		line("changed views", strings.Join(p.ReplacedViews, ", "))
		line("dropped views", strings.Join(p.DroppedViews, ", "))
		line("readers", p.Readers)
		line("instances", p.Instances)
		line("rollback", p.WayBack)
		line("not checked", strings.Join(p.Unchecked, "\n"))
	}
	fmt.Fprintln(w)
}
