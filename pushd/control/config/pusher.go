package config

import (
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

func (c *Config) checkPusher(add settings.Adder, readFile func(string) ([]byte, error)) {
	if c.Auth == nodeconfig.AuthPusher && c.PusherApps == "" && !c.requires(configitem.Pusher) {
		add("pusher_apps", "with --auth pusher, no client can connect without an application: add --pusher-apps FILE, or --require-config pusher")
	}
	if c.Auth == nodeconfig.AuthPusher && c.TLS.ClientCA != "" {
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
