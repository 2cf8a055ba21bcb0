package config

import (
	"strings"
	"testing"
)

func TestErrorsHideSecretsInURLs(t *testing.T) {
	for _, args := range []string{"--nats gw:SECRET@host:4222", "--nats nats://gw:SE,SECRET@host", "--events-url ftp://host/?code=SECRET"} {
		var p place
		if _, err := p.load("--state-dir /s " + args); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v", args, err)
		}
	}
}
