package config

import (
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

func pusherKeys() []key {
	return []key{
		{Name: "pusher_apps", Flag: "pusher-apps", Group: groupClients, Arg: "FILE", Help: "serve the Pusher protocol for the applications in this TOML file. The file has one table for each such --app, with its id, key and secrets. It is reloaded when it changes",
			Value: settings.Text(func(c *Config) *string { return &c.PusherApps })},
	}
}

func (c *Config) checkPusher(add settings.Adder, readFile func(string) ([]byte, error)) {
	if c.Auth == AuthPusher && c.PusherApps == "" && !c.requires(configitem.Pusher) {
		add("pusher_apps", "with --auth pusher, no client can connect without an application: add --pusher-apps FILE, or --require-config pusher")
	}
	if c.Auth == AuthPusher && c.TLS.ClientCA != "" {
		add("auth.mode", "Pusher clients use no certificates: remove --tls-client-ca, or set --auth cert")
	}
	if c.PusherApps == "" {
		return
	}
	text, err := textfile.ReadWith(readFile, c.PusherApps)
	if err == nil {
		_, err = pusher.ParseApps(text, c.AppNames())
	}
	if err != nil {
		add("pusher_apps", "%s: %s", c.PusherApps, err)
	}
}
