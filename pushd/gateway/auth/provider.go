package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
)

// discoveryPath ends the URL of an OpenID provider's metadata.
const discoveryPath = "/.well-known/openid-configuration"

func checkURL(address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		return errors.New("the key URL must be https://HOST/PATH, without a password")
	}
	if ip, _ := netip.ParseAddr(u.Hostname()); u.Scheme == "http" && !ip.IsLoopback() {
		return fmt.Errorf("keys from %s could be tampered with in transit: use https; http is for 127.0.0.1 only", address)
	}
	return nil
}

// getKeys fetches the key set, through the provider's metadata if the URL names that.
func (v *JWT) getKeys(ctx context.Context) ([]byte, error) {
	address := v.remote.name
	data, err := v.get(ctx, address)
	if path, _, _ := strings.Cut(address, "?"); err != nil || !strings.HasSuffix(path, discoveryPath) {
		return data, err
	}
	var metadata struct {
		Keys string `json:"jwks_uri"`
	}
	if json.Unmarshal(data, &metadata) != nil || metadata.Keys == "" {
		return nil, fmt.Errorf("%s has no jwks_uri: provide the URL of the key set in auth.jwt.keys", address)
	}
	if err = checkURL(metadata.Keys); err == nil && strings.HasPrefix(address, "https:") && !strings.HasPrefix(metadata.Keys, "https:") {
		err = errors.New("the URL does not use https")
	}
	if err != nil {
		return nil, fmt.Errorf("jwks_uri of %s: %w", address, err)
	}
	return v.get(ctx, metadata.Keys)
}
