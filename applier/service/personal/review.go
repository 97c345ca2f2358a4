package personal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// review checks one release, for its plan or its start.
type review struct {
	extension.Release
	*follower
	own      *contract.Keys
	previous []*contract.Keys // of the builds that serve, or have served last
}

// rule says that a kind erases people of a realm.
type rule struct{ realm, kind string }

func rulesOf(k *contract.Keys) (all []rule) {
	for _, realm := range slices.Sorted(maps.Keys(k.Erasing)) {
		for _, kind := range k.Erasing[realm] {
			all = append(all, rule{realm, kind})
		}
	}
	return all
}

func (f *follower) review(ctx context.Context, release extension.Release) error {
	r := &review{Release: release, follower: f, own: f.vault.declared}
	switch {
	case errors.Is(f.locked, ErrKeyMissing):
		r.refuse("%w", f.locked)
	case errors.Is(f.locked, errSecret):
		r.Warn("the start would fail with these settings: " + f.locked.Error())
	case f.locked != nil && !errors.Is(f.locked, errNoRoot):
		r.Found.Add(findings.Unchecked, findings.Service, f.options.Name, "the keys of personal data and their master secret, which the start checks: "+f.locked.Error())
	default:
		if err := r.Catalog.CheckRoot(r.own); err != nil {
			r.refuse("%w", err)
			return nil
		}
	}

	if err := r.findPrevious(ctx); err != nil {
		return err
	}
	r.checkPeers()
	r.checkEffects()
	return errors.Join(r.checkRealm(ctx), r.checkErasures(ctx))
}

func (r *review) refuse(format string, args ...any) {
	r.Found.Refuse(findings.Service, r.options.Name, fmt.Errorf(format, args...))
}

// findPrevious reads what the service has published. Earlier releases of Waltz publish nothing, but a mark proves that
// the same declaration has served. Without the keys, a plan must assume that.
func (r *review) findPrevious(ctx context.Context) error {
	for _, b := range r.Catalog.Entry(r.options.Name).Builds {
		if b.Served && b.Keys != nil {
			r.previous = append(r.previous, b.Keys)
		}
	}
	if len(r.previous) > 0 || errors.Is(r.locked, errNoRoot) {
		return nil
	}

	if r.locked == nil {
		limited, cancel := context.WithTimeout(ctx, metadataWait)
		defer cancel()
		ancestors, _ := r.vault.host.Log.Ancestors(limited) // without them, the log is read
		inherited := xslices.Map(ancestors, func(a waltz.Ancestor) string { return r.marksOf(a.LogID)[0] })
		if rows, err := r.Get(ctx, append(inherited, r.marks...)...); len(rows) < 2 { // the root key's row is always there
			return err
		}
	}
	r.previous = append(r.previous, r.own)
	return nil
}

func (r *review) isNew(one rule) bool {
	return !slices.ContainsFunc(r.previous, func(k *contract.Keys) bool { return k.Erases(one.realm, one.kind) })
}

// checkRealm refuses a realm or a table in which the service's values would not open.
func (r *review) checkRealm(ctx context.Context) error {
	former := "the realm under which they were sealed, which by default is the service's name at that time"
	if slices.ContainsFunc(r.previous, func(k *contract.Keys) bool { return k.Realm == r.own.Realm }) {
		return nil
	} else if len(r.previous) > 0 {
		former = fmt.Sprintf("%q", r.previous[0].Realm)
		r.Found.Will(findings.Alter, findings.Service, r.options.Name, fmt.Sprintf("the realm of personal data changes from %s to %q", former, r.own.Realm))
	}

	// A service that was renamed has signed nothing, so then the first values of its own kinds count.
	var first []Text
	for e, err := range r.history(ctx, extension.Scanned{}) {
		if err != nil {
			return err
		}
		texts := collect(e.value)
		if len(texts) > 0 && r.vault.host.Signature.Own(&e.Committed) {
			first = texts
			break
		}
		if len(first) == 0 && !r.vault.host.Program.ByHeader[e.Header].Foreign() {
			first = slices.DeleteFunc(texts, func(t Text) bool { return t.realm() != r.vault.realm.id && r.vault.opens(t.realm()) })
		}
	}

	if len(first) > 0 && !slices.ContainsFunc(first, func(t Text) bool { return t.realm() == r.vault.realm.id }) {
		r.refuse("the service's values in the log would no longer open, and could not be erased: set Options.KeysRealm to %s; "+
			"to open another service's values, %s; if the realm is right, %w", former, adviceForRealms, ErrKeyMissing)
	}
	return nil
}

// checkPeers compares the erasing kinds of the services in each realm. They can't deploy at the same moment, so a
// difference is refused only if the release could have avoided it.
func (r *review) checkPeers() {
	for _, peer := range r.Catalog.Others(r.options.Name) {
		if peer.Keys == nil {
			continue
		}

		for _, one := range rulesOf(peer.Keys) {
			if r.own.Opens(one.realm) && !r.own.Erases(one.realm, one.kind) {
				joins := !slices.ContainsFunc(r.previous, func(k *contract.Keys) bool { return k.Opens(one.realm) })
				r.reportDifference(joins, peer.Service, r.options.Name, one)
			} else if !r.own.Opens(one.realm) && slices.ContainsFunc(rulesOf(r.own), func(own rule) bool { return own.kind == one.kind }) {
				r.Warn(fmt.Sprintf("the service can't open the values of %q: if it should, declare the erasing kind %q with personal.ErasedBy(…).In(%q)", peer.Service, one.kind, one.realm))
			}
		}
		for _, one := range rulesOf(r.own) {
			if peer.Keys.Opens(one.realm) && !peer.Keys.Erases(one.realm, one.kind) {
				k := xslices.Find(peer.Kinds, func(k *contract.Kind) bool { return k.Name == one.kind })
				belongsToPeer := k != nil && !k.ReadOnly && r.follows(k.Header)
				r.reportDifference(belongsToPeer && r.isNew(one), r.options.Name, peer.Service, one)
			}
		}
	}
}

