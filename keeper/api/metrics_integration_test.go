//go:build integration

package api

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/promtest"
)

func TestPromtool(t *testing.T) {
	_, s := figured(t)
	text, _ := scrape(t, s)
	problems, ok := promtest.Lint(text)
	if !ok {
		t.Skip("promtool is not installed (Debian: apt install prometheus); the page is checked by promtest's own reader only")
	}
	if problems != "" {
		t.Error(problems)
	}
}
