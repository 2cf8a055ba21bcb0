package acme

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// checkMax limits the check of the issuers of one request.
const checkMax = 8 * time.Second

// Commit has the nodes check a change of items and, unless it is a dry run, records it. It returns the new revision.
// settings has the changed versions of the item "settings" for other scopes than the fleet.
type Commit func(items Items, settings Versions, ifRev uint64) (revision uint64, err error)

// Edit changes the record, together with the certificates and listeners that depend on it.
func (m *Manager) Edit(ctx context.Context, r *keeperapi.DomainsRequest, commit Commit) (*keeperapi.DomainsAnswer, error) {
	if err := m.checkIssuers(ctx, r); err != nil {
		return nil, err
	}
	m.writing.Lock()
	defer m.writing.Unlock()
	revision := m.c.Revision()
	settings := Versions{keeperapi.Fleet: m.c.Item(configitem.Settings)}
	maps.Copy(settings, m.c.Scoped(configitem.Settings))
	e, err := m.observe().edit(r, settings, m.formerDomains(), m.c.Now())
	if err != nil {
		return nil, err
	}
	if len(e.answer.Knobs) > 0 {
		e.answer.Revision, err = commit(e.items, e.scoped, revision)
	}
	if err != nil || r.DryRun {
		return &e.answer, err
	}
	for _, name := range r.Add { // a repeated command tries again at once
		m.note(*e.record.Find(name), func(a *attempt) { a.retryAt = time.Time{} })
	}
	return &e.answer, nil
}

// formerDomains returns the domains of the earlier records.
func (m *Manager) formerDomains() (all configitem.Domains) {
	for _, text := range m.c.Earlier(configitem.ACME) {
		record, _ := configitem.ParseACME(text) // the keepers store only valid documents
		all = append(all, record...)
	}
	return all
}

// checkIssuers contacts each ACME server that a request gives to a name.
func (m *Manager) checkIssuers(ctx context.Context, r *keeperapi.DomainsRequest) error {
	before := m.observe().record
	after, err := withDomains(before, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, checkMax)
	defer cancel()
	checked := map[keeperapi.Issuer]bool{}
	for _, d := range after {
		if slices.Contains(before, d) || checked[d.Issuer] {
			continue
		}
		checked[d.Issuer] = true
		if err := m.ca.check(ctx, d.Issuer); err != nil {
			return refuse(keeperapi.CodeMalformed, "cannot use the ACME server %s, so nothing was changed: %s", redact.URL(d.Directory), err)
		}
	}
	return nil
}

