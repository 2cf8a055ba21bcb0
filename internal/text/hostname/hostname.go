// Package hostname converts international host names to the form that DNS, certificates and browsers use.
package hostname

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/pushfleet/pushfleet/internal/api/dialaddr"
)

// addressForm splits NAME, NAME:PORT or a URL into the scheme, the user, the host name and the rest.
var addressForm = regexp.MustCompile(`(?s)^([A-Za-z][A-Za-z0-9+.-]*://)?([^/?#@]*@)?([^/?#:]*)(.*)$`)

// ToASCII converts an international host name, also within NAME:PORT or a URL, to punycode. It leaves a socket
// unchanged, and also an invalid label, for the caller to refuse.
func ToASCII(address string) string {
	if dialaddr.IsSocket(address) {
		return address
	}
	m := addressForm.FindStringSubmatch(address)
	labels := strings.Split(m[3], ".") // one by one, so that a wildcard stays
	for i, label := range labels {
		if utf8.RuneCountInString(label) == len(label) {
			continue
		}
		if ascii, err := idna.Lookup.ToASCII(label); err == nil {
			labels[i] = ascii
		}
	}
	return m[1] + m[2] + strings.Join(labels, ".") + m[4]
}
