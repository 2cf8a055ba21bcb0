// Package origin compares the Origin header of a browser with a list of allowed origins.
package origin

import (
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/hostname"
)

// Any is the entry that allows every origin.
const Any = "*"

// hostForm allows no star in the last two labels, where it would match other people's domains.
var hostForm = regexp.MustCompile(`^(([a-z0-9_*-]+\.)*[a-z0-9_-]+\.)?[a-z0-9_-]+\.?$`)

// Parse returns an entry in the form that browsers send: in lower case, and without the default port. A star matches
// any part of the host. Parse refuses entries that no origin can match.
func Parse(entry string) (string, error) {
	if entry == Any {
		return entry, nil
	}
	u, err := url.Parse(strings.ToLower(hostname.ToASCII(entry)))
	if err != nil || u.Scheme == "" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" {
		return "", fmt.Errorf("%q is not an origin: write https://shop.example or https://*.shop.example without a path, or * for any origin", entry)
	}
	host := u.Hostname()
	ip, _ := netip.ParseAddr(host)
	switch {
	case ip.Is6() && ip.Zone() == "":
		host = "[" + ip.String() + "]"
	case !hostForm.MatchString(host):
		return "", fmt.Errorf("%q is not an origin: write a valid host name without * in its last two labels, or * for any origin", entry)
	}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil {
			return "", fmt.Errorf("%q is not an origin: use a port up to 65535", entry)
		}
		isDefault := u.Scheme == "https" && port == 443 || u.Scheme == "http" && port == 80
		if !isDefault {
			host += fmt.Sprint(":", port)
		}
	}
	return u.Scheme + "://" + host, nil
}

// List holds results of Parse.
type List []string

// Names reports whether an entry other than Any matches an origin. Only such a page may use the visitor's cookies.
func (l List) Names(origin string) bool {
	origin = strings.ToLower(origin)
	return slices.ContainsFunc(l, func(entry string) bool {
		if !strings.Contains(entry, "*") {
			return entry == origin
		}
		matches, _ := path.Match(entry, origin) // Parse allows no other special character
		return matches && entry != Any
	})
}

// Allows reports whether any entry matches an origin.
func (l List) Allows(origin string) bool { return l.Names(origin) || slices.Contains(l, Any) }
