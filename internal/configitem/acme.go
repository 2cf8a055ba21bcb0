package configitem

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/hostname"
	"github.com/pushfleet/pushfleet/internal/redact"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

// domainsMax limits the names of one certificate.
const domainsMax = 20

// ACMEConfig is the document of the item ACME.
type ACMEConfig struct {
	Domains   []string `toml:"domains"`
	Directory string   `toml:"directory"` // URL
	Email     string   `toml:"email,omitempty"`
	CA        string   `toml:"ca,omitempty"` // PEM roots that verify the directory's server; empty for the system's
}

var domainForm = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

// ParseACME reads and checks the document of the item ACME.
func ParseACME(content []byte) (*ACMEConfig, error) {
	c := &ACMEConfig{}
	if err := decodeTOML(content, c); err != nil {
		return nil, err
	}
	if len(c.Domains) == 0 || len(c.Domains) > domainsMax {
		return nil, fmt.Errorf("there are %d domains: list 1 to %d", len(c.Domains), domainsMax)
	}
	for i, name := range c.Domains {
		if ascii := hostname.ToASCII(name); ascii != name && domainForm.MatchString(ascii) { // keepers of earlier releases read only ASCII
			return nil, fmt.Errorf("domain %d is an international name: write it as %s", i+1, ascii)
		}
		if len(name) > 253 || !domainForm.MatchString(name) || slices.Contains(c.Domains[:i], name) {
			return nil, fmt.Errorf("domain %d is invalid or repeated: write a DNS name in lower case, such as push.example.com, without a scheme, port or wildcard", i+1)
		}
	}
	u, err := url.Parse(c.Directory)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return nil, errors.New("the directory is missing or invalid: give the https:// URL of the ACME server's directory")
	}
	if c.CA != "" {
		if _, err := tlsfile.Roots("the CA of the ACME server", []byte(c.CA)); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func describeACME(content []byte) ([]Line, error) {
	c, err := ParseACME(content)
	if err != nil {
		return nil, err
	}
	lines := []Line{{Text: "domains = " + strings.Join(c.Domains, ", ")}, {"directory = " + redact.URL(c.Directory), c.Directory + c.CA}}
	if c.Email != "" {
		lines = append(lines, Line{Text: "email = " + c.Email})
	}
	return lines, nil
}
