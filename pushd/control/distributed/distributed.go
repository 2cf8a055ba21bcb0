// Package distributed holds the configuration that a node gets from its keepers. It declares a knob
// for each item, keeps the items' documents on disk, and decides whether the node can use them.
package distributed

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/netlist"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/broker/apps"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// Config is what New needs.
type Config struct {
	Registry *knob.Registry
	Dir      string   // for the documents
	Required []string // items without which the node cannot serve
	TLSHosts []string // names by which clients reach the node's own TLS listeners
	// CheckApps returns why the node cannot have these applications besides those of its own configuration.
	CheckApps func(names []string) error
}

// Items are the handles of all items. Each returns its zero value while the keepers have not set it.
type Items struct {
	Certificates *knob.Document[[]tls.Certificate]
	ClientCA     *knob.Document[*x509.CertPool]
	TokenKeys    *knob.Document[auth.KeySet]
	TokenSecret  *knob.Document[auth.KeySet]
	Webhook      *knob.Document[events.Target]
	Apps         *knob.Document[map[string]events.Target] // the target is zero without a webhook
	Pusher       *knob.Document[[]*pusher.App]
	Allow, Deny  *knob.Document[netlist.List]

	Disk *Disk
	c    Config
}

// New declares the knobs of all items.
func New(c Config) *Items {
	i := &Items{c: c, Disk: &Disk{dir: c.Dir}}
	i.Certificates = declare(i, configitem.Certificates, tlsfile.ParseBundle)
	i.ClientCA = declare(i, configitem.ClientCA, func(pem []byte) (*x509.CertPool, error) { return tlsfile.Roots("the document", pem) })
	i.TokenKeys = declare(i, configitem.TokenKeys, auth.ParseKeySet)
	i.TokenSecret = declare(i, configitem.TokenSecret, auth.ParseSharedSecret)
	i.Webhook = declare(i, configitem.Webhook, parseWebhook)
	i.Apps = declare(i, configitem.Apps, i.parseApps)
	i.Pusher = declare(i, configitem.Pusher, i.parsePusher)
	i.Allow = declare(i, configitem.Allow, netlist.Parse)
	i.Deny = declare(i, configitem.Deny, netlist.Parse)
	return i
}

func declare[T any](i *Items, name string, parse func([]byte) (T, error)) *knob.Document[T] {
	item, _ := configitem.Find(name) // name is a constant of that package
	spec := knob.Spec{Name: item.Knob(), Risk: knob.High, Help: "The document with the " + item.Help + "; see pushctl config."}
	return knob.NewDocument(i.c.Registry, spec, func(id string) (parsed T, err error) {
		content, err := i.Disk.read(id)
		if err != nil {
			return parsed, err
		}
		return parse(content)
	})
}

// OnChange has f called after each change of an item; see knob.Registry.OnChange.
func (i *Items) OnChange(f func()) {
	for _, item := range configitem.All() {
		i.c.Registry.OnChange(item.Knob(), func(knob.State) { f() })
	}
}

func parseWebhook(content []byte) (events.Target, error) {
	b, err := configitem.ParseWebhook(content)
	if err != nil {
		return events.Target{}, err
	}
	return target(b)
}

func target(b configitem.BackEnd) (t events.Target, err error) {
	if !events.GoodURL(b.URL) {
		return t, errors.New("url is missing or not valid: use https://HOST/PATH; in a private network, http://HOST/PATH and nats://HOST/SUBJECT also work")
	}
	t.URL = b.URL
	if t.Secrets, err = events.ParseSecrets([]byte(strings.Join(b.Secrets, "\n"))); err != nil {
		return t, fmt.Errorf("secrets: %w", err)
	}
	return t, nil
}

func (i *Items) parseApps(content []byte) (map[string]events.Target, error) {
	tables, err := configitem.ParseApps(content)
	if err != nil {
		return nil, err
	}
	names, all := slices.Sorted(maps.Keys(tables)), map[string]events.Target{}
	if err := apps.Check(names); err != nil {
		return nil, err
	}
	for _, name := range names {
		all[name] = events.Target{}
		if b := tables[name]; b.URL != "" || len(b.Secrets) > 0 {
			if all[name], err = target(b); err != nil {
				return nil, fmt.Errorf("application %s: %w", name, err)
			}
		}
	}
	return all, i.c.CheckApps(append(names, pusherNames(i.Pusher.Get())...))
}

func (i *Items) parsePusher(content []byte) ([]*pusher.App, error) {
	names, err := configitem.TableNames(content)
	if err == nil {
		err = i.c.CheckApps(slices.AppendSeq(slices.Clone(names), maps.Keys(i.Apps.Get())))
	}
	if err != nil {
		return nil, err
	}
	return pusher.ParseApps(content, names)
}

func pusherNames(all []*pusher.App) (names []string) {
	for _, a := range all {
		names = append(names, a.Name)
	}
	return names
}

// AppNames returns the applications of the items Apps and Pusher. A name may occur twice.
func (i *Items) AppNames() []string {
	return slices.AppendSeq(pusherNames(i.Pusher.Get()), maps.Keys(i.Apps.Get()))
}

// Missing names the required items that the keepers have not set.
func (i *Items) Missing() (names []string) {
	for _, name := range i.c.Required {
		if s, _ := i.c.Registry.Get(keeperapi.ConfigPrefix + name); s.Value == knob.NoDocument {
			names = append(names, name)
		}
	}
	return names
}

// Preflight makes the checks that apply to a change, but not to a restart: a certificate that has
// expired while in use is still better than none.
func (i *Items) Preflight(values map[string]string, now time.Time) error {
	for _, name := range i.c.Required {
		if values[keeperapi.ConfigPrefix+name] == knob.NoDocument {
			return fmt.Errorf("cannot unset the item, because this node was started with --require-config %s: replace the item with another version instead", name)
		}
	}
	id := values[i.Certificates.Name()]
	if !keeperapi.IsDocument(i.Certificates.Name(), id) {
		return nil
	}
	content, err := i.Disk.read(id)
	if err != nil {
		return err
	}
	pairs, err := tlsfile.ParseBundle(content)
	if err != nil {
		return err
	}
	return checkCertificates(pairs, i.c.TLSHosts, now)
}

func checkCertificates(pairs []tls.Certificate, hosts []string, now time.Time) error {
	for _, p := range pairs {
		c := p.Leaf
		switch {
		case now.After(c.NotAfter):
			return fmt.Errorf("the certificate %s expired at %s: provide a valid certificate", c.Subject, c.NotAfter.UTC().Format(time.RFC3339))
		case now.Before(c.NotBefore):
			return fmt.Errorf("the certificate %s is not valid before %s: wait, or check the node's clock", c.Subject, c.NotBefore.UTC().Format(time.RFC3339))
		case len(c.ExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny):
			return fmt.Errorf("the certificate %s is not a server certificate: provide a certificate with the extended key usage serverAuth", c.Subject)
		}
	}
	for _, host := range hosts {
		if !slices.ContainsFunc(pairs, func(p tls.Certificate) bool { return p.Leaf.VerifyHostname(host) == nil }) {
			return fmt.Errorf("no certificate is valid for %s, which the node advertises to clients: add one, or change --advertise", host)
		}
	}
	return nil
}