func (r *review) follows(h waltz.Header) bool {
	k := r.vault.host.Program.ByHeader[h]
	return k != nil && k.Foreign()
}

func (r *review) reportDifference(avoidable bool, erasing, lacking string, one rule) {
	text := fmt.Sprintf("the kind %q erases people of the realm %q in the service %q, but not in %q: if it should, declare it with personal.ErasedBy in both, first where it is committed",
		one.kind, one.realm, erasing, lacking)
	if avoidable {
		r.refuse("%s", text)
	} else {
		r.Warn(text)
	}
}

// checkEffects only warns, because an effect need not open its event's values, and those may be another person's.
func (r *review) checkEffects() {
	for _, h := range r.erasing {
		for _, effect := range r.Effects[h] {
			if k := r.vault.host.Program.ByHeader[h]; has[Text](k.Type) {
				r.Warn(fmt.Sprintf("the effect %q can never open a value of the person whom its kind %q erases, so it would do nothing: "+
					"let it react to an event that asks for the erasure, and return the erasing event", effect, k.Name))
			}
		}
	}
}

// checkErasures says whom the release would erase for the events that the log has already.
func (r *review) checkErasures(ctx context.Context) error {
	for _, previous := range r.previous[max(0, len(r.previous)-1):] {
		for _, one := range rulesOf(previous) {
			if !r.own.Erases(one.realm, one.kind) {
				r.Found.Will(findings.Alter, findings.Kind, one.kind, fmt.Sprintf("the kind %q no longer erases people of the realm %q", one.kind, one.realm))
			}
		}
	}

	// After any change, all erasing kinds are applied to the whole log again, and their functions may have been edited.
	changed := !slices.ContainsFunc(r.previous, func(k *contract.Keys) bool { return slices.Equal(rulesOf(k), rulesOf(r.own)) })
	rules := rulesOf(r.own)
	if r.locked != nil { // it can't tell who is erased already
		if r.Planning && len(rules) > 0 && !errors.Is(r.locked, errNoRoot) {
			r.Found.Add(findings.Unchecked, findings.Service, r.options.Name, "whether a function in personal.ErasedBy was edited: only a plan with "+
				"WALTZ_KEYS_DB and the master secret checks that, and an edited function can erase other people after the next restore")
		}
		rules = slices.DeleteFunc(rules, func(one rule) bool { return !r.isNew(one) })
	}
	if wanted := changed || r.Planning || r.options.KeysEraseOld != ""; !wanted || len(rules) == 0 {
		return nil
	}

	counts, edited, err := r.countErasable(ctx)
	if err != nil && changed {
		return err
	} else if err != nil {
		r.Found.Add(findings.Unchecked, findings.Service, r.options.Name, "whom the log's events erase: "+err.Error())
	}

	confirmed := xslices.Map(strings.Split(r.options.KeysEraseOld, ","), strings.TrimSpace)
	for _, one := range rules {
		text := fmt.Sprintf("the kind %q erases people of the realm %q, and its events in the log would erase %d more of them", one.kind, one.realm, counts[one])
		if r.locked != nil && counts[one] > 0 {
			text += " at most"
		}

		if edited[one] {
			text += ", because its function in personal.ErasedBy gives other IDs than when they were carried out"
			r.reread.Store(true)
		}

		erasesMore := changed && counts[one] > 0
		if risky := erasesMore || edited[one]; risky && !slices.Contains(confirmed, one.kind) {
			r.refuse("%s; no rollback brings anybody back, so undo a mistake in personal.ErasedBy; or confirm this with WALTZ_KEYS_ERASE_OLD=%s or Options.KeysEraseOld", text, one.kind)
		} else if r.isNew(one) || counts[one] > 0 {
			r.Found.Will(findings.Alter, findings.Kind, one.kind, text)
		}
	}
	return nil
}

// countErasable counts the people whom the log's events erase, and who still have a key. Without the table, it counts
// all. A rule was edited if the table lacks one of its erasures from before the mark.
func (r *review) countErasable(ctx context.Context) (counts map[rule]int, edited map[rule]bool, err error) {
	var marks map[string]string
	if r.locked == nil && r.CheckOwner(ctx, r.vault.host.Log) == nil { // otherwise they are of another history
		marks, _ = r.Get(ctx, r.marks...) // the next query meets the same error
	}

	type erasure struct {
		rule
		row string
	}
	beforeMark := map[erasure]bool{}
	var names []string
	for e, err := range r.history(ctx, r.Scanned) {
		if err == nil && slices.Contains(r.erasing, e.Header) {
			e.value, err = r.Judge(ctx, e.Committed)
		}
		if err != nil {
			return nil, nil, err
		}
		for row, by := range r.vault.erasedBy(e.value) {
			beforeMark[erasure{by.rule, row}] = e.ID <= parseMark(marks[r.marks[e.Partition]]).id
			names = append(names, row)
		}
	}

	var rows map[string]string
	if r.locked == nil {
		rows, err = r.getAll(ctx, names)
	}
	unknown := r.locked != nil && !errors.Is(r.locked, errNoRoot)
	counts = map[rule]int{}
	edited = map[rule]bool{}
	for e, marked := range beforeMark {
		if unknown || keytable.KeyID(rows[e.row]) != "" {
			counts[e.rule]++
		}
		if marked && err == nil && rows[e.row] != keytable.Erased {
			edited[e.rule] = true
		}
	}
	return counts, edited, err
}
