package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestSharedSettingsHideSecretsAndIgnoreOrder(t *testing.T) {
	shared := func(presence ...string) string {
		c := Default(func(string) string { return "" })
		c.NodeName, c.Presence = presence[0], presence
		c.Events.URL, c.Apps, c.Fleet.NATS = "https://u:s3cret@shop/s3cret", []string{"chat=https://chat/e?key=s3cret"}, "nats://u:s3cret@nats"
		return fmt.Sprint(c.Shared(knob.NewRegistry()))
	}
	got := shared("a", "b")
	if got != shared("b", "a") || got == shared("a") || strings.Contains(got, "s3cret") || !strings.Contains(got, "shop/xxxxx-") {
		t.Errorf("got %s", got)
	}
}
