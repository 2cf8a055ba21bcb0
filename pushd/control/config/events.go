package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// AppNames are those of the applications.
func (c *Config) AppNames() (names []string) {
	for _, text := range c.Apps {
		name, _, _ := strings.Cut(text, "=")
		names = append(names, name)
	}
	return names
}

// BackEnds are where events go, by application; "" is for all others.
func (c *Config) BackEnds() map[string]nodeconfig.Events {
	all := map[string]nodeconfig.Events{}
	if c.Events.URL != "" {
		all[""] = c.Events
	}
	for _, text := range c.Apps {
		if name, to, ok := strings.Cut(text, "="); ok {
			all[name] = nodeconfig.Events{URL: to, SecretFile: c.Events.SecretFile + "." + name}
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
		add("events.fleet", "there is no back end for these events: add --events-url https://HOST/PATH or --require-config webhook, or remove --events-fleet")
	}
	for _, app := range slices.Sorted(maps.Keys(all)) {
		e, key := all[app], "apps"
		if app == "" {
			key = "events.url"
		}
		if !events.GoodURL(e.URL) {
			add(key, "%q is not a valid events URL: use https://HOST/PATH; in a private network, http://HOST/PATH and nats://HOST/SUBJECT also work", redact.Webhook(e.URL))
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
