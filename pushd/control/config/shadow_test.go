package config

import (
	"strings"
	"testing"
)

func TestShadowRefusesExternalNATS(t *testing.T) {
	var p place
	if _, err := p.load("--state-dir /s --shadow --inbox 1 --nats nats://127.0.0.1:4222"); err == nil || !strings.Contains(err.Error(), "remove --nats") {
		t.Errorf("with --nats: %v", err)
	}
	if _, err := p.load("--state-dir /s --shadow --inbox 1"); err != nil {
		t.Errorf("with a store of its own: %v", err)
	}
}
