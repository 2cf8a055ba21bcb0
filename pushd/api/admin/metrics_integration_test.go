//go:build integration

package admin

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/promtest"
)

func TestPromtool(t *testing.T) {
	b := newBench(t)
	text, _ := scrapeText(t, b)
	problems, ok := promtest.Lint(text)
	if !ok {
		t.Skip("promtool is not installed (Debian: apt install prometheus); the page is checked by promtest's own reader only")
	}
	if problems != "" {
		t.Error(problems)
	}
}
