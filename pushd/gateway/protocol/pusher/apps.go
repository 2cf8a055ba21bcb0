// Package pusher is the client side of the Pusher Channels protocol, version 7: applications, signatures,
// channels, commands and frames. It does no I/O. Channel C of application A is the group A:C, and its user U is
// the user A:U. Package pushd/api/pusher has the HTTP API and the webhooks.
package pusher

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/security/origin"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// App is the settings of one application. It does not change after ParseApps.
type App struct {
	Name string `toml:"-"` // as in --app

	ID  string `toml:"id"`
	Key string `toml:"key"`
	// Secrets are all accepted in signatures. The first one signs webhooks.
	Secrets []string `toml:"secrets"`

	ClientEvents bool          `toml:"client_events"`
	AuthTimeout  time.Duration `toml:"auth_timeout"` // for a connection's first signature; 0 means no limit
	Origins      origin.List   `toml:"origins"`      // of the web pages that may connect; empty allows all

	SubscriptionCount bool `toml:"subscription_count"`

	WebhookURL     string          `toml:"webhook_url"`
	WebhookEvents  []string        `toml:"webhook_events"` // empty means all
	WebhookBatch   bool            `toml:"webhook_batch"`
	WebhookHeaders webhook.Headers `toml:"webhook_headers"`
}

// The names of webhook events.
const (
	HookOccupied      = "channel_occupied"
	HookVacated       = "channel_vacated"
	HookMemberAdded   = "member_added"
	HookMemberRemoved = "member_removed"
	HookClientEvent   = "client_event"
	HookCacheMiss     = "cache_miss"
	HookCount         = "subscription_count"
)

var hookNames = []string{HookOccupied, HookVacated, HookMemberAdded, HookMemberRemoved, HookClientEvent, HookCacheMiss, HookCount}

// Wants reports whether the application has a webhook for an event.
func (a *App) Wants(hook string) bool {
	return a.WebhookURL != "" && (len(a.WebhookEvents) == 0 || slices.Contains(a.WebhookEvents, hook))
}

// Counts reports whether the subscribers of a channel are told their number.
func (a *App) Counts(c Channel) bool { return a.SubscriptionCount && !c.Presence() }

// Qualify returns the node's name for a channel or a user of the application.
func (a *App) Qualify(name string) string { return a.Name + ":" + name }

// secretMin is the length of the shortest secret that causes no warning. Those of Pusher and Reverb have 20 characters.
const secretMin = 16

// HasWeakSecret reports whether a secret is short enough to be guessed. Such a secret is accepted, so that an
// application can move here first and rotate its secret afterwards.
func (a *App) HasWeakSecret() bool {
	return slices.ContainsFunc(a.Secrets, func(s string) bool { return len(s) < secretMin })
}

var idForm = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,128}$`)

// ParseApps reads a TOML file with one table for each application. declared are the node's applications. No
// error quotes a secret.
func ParseApps(text []byte, declared []string) ([]*App, error) {
	var tables map[string]*App
	meta, err := tomltext.Decode(text, &tables)
	if syntax, ok := errors.AsType[toml.ParseError](err); ok {
		return nil, fmt.Errorf("line %d is not valid TOML, or its value has the wrong type", syntax.Position.Line)
	} else if err != nil {
		return nil, fmt.Errorf("expected one table for each application, such as [shop]: %w", err)
	}
	if unknown := meta.Undecoded(); len(unknown) > 0 {
		return nil, fmt.Errorf("unknown setting %s: see docs/protocol/pusher.md for the list", unknown[0])
	}
	if len(tables) == 0 {
		return nil, errors.New("no application is configured: add a table such as [shop] with id, key and secrets")
	}
	var all []*App
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		a := tables[name]
		a.Name = name
		if !slices.Contains(declared, name) {
			return nil, fmt.Errorf("[%s] is not an application of this node: add --app %[1]s", name)
		}
		if err := a.check(all); err != nil {
			return nil, fmt.Errorf("[%s]: %w", name, err)
		}
		all = append(all, a)
	}
	return all, nil
}

// check validates the settings, and normalizes the origins.
func (a *App) check(others []*App) error {
	switch {
	case !idForm.MatchString(a.ID) || !idForm.MatchString(a.Key):
		return errors.New("id and key must each have 1 to 128 characters (letters, digits, dots, hyphens or underscores)")
	case slices.ContainsFunc(others, func(o *App) bool { return o.ID == a.ID || o.Key == a.Key }):
		return errors.New("another application has the same id or key")
	case len(a.Secrets) == 0 || slices.Contains(a.Secrets, ""):
		return errors.New("the secrets list and each secret must not be empty: create a secret with openssl rand -hex 20")
	case a.AuthTimeout != 0 && a.AuthTimeout < time.Second:
		return errors.New(`auth_timeout must be a duration of at least a second, such as "30s"`)
	case a.WebhookURL != "" && !webURL(a.WebhookURL):
		return errors.New("webhook_url must start with https:// or http:// and name a host")
	case slices.Contains(a.WebhookEvents, HookCount) && !a.SubscriptionCount:
		return errors.New("the webhook event subscription_count needs subscription_count = true")
	case a.WebhookURL == "" && (len(a.WebhookEvents) > 0 || len(a.WebhookHeaders) > 0 || a.WebhookBatch):
		return errors.New("webhook_headers, webhook_events and webhook_batch need a webhook_url")
	}
	for _, name := range a.WebhookEvents {
		if !slices.Contains(hookNames, name) {
			return fmt.Errorf("webhook_events has the unknown event %q: use %s", name, strings.Join(hookNames, ", "))
		}
	}
	for i, entry := range a.Origins {
		parsed, err := origin.Parse(entry)
		if err != nil {
			return fmt.Errorf("origins: %w", err)
		}
		a.Origins[i] = parsed
	}
	if err := a.WebhookHeaders.Check(); err != nil {
		return fmt.Errorf("webhook_headers: %w", err)
	}
	return nil
}

func webURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}

// Apps is the current set of applications. It is safe for concurrent use, and empty until Set.
type Apps struct{ list atomic.Pointer[[]*App] }

// Set replaces the applications.
func (s *Apps) Set(list []*App) { s.list.Store(&list) }

// All returns the applications, sorted by name.
func (s *Apps) All() []*App {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (s *Apps) find(match func(*App) bool) *App {
	all := s.All()
	if i := slices.IndexFunc(all, match); i >= 0 {
		return all[i]
	}
	return nil
}

// ByName returns the application with a name, or nil.
func (s *Apps) ByName(name string) *App { return s.find(func(a *App) bool { return a.Name == name }) }

// ByID returns the application with an ID, or nil.
func (s *Apps) ByID(id string) *App { return s.find(func(a *App) bool { return a.ID == id }) }

// Channel returns the application and the channel that a group stands for. The application is nil for other groups.
func (s *Apps) Channel(group string) (*App, Channel) {
	name, channel, _ := strings.Cut(group, ":")
	if a := s.ByName(name); a != nil && Channel(channel).Valid() {
		return a, Channel(channel)
	}
	return nil, ""
}

// Unqualify returns a name without its application.
func Unqualify(name string) string { return name[strings.IndexByte(name, ':')+1:] }
