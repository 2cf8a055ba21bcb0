// Package distributed holds a node's configuration items. It declares a knob for each item, keeps the keepers'
// documents on disk, reads the node's own files for an item, and decides whether the node can use a version.
package distributed

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// Config is what New needs.
type Config struct {
	Registry *knob.Registry
	Dir      string   // for the documents
	Required []string // items without which the node cannot serve
	TLSHosts []string // names by which clients reach the node's own TLS listeners
	Files    Files
	ReadFile func(string) ([]byte, error)
	Log      *slog.Logger
	// CheckApps returns why the node cannot have these applications besides those of its own configuration.
	CheckApps func(names []string) error
}

// Items are the handles of all items. Each returns its zero value while nothing supplies it.
type Items struct {
	Certificates *Source[tls.Certificate]
	ClientCA     *Source[byte] // PEM
	TokenKeys    *Source[auth.Key]
	TokenSecret  *Source[auth.Key]
	Pusher       *Source[*pusher.App]
	Webhook      *knob.Document[events.Target]
	Apps         *knob.Document[map[string]events.Target] // the target is zero without a webhook
	Allow, Deny  *knob.Document[netlist.List]
	Groups       *knob.Document[grouppolicy.Table]
	Settings     *knob.Document[[]byte]
	Domains      *knob.Document[configitem.Domains]
	Challenges   *knob.Document[[]tls.Certificate]

	*Disk   // with CheckChange, it implements agent.Documents
	c       Config
	sources []source
	serving atomic.Bool
	changed atomic.Bool // a Source has, since Watch last looked
}

// source is a Source of any type.
type source interface {
	open() error
	item() string
	Reload()
	Failing() []error
	checkChange(item, id string, now time.Time) error
}

// New declares the knobs of all items. Call Open next.
func New(c Config) *Items {
	i := &Items{c: c, Disk: &Disk{dir: c.Dir}}
	files := &c.Files
	i.Certificates = newSource(i, configitem.Certificates, tlsfile.ParseBundle, files.certificates())
	i.Certificates.check = func(inUse, next []tls.Certificate, now time.Time) error {
		return tlsfile.CheckReplacement(inUse, next, c.TLSHosts, now)
	}
	i.ClientCA = newSource(i, configitem.ClientCA, parseClientCA("the document"), singleFile(files.ClientCA, parseClientCA(files.ClientCA)))
	i.ClientCA.check = tlsfile.CheckRootsReplacement
	i.TokenKeys = newSource(i, configitem.TokenKeys, auth.ParseKeySet, files.tokenKeys()...)
	i.TokenSecret = newSource(i, configitem.TokenSecret, upgradeSecret, files.tokenSecret())
	i.Pusher = newSource(i, configitem.Pusher, i.parsePusher, files.pusher())
	i.Webhook = declare(i, configitem.Webhook, parseWebhook)
	i.Apps = declare(i, configitem.Apps, i.parseApps)
	i.Allow = declare(i, configitem.Allow, netlist.Parse)
	i.Deny = declare(i, configitem.Deny, netlist.Parse)
	i.Groups = declare(i, configitem.Groups, grouppolicy.Parse)
	i.Settings = declare(i, configitem.Settings, func(text []byte) ([]byte, error) { return configitem.Check(configitem.Settings, text) })
	i.Challenges = declare(i, configitem.ACMEChallenge, tlsfile.ParseBundle)
	i.Domains = declare(i, configitem.ACME, configitem.ParseACME)
	i.OnChange(func() { i.changed.Store(true) })
	return i
}

func declare[T any](i *Items, name string, parse func([]byte) (T, error)) *knob.Document[T] {
	item, _ := configitem.Find(name) // name is a constant of that package
	spec := knob.Spec{Name: item.Knob(), Access: true, Risk: knob.High, Help: "The document with the " + item.Help + "; see pushctl config."}
	return knob.NewDocument(i.c.Registry, spec, func(id string) (parsed T, err error) {
		content, err := i.Disk.read(id)
		if err == nil && name != configitem.TokenSecret { // whose parser also needs the original bytes
			content, err = configitem.Decode(name, content)
		}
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
	t.Headers = b.Headers
	if len(t.Headers) > 0 && !strings.HasPrefix(t.URL, "http") {
		return t, errors.New("headers need an HTTP url: remove them")
	}
	if err := t.Headers.Check(); err != nil {
		return t, fmt.Errorf("headers: %w", err)
	}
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
		if b := tables[name]; b.URL != "" || len(b.Secrets)+len(b.Headers) > 0 {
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

// FileProblem returns nil unless a file of an item is refused, or another file with the error other. It omits
// certificates and keys, whose released codes come from the node's stats.
func (i *Items) FileProblem(other error) *pushdapi.Problem {
	err := cmp.Or(i.Refused(configitem.Certificates, configitem.ClientCA, configitem.TokenKeys, configitem.TokenSecret), other)
	if err == nil {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemFileRefused,
		Message: "cannot load a changed file, so its previous content stays in use: " + redact.Text(err.Error())}
}
