package sourcetypes

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Object returns how a SELECT in PostgreSQL names a type or a function of the application, and the statements that
// must run before. An enum is the sink's copy, a domain is its base type, and a function is the target's own.
func (t Target) Object(o *capture.Object) (name string, create []string, _ error) {
	if o.Function.Mutable {
		return "", nil, fmt.Errorf("function %s is not immutable, or calls one that is not: write its expression in the view. "+
			"If it depends only on its arguments, declare it IMMUTABLE, and create it in the target, too", o.Name)
	}
	if o.Written.Call {
		return postgres.Quote(o.Name.Schema) + "." + postgres.Quote(o.Name.Name), nil, nil
	}
	c, err := t.native(&o.Column.Type, mirrored(&o.Column))
	switch {
	case err != nil:
		return "", nil, fmt.Errorf("type %s: %w", o.Name, err)
	case c.Type.Native == nil:
		return o.Column.Type.SQL, nil, nil
	}
	return c.Type.Native.SQL, c.Type.Native.Create, nil
}

// FunctionDigest returns [capture.Function.Digest] for the target's functions with a name.
func FunctionDigest(ctx context.Context, c sqltable.Conn, name capture.TableName) (string, error) {
	f, err := pgsource.DescribeFunction(name, func(query string, into *string) error { return sqltable.First(ctx, c, query, into) })
	return f.Digest, err
}

// Remedy says what to do about a function that a materialized view can't keep.
func Remedy(function string) string {
	switch {
	case sessionFunction.MatchString(function):
		return "write its value instead"
	case strings.Contains(function, "to_ts"), function == "ts_headline":
		return "name a configuration as its first argument, such as 'english'"
	}
	return "if it is built in or belongs to an extension, use it in " + sqltree.PlainView + ". " + ownFunctions
}

const ownFunctions = "A function of your own must be immutable, be in both databases, and take no enum; " +
	"write its schema if another function has its name, and restart a shared capturer with this file"

// tryObjects compares the functions of a SELECT, and creates its enums. It returns the SELECT with the trial's names.
func (c *checker) tryObjects(ctx context.Context, s Select) (string, error) {
	query := s.Rewritten
	for _, o := range s.Objects {
		if o.Written.Call {
			if err := c.checkFunction(ctx, s, o); err != nil {
				return "", err
			}
		} else if name, create, _ := c.Object(o); create != nil { // the binding has reported the errors
			if err := sqltable.ExecAll(ctx, sqltable.Standard(c.tx), create...); err != nil {
				return "", err
			}
			lasting, _, _ := c.sink.Object(o)
			query = strings.ReplaceAll(query, lasting, name)
			c.sourceNames = append(c.sourceNames, strings.TrimSuffix(name, "[]"), o.Column.Type.Name)
		}
	}
	return query, nil
}

func (c *checker) checkFunction(ctx context.Context, s Select, o *capture.Object) error {
	digest, err := FunctionDigest(ctx, sqltable.Standard(c.tx), o.Name)
	switch at := (spot{word: o.Written.Name}); {
	case digest != o.Function.Digest:
		c.report(s, at, "the target lacks function %s, or has another definition: create %s there as in the source, in the same schema and with all overloads",
			o.Name, strings.Join(o.Function.Parts, " and "))
	case o.Function.Unkept && c.kept(s):
		c.report(s, at, "function %s returns rows, or reads the clock, a setting or a random number: use it in %s", o.Name, sqltree.PlainView)
	}
	return err
}
