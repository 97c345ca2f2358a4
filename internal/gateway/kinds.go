package gateway

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// KindNames are names for headers that a program has chosen itself. The log can't keep them,
// because it computes each header from its name. The zero value has no names.
type KindNames struct {
	headers map[string]waltz.Header
	names   map[waltz.Header]string
}

// ParseKindNames reads pairs such as ledger.posted=10. Each name and each header may appear once.
func ParseKindNames(pairs []string) (KindNames, error) {
	k := KindNames{headers: map[string]waltz.Header{}, names: map[waltz.Header]string{}}
	for _, pair := range pairs {
		if err := k.add(pair); err != nil {
			return KindNames{}, fmt.Errorf("%.60q: %w", pair, err)
		}
	}
	return k, nil
}

func (k KindNames) add(pair string) error {
	name, number, _ := strings.Cut(pair, "=")
	n, err := strconv.ParseInt(number, 0, 32)
	if err != nil {
		return errors.New("want NAME=HEADER, such as ledger.posted=10")
	}
	if err := txn.CheckKind(name); err != nil {
		return err
	}
	header := waltz.Header(n)
	if txn.CanHaveName(header) {
		return errors.New("this header is in the range that the log computes from names")
	}
	if _, taken := k.headers[name]; taken {
		return errors.New("this name is given twice")
	}
	if _, taken := k.names[header]; taken {
		return errors.New("this header is given twice")
	}
	k.headers[name] = header
	k.names[header] = name
	return nil
}
