package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// Events is the back end that is told what happens on the node, and gets what clients
// send.
type Events struct {
	URL         string // "" = none
	SecretFile  string // see events.ReadSecrets
	HeadersFile string // see webhook.ParseHeaders
	Fleet       bool   // also report who is online in the whole fleet
}

func eventsKeys() []key {
	return []key{
		{Name: "events.url", Flag: "events-url", Group: groupEvents, Arg: "URL", Help: "URL of the back end that receives presence events and messages from clients. They are sent as signed POST requests (Standard Webhooks), or published to NATS if the URL is nats://HOST/SUBJECT; off by default",
			Value: settings.Text(func(c *Config) *string { return &c.Events.URL })},
		{Name: "events.secret_file", Flag: "events-secret-file", Group: groupEvents, Arg: "FILE", Help: "file with the secret (whsec_…) for signing webhooks, reloaded when it changes. During a rotation, put each secret on its own line",
			Value: settings.Text(func(c *Config) *string { return &c.Events.SecretFile })},
		{Name: "events.headers_file", Flag: "events-headers-file", Group: groupEvents, Arg: "FILE", Help: `file with further HTTP headers for --events-url, one "Name: value" on each line, reloaded when it changes`,
			Value: settings.Text(func(c *Config) *string { return &c.Events.HeadersFile })},
		{Name: "events.fleet", Flag: "events-fleet", Group: groupEvents, Help: `also send the events "fleet.user.online" and "fleet.user.offline", which report a user's presence across all nodes. Set this flag on every node`,
			Value: settings.Toggle(func(c *Config) *bool { return &c.Events.Fleet })},
	}
}

// AppNames are those of the applications.
func (c *Config) AppNames() (names []string) {
	for _, text := range c.Apps {
		name, _, _ := strings.Cut(text, "=")
		names = append(names, name)
	}
	return names
}

// BackEnds are where events go, by application; "" is for all others.
func (c *Config) BackEnds() map[string]Events {
	all := map[string]Events{}
	if c.Events.URL != "" {
		all[""] = c.Events
	}
	for _, text := range c.Apps {
		if name, to, ok := strings.Cut(text, "="); ok {
			all[name] = Events{URL: to, SecretFile: c.Events.SecretFile + "." + name}
		}
	}
	return all
}

func (c *Config) checkEvents(add settings.Adder, readFile func(string) ([]byte, error)) {
	if err := apps.Check(c.AppNames()); err != nil {
		add("apps", "%s", err)
	}
	c.checkEventHeaders(add, readFile)
	all := c.BackEnds()
	if len(all) == 0 && c.Events.SecretFile != "" {
		add("events.url", "a webhook secret is set without a URL: add --events-url https://HOST/PATH, or remove --events-secret-file")
	}
	if len(all) == 0 && c.Events.Fleet && !c.requires(configitem.Webhook, configitem.Apps) {
		add("events.fleet", "there is no back end for these events: add --events-url https://HOST/PATH, or remove --events-fleet")
	}
	for _, app := range slices.Sorted(maps.Keys(all)) {
		e, key := all[app], "apps"
		if app == "" {
			key = "events.url"
		}
		if !events.GoodURL(e.URL) {
			add(key, "%q is not a valid events URL: use https://HOST/PATH; in a private network, http://HOST/PATH and nats://HOST/SUBJECT also work", redact.URL(e.URL))
		}
		if c.Events.SecretFile == "" {
			add("events.secret_file", "webhooks need a signing secret: %s, and pass it with --events-secret-file", events.SecretAdvice)
			return
		}
		data, err := textfile.ReadWith(readFile, e.SecretFile)
		if err == nil {
			_, err = events.ParseSecrets(data)
		}
		if err != nil {
			add("events.secret_file", "%s: %s", e.SecretFile, err)
		}
	}
}

func (c *Config) checkEventHeaders(add settings.Adder, readFile func(string) ([]byte, error)) {
	if c.Events.HeadersFile == "" {
		return
	}
	if !strings.HasPrefix(c.Events.URL, "http") {
		add("events.headers_file", "headers need an HTTP webhook: add --events-url https://HOST/PATH, or remove --events-headers-file")
	}
	text, err := textfile.ReadWith(readFile, c.Events.HeadersFile)
	if err == nil {
		_, err = webhook.ParseHeaders(text)
	}
	if err != nil {
		add("events.headers_file", "%s: %s", c.Events.HeadersFile, err)
	}
}
