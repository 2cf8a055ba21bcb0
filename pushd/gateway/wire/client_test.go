package wire

import (
	"strings"
	"testing"
)

func FuzzClientOfAgent(f *testing.F) {
	known := map[string]string{
		"":                        "",
		"okhttp/4.12.0 (Android)": "okhttp/4.12.0",
		"Mozilla/5.0 (X11) Chrome/131.0.1 Safari/537.36": "Chrome/131",
		"Mozilla/5.0 (iPhone) Version/18.1 Safari/604.1": "Safari/18",
		"app\x1b[0m":            "app",
		strings.Repeat("a", 99): strings.Repeat("a", clientMax),
	}
	for agent := range known {
		f.Add(agent)
	}
	f.Fuzz(func(t *testing.T, agent string) {
		got := clientOfAgent(agent)
		if want, ok := known[agent]; ok && got != want || got != firstWord(got) {
			t.Errorf("%q gives %q", agent, got)
		}
	})
}