func refuse(code keeperapi.Code, format string, args ...any) error {
	return &keeperapi.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// withDomains returns the record after a request.
func withDomains(before configitem.Domains, r *keeperapi.DomainsRequest) (configitem.Domains, error) {
	if err := configitem.CheckDomainNames(slices.Concat(r.Add, r.Remove)); err != nil {
		return nil, refuse(keeperapi.CodeSyntax, "%s", err)
	}
	after := slices.DeleteFunc(slices.Clone(before), func(d configitem.Domain) bool { return slices.Contains(r.Remove, d.Name) })
	for _, name := range r.Add {
		if after.Find(name) == nil {
			after = append(after, configitem.Domain{Name: name})
		}
		after.Find(name).Issuer = issuerFor(before, name, r.Issuer)
	}
	if len(after) == 0 {
		return nil, nil
	}
	after, err := configitem.ParseACME(after.TOML())
	if err != nil {
		return nil, refuse(keeperapi.CodeSyntax, "%s", err)
	}
	return after, nil
}

// issuerFor completes an issuer from the name's own, or else from the first recorded one. Nothing passes from one
// directory to another.
func issuerFor(record configitem.Domains, name string, given keeperapi.Issuer) keeperapi.Issuer {
	known := keeperapi.Issuer{Directory: configitem.LetsEncrypt}
	for _, d := range slices.Backward(record) {
		if given.Directory != "" && d.Directory != given.Directory {
			continue
		}
		known = d.Issuer
		if d.Name == name {
			break
		}
	}
	given.Directory = cmp.Or(given.Directory, known.Directory)
	given.Email = cmp.Or(given.Email, known.Email)
	given.CA = cmp.Or(given.CA, known.CA)
	if given.EABKeyID == "" && given.EABKey == "" {
		given.EABKeyID, given.EABKey = known.EABKeyID, known.EABKey
	}
	return given
}

// edit is the effect of a request.
type edit struct {
	record configitem.Domains
	items  Items    // only those that change
	scoped Versions // of the item "settings", likewise
	answer keeperapi.DomainsAnswer
}

func (w *world) edit(r *keeperapi.DomainsRequest, settings Versions, former configitem.Domains, now time.Time) (*edit, error) {
	record, err := withDomains(w.record, r)
	if err != nil {
		return nil, err
	}
	left, absent, err := w.withoutNames(r.Remove, former)
	if err != nil {
		return nil, err
	}
	e := &edit{record: record, items: Items{}, scoped: Versions{}, answer: keeperapi.DomainsAnswer{Domains: changes(w.record, record, r.Remove, absent)}}
	if len(r.Add) == 0 && len(absent) == len(r.Remove) {
		return e, nil
	}
	if !bytes.Equal(record.TOML(), w.record.TOML()) {
		e.items[configitem.ACME] = record.TOML()
	}
	usable := left.pruned(record, now)
	endsTLS := len(record) == 0 && len(usable) == 0
	if endsTLS && len(w.bundle.pruned(w.record, now)) > 0 && !r.Force {
		return nil, refuse(keeperapi.CodeMalformed, "this removes the fleet's last certificate, so port 443 and its connections close, and clients must use plain HTTP: add another domain first, or confirm with --force")
	}
	released := !slices.EqualFunc(left, w.bundle, func(a, b certificate) bool { return a.Directory == b.Directory && slices.Equal(a.Names, b.Names) })
	if released || w.unsaved {
		if len(usable) == 0 {
			// Nodes refuse to run a TLS listener without a certificate. The reconciler removes it later.
			usable = left.unexpired(now)
		}
		if len(usable) > 0 {
			e.items[configitem.Certificates], err = usable.encode()
		}
	}
	for _, scope := range slices.Sorted(maps.Keys(settings)) {
		err = cmp.Or(err, w.editListeners(e, r, scope, settings[scope], endsTLS))
	}
	for _, name := range []string{configitem.ACME, configitem.Certificates, configitem.Settings} {
		_, changed := e.items[name]
		if changed || name == configitem.Settings && len(e.scoped) > 0 {
			e.answer.Knobs = append(e.answer.Knobs, keeperapi.ConfigPrefix+name)
		}
	}
	return e, err
}

// withoutNames retires the certificates of removed names. That includes a certificate without a label, such as
// release 0.4.0 left behind, but only if its names are all removed and none is recorded. absent are the former
// domains of which nothing is left to remove.
func (w *world) withoutNames(names []string, former configitem.Domains) (left bundle, absent []string, err error) {
	left = slices.Clone(w.bundle)
	leftover := func(name string) bool { return slices.Contains(names, name) && w.record.Find(name) == nil }
	for i, c := range left {
		if !c.managed() && c.hasOnly(leftover) {
			left[i] = labelled(c.Certificate, "unknown", c.Leaf.DNSNames...)
		}
	}
	for _, name := range names {
		c := left.serving(name)
		switch {
		case w.record.Find(name) != nil || c != nil && slices.Contains(c.Names, name):
			left = left.release(name)
		case former.Find(name) != nil && (c == nil || c.managed()):
			absent = append(absent, name)
		default:
			return nil, nil, refuse(keeperapi.CodeNotFound, "%s is not a domain of the fleet, and has no certificate of its own: see pushctl domain list", name)
		}
	}
	return left, absent, nil
}

// editListeners opens HTTPS with the first domain, and closes it with the last certificate, in one version of the settings.
func (w *world) editListeners(e *edit, r *keeperapi.DomainsRequest, scope keeperapi.Scope, settings []byte, endsTLS bool) error {
	values, err := configitem.ParseValues(settings)
	if err != nil {
		return err
	}
	local, err := configitem.ParseValues([]byte(r.Local))
	if err != nil {
		return refuse(keeperapi.CodeSyntax, "local: %s", err)
	}
	before := values.TOML()
	switch {
	case endsTLS:
		values.RemoveHTTPS()
	case len(r.Add) > 0 && (len(w.record) == 0 || len(w.bundle) == 0 && !values.HasTLS()):
		values.AddHTTPS(local)
	}
	after := values.TOML()
	if bytes.Equal(before, after) {
		return nil
	}
	comment := ""
	if scope == keeperapi.Fleet {
		e.items[configitem.Settings] = after
	} else {
		if after == nil { // without a version, the scope would get the fleet's other settings
			after = []byte("listen_tls = []\n")
		}
		e.scoped[scope] = after
		comment = " # on " + string(scope)
	}
	old, _ := configitem.Describe(configitem.Settings, before) // empty settings have no lines
	next, _ := configitem.Describe(configitem.Settings, after)
	removed, added := configitem.Diff(old, next)
	for _, line := range removed {
		e.answer.SettingsRemoved = append(e.answer.SettingsRemoved, line+comment)
	}
	for _, line := range added {
		e.answer.SettingsAdded = append(e.answer.SettingsAdded, line+comment)
	}
	return nil
}

func changes(before, after configitem.Domains, removed, absent []string) (all []keeperapi.DomainChange) {
	for _, d := range after {
		c := keeperapi.DomainChange{Name: d.Name, Change: keeperapi.DomainChanged, Directory: redact.URL(d.Directory)}
		switch {
		case before.Find(d.Name) == nil:
			c.Change = keeperapi.DomainAdded
		case slices.Contains(before, d):
			c.Change = keeperapi.DomainKept
		}
		all = append(all, c)
	}
	for _, name := range removed {
		c := keeperapi.DomainChange{Name: name, Change: keeperapi.DomainRemoved}
		if slices.Contains(absent, name) {
			c.Change = keeperapi.DomainAbsent
		}
		all = append(all, c)
	}
	return all
}
