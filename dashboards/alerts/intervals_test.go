package alerts

import (
	"regexp"
	"testing"
)

// A window needs some margin beyond two scrapes of 60 s, because scrapes are not punctual.
func TestShortWindowsHaveAFallback(t *testing.T) {
	short := regexp.MustCompile(`\b(rate|increase|deriv|changes|delta)\([^()]*\[(\d+s|[12]m)\]\)( or irate\()?`)
	for alert, text := range rules(t) {
		for _, m := range short.FindAllStringSubmatch(text, -1) {
			if m[3] == "" {
				t.Errorf("%s: %s may see only one sample", alert, m[0])
			}
		}
	}
}
