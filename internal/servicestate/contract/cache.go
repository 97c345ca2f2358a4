package contract

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"
)

// Cache keeps the catalog of one log for a process that asks again and again. While the log's document is the
// same, nothing is decoded or encoded. The zero value is ready, and all methods may be called concurrently.
type Cache struct {
	last atomic.Pointer[cached]
}

// cached is a document with its content. Nobody changes it.
type cached struct {
	document []byte
	catalog  *Catalog
}

// Load is like the function [Load].
func (k *Cache) Load(ctx context.Context, log Log) (*Catalog, error) {
	c, _, _, err := k.read(ctx, log)
	return c, err
}

// Update is like the function [Update].
func (k *Cache) Update(ctx context.Context, log Log, change func(*Catalog) error) (*Catalog, error) {
	for {
		before, document, version, err := k.read(ctx, log)
		if err != nil {
			return nil, err
		}

		c := before.clone()
		if err := change(c); err != nil {
			return nil, err
		}
		c.prune(time.Now())
		if reflect.DeepEqual(before, c) { // it skips what the two share
			return c, nil
		}

		// The JSON may still be equal, as for an empty map instead of nil. The cache then takes the new form,
		// so that the same change ends above next time.
		if after := c.marshal(); !bytes.Equal(before.marshal(), after) {
			document = compress(after)
			replaced, err := log.ReplaceDeclarations(ctx, document, version)
			if err != nil {
				return c, err
			}
			if !replaced {
				continue
			}
		}
		k.last.Store(&cached{document, c.clone()})
		return c, nil
	}
}

// read returns a catalog that belongs to the caller, with its document and the version of that.
func (k *Cache) read(ctx context.Context, log Log) (_ *Catalog, document []byte, version int64, _ error) {
	document, version, err := log.Declarations(ctx)
	if err != nil {
		return nil, nil, 0, err
	}

	// A version may come again after a restore of the metadata, so the documents are compared.
	last := k.last.Load()
	if last == nil || !bytes.Equal(last.document, document) {
		c, err := decode(document)
		if err != nil {
			return nil, nil, 0, fmt.Errorf("%w: the published declarations can't be read: %w", errors.ErrUnsupported, err)
		}
		last = &cached{document, c}
		k.last.Store(last)
	}

	c := last.catalog.clone()
	c.prune(time.Now())
	return c, document, version, nil
}

// clone returns a deep copy, except that it shares each [Kind], [Table] and [Sample]. Those are most of a catalog.
func (c *Catalog) clone() *Catalog {
	unshare(reflect.ValueOf(&c).Elem())
	return c
}

// unshare replaces the pointers, slices and maps in a value by copies. With reflection, no new field can be forgotten.
func unshare(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanSet() {
				unshare(field)
			}
		}
	case reflect.Pointer:
		switch v.Interface().(type) {
		case *Kind, *Table, *Sample:
		default:
			if !v.IsNil() {
				v.Set(copyOf(v.Elem()).Addr())
			}
		}
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && !v.IsNil() {
			v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		}
		for i := range v.Len() {
			unshare(v.Index(i))
		}
	case reflect.Map:
		if !v.IsNil() {
			entries := reflect.MakeMapWithSize(v.Type(), v.Len())
			for key, value := range v.Seq2() {
				entries.SetMapIndex(key, copyOf(value))
			}
			v.Set(entries)
		}
	default: // an assignment has copied it
	}
}

func copyOf(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	unshare(copied)
	return copied
}
