package config

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

// ItemFiles returns the files that supply configuration items on this node.
func (c *Config) ItemFiles() distributed.Files {
	files := c.keyFiles()
	files.Pairs, files.ClientCA = c.TLS.Pairs(), c.TLS.ClientCA
	if !c.Shadow { // which lets nothing out
		files.Pusher, files.Apps = c.PusherApps, c.AppNames()
	}
	return files
}

func (c *Config) keyFiles() distributed.Files {
	if c.Auth != nodeconfig.AuthJWT {
		return distributed.Files{}
	}
	files := distributed.Files{Ed25519Key: c.JWT.Ed25519PublicKeyFile, RS256Key: c.JWT.RS256PublicKeyFile, Secret: c.JWT.HS256SecretFile, KeySetURL: c.JWT.URL() != ""}
	if !files.KeySetURL {
		files.KeySet = c.JWT.Keys
	}
	return files
}

func (c *Config) hasTokenKeys() bool {
	j := &c.JWT
	return j.Keys+j.HS256SecretFile+j.Ed25519PublicKeyFile+j.RS256PublicKeyFile != ""
}

// Verifier returns the verifier of tokens, still without the keys of files and items. It is nil unless auth is jwt.
// refresh is auth.JWTOptions.Refresh.
func (c *Config) Verifier(refresh func(), log *slog.Logger) (*auth.JWT, error) {
	if c.Auth != nodeconfig.AuthJWT {
		if c.hasTokenKeys() {
			log.Warn("token keys are configured, but clients are not authenticated: set --auth jwt")
		}
		return nil, nil
	}
	return auth.NewJWT(auth.JWTOptions{URL: c.JWT.URL(), KeySet: c.JWT.Keys != "", Saved: filepath.Join(c.StateDir, "token-keys.json"), Refresh: refresh,
		Audience: c.JWT.Audience, Audiences: c.JWT.Audiences, Claims: c.JWT.Claims, Issuer: c.JWT.Issuer, Leeway: c.JWT.Leeway, Shadow: c.Shadow, Log: log})
}

func (c *Config) checkTokenKeys(add settings.Adder, readFile func(string) ([]byte, error)) {
	log := slog.New(slog.DiscardHandler)
	readKey := func(path string) ([]byte, error) {
		text, err := readFile(path)
		if err != nil {
			return nil, fmt.Errorf("key file: %w", err)
		}
		return text, nil
	}
	items := distributed.New(distributed.Config{Registry: knob.NewRegistry(), Files: c.keyFiles(), ReadFile: readKey, Log: log})
	_, err := c.Verifier(nil, log)
	err = errors.Join(err, items.Open())
	switch {
	case err != nil:
		for line := range strings.SplitSeq(err.Error(), "\n") {
			add("auth.jwt", "%s", line)
		}
	case c.Auth == nodeconfig.AuthJWT && !c.hasTokenKeys() && !c.requires(configitem.TokenKeys, configitem.TokenSecret):
		add("auth.jwt", "no token key is configured: set auth.jwt.keys, or one of auth.jwt.hs256_secret_file, auth.jwt.ed25519_public_key_file, auth.jwt.rs256_public_key_file; if the keepers have the key, add --require-config token_secret or token_keys")
	}
}
