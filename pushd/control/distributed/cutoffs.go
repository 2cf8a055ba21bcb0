package distributed

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// credentials are the items that decide whether a client can connect and log in.
type credentials struct {
	certificates []tls.Certificate
	clientCA     []byte
	keys         []auth.Key // of both items, so that a secret can move from one to the other
	keysFromURL  bool
	pusher       []*pusher.App
}

// credentials returns those in effect after a change, which may be nil.
func (i *Items) credentials(values map[string]string) credentials {
	ownKeys := !i.TokenKeys.FromKeepers()
	if id, changes := values[keeperapi.ConfigPrefix+configitem.TokenKeys]; changes {
		ownKeys = id == knob.NoDocument
	}
	return credentials{certificates: i.Certificates.after(values), clientCA: i.ClientCA.after(values), pusher: i.Pusher.after(values),
		keys: slices.Concat(i.TokenKeys.after(values), i.TokenSecret.after(values)), keysFromURL: i.c.Files.KeySetURL && ownKeys}
}

// CutOffs describes the clients that could no longer connect after a change of items. It omits the item "settings".
func (i *Items) CutOffs(values map[string]string) []string {
	all := i.credentials(nil).cutOffs(i.credentials(values))
	if id, changes := values[keeperapi.ConfigPrefix+configitem.Allow]; changes && id != knob.NoDocument {
		next, _ := i.Allow.Load(id) // the registry reports the error
		if i.Allow.Get() == nil {
			all = append(all, "clients outside the networks of the allow list are refused")
		}
		all = appendList(all, "clients from %s are no longer allowed", outside(i.Allow.Get(), next))
	}
	if id, changes := values[keeperapi.ConfigPrefix+configitem.Deny]; changes && id != knob.NoDocument {
		next, _ := i.Deny.Load(id)
		all = appendList(all, "clients from %s are refused", outside(next, i.Deny.Get()))
	}
	return appendList(all, "the certificates for %s are no longer renewed; clients cannot connect there once they expire", i.unrenewed(values))
}

// unrenewed returns the domains that a change takes from the record, although it leaves their certificates in use.
func (i *Items) unrenewed(values map[string]string) (names []string) {
	text, newRecord := i.After(configitem.ACME, values)
	_, newCertificates := values[keeperapi.ConfigPrefix+configitem.Certificates]
	if !newRecord || newCertificates {
		return nil
	}
	next, _ := configitem.ParseACME(text) // an unset item has no domains
	for _, d := range i.Domains.Get() {
		hasName := func(c tls.Certificate) bool { return slices.Contains(c.Leaf.DNSNames, d.Name) }
		if next.Find(d.Name) == nil && slices.ContainsFunc(i.Certificates.Get(), hasName) {
			names = append(names, d.Name)
		}
	}
	return names
}

func (c credentials) cutOffs(next credentials) (all []string) {
	valid := slices.DeleteFunc(slices.Clone(c.certificates), expired)
	all = appendList(all, "the certificates no longer cover %s; clients cannot connect there", tlsfile.DroppedNames(valid, next.certificates))
	all = appendList(all, "client certificates from %s are no longer accepted", droppedCAs(c.clientCA, next.clientCA))
	keys := droppedKeys(c.keys, next.keys)
	if c.keysFromURL && !next.keysFromURL {
		keys = append(keys, "the keys at the URL of auth.jwt.keys")
	}
	all = appendList(all, "client tokens that are signed with %s are no longer accepted", keys)
	for _, a := range c.pusher {
		at := slices.IndexFunc(next.pusher, func(b *pusher.App) bool { return b.Name == a.Name })
		switch {
		case at < 0:
			all = append(all, "the clients of the Pusher application "+a.Name+" are disconnected")
		case next.pusher[at].Key != a.Key:
			all = append(all, "clients with the old key of the Pusher application "+a.Name+" cannot connect")
		case slices.ContainsFunc(a.Secrets, func(s string) bool { return !slices.Contains(next.pusher[at].Secrets, s) }):
			all = append(all, "signatures with a removed secret of the Pusher application "+a.Name+" are no longer accepted")
		}
	}
	return all
}

func droppedCAs(before, after []byte) (names []string) {
	old, _ := tlsfile.ParseCertificates(before) // an unset item has none
	next, _ := tlsfile.ParseCertificates(after)
	for _, ca := range old {
		same := func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, ca.RawSubject) && bytes.Equal(c.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
		}
		if !slices.ContainsFunc(next, same) {
			names = append(names, fmt.Sprintf("the CA %q", ca.Subject))
		}
	}
	return names
}

func droppedKeys(before, after []auth.Key) (names []string) {
	for _, old := range before {
		name := "the previous " + old.Algorithm() + " key"
		if old.ID() != "" {
			name = fmt.Sprintf("the key %q", old.ID())
		}
		kept := slices.ContainsFunc(after, func(k auth.Key) bool { return k.Accepts(old) })
		if !kept && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// outside returns the networks of a list that another list does not contain completely.
func outside(list, other netlist.List) (networks []netip.Prefix) {
	for _, p := range list {
		at, found := slices.BinarySearchFunc(other, p.Addr(), func(q netip.Prefix, a netip.Addr) int { return q.Addr().Compare(a) })
		if !found {
			at--
		}
		if at < 0 || !other[at].Contains(p.Addr()) || other[at].Bits() > p.Bits() {
			networks = append(networks, p)
		}
	}
	return networks
}

// namesMax limits the names in one sentence.
const namesMax = 5

// appendList adds a sentence about names, unless there are none.
func appendList[T any](all []string, format string, names []T) []string {
	if len(names) == 0 {
		return all
	}
	var shown []string
	for _, name := range names[:min(len(names), namesMax)] {
		shown = append(shown, fmt.Sprint(name))
	}
	text := strings.Join(shown, ", ")
	if len(names) > namesMax {
		text += fmt.Sprintf(" and %d more", len(names)-namesMax)
	}
	return append(all, fmt.Sprintf(format, text))
}
