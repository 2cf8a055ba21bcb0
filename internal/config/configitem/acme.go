package configitem

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
)

// LetsEncrypt is the directory of the default issuer.
const LetsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

// domainsMax limits the names of a fleet.
const domainsMax = 20

// Domain is a name that the fleet serves, with the issuer of its certificate.
type Domain struct {
	Name string
	keeperapi.Issuer
}

// Domains is the content of the item ACME.
type Domains []Domain

type domainGroup struct {
	Domains []string `toml:"domains"`
	keeperapi.Issuer
}

// acmeDocument is the documented form of the item: the first issuer at the top, and the others in a list.
type acmeDocument struct {
	domainGroup
	Issuers []domainGroup `toml:"issuers,omitempty"`
}

var domainForm = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

// ParseACME reads and checks the document of the item ACME.
func ParseACME(content []byte) (Domains, error) {
	groups, err := parseGroups(content)
	if err != nil {
		return nil, err
	}
	var all Domains
	for _, g := range groups {
		for _, name := range g.Domains {
			all = append(all, Domain{name, g.Issuer})
		}
	}
	return all, nil
}

func parseGroups(content []byte) ([]domainGroup, error) {
	var document acmeDocument
	if err := decodeTOML(content, &document); err != nil {
		return nil, err
	}
	groups := append([]domainGroup{document.domainGroup}, document.Issuers...)
	var names []string
	for _, g := range groups {
		if len(g.Domains) == 0 {
			return nil, fmt.Errorf("an issuer has 0 domains: list 1 to %d", domainsMax)
		}
		names = append(names, g.Domains...)
	}
	if err := CheckDomainNames(names); err != nil {
		return nil, err
	}
	for _, g := range groups {
		if err := checkIssuer(g.Issuer); err != nil {
			return nil, err
		}
	}
	return groups, nil
}

// CheckDomainNames returns why the item ACME cannot have these names.
func CheckDomainNames(names []string) error {
	if len(names) == 0 || len(names) > domainsMax {
		return fmt.Errorf("there are %d domains: list 1 to %d", len(names), domainsMax)
	}
	for i, name := range names {
		ascii := hostname.ToASCII(name)
		if ascii != name && domainForm.MatchString(ascii) {
			return fmt.Errorf("domain %d is an international name: write it as %s", i+1, ascii)
		}
		if len(name) > 253 || !domainForm.MatchString(name) || slices.Contains(names[:i], name) {
			return fmt.Errorf("domain %d is invalid or repeated: write a DNS name in lower case, such as push.example.com, without a scheme, port or wildcard", i+1)
		}
	}
	return nil
}

func checkIssuer(issuer keeperapi.Issuer) error {
	u, err := url.Parse(issuer.Directory)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return errors.New("the directory is missing or invalid: give the https:// URL of the ACME server's directory")
	}
	if (issuer.EABKeyID == "") != (issuer.EABKey == "") {
		return errors.New("external account binding needs a key ID and a key: give both")
	}
	if issuer.EABKey != "" && len(DecodeEABKey(issuer.EABKey)) < 16 {
		return errors.New("the key for external account binding is not base64 of at least 16 bytes: copy it from the CA again")
	}
	if issuer.CA != "" {
		_, err = tlsfile.Roots("the CA of the ACME server", []byte(issuer.CA))
	}
	return err
}

// DecodeEABKey reads both alphabets of base64, with or without padding. It returns nil for any other text.
func DecodeEABKey(text string) []byte {
	key, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(strings.TrimSpace(text)))
	if err != nil {
		return nil
	}
	return key
}

// Find returns the domain with a name, or nil.
func (all Domains) Find(name string) *Domain {
	i := slices.IndexFunc(all, func(d Domain) bool { return d.Name == name })
	if i < 0 {
		return nil
	}
	return &all[i]
}

// TOML returns the document, or nil without domains.
func (all Domains) TOML() []byte {
	var groups []domainGroup
	for _, d := range all {
		i := slices.IndexFunc(groups, func(g domainGroup) bool { return g.Issuer == d.Issuer })
		if i < 0 {
			i = len(groups)
			groups = append(groups, domainGroup{Issuer: d.Issuer})
		}
		groups[i].Domains = append(groups[i].Domains, d.Name)
	}
	if len(groups) == 0 {
		return nil
	}
	text, _ := toml.Marshal(acmeDocument{groups[0], groups[1:]}) // texts always encode
	return text
}

func describeACME(content []byte) (lines []Line, err error) {
	groups, err := parseGroups(content)
	for _, g := range groups {
		lines = append(lines, Line{Text: "domains = " + strings.Join(g.Domains, ", ")}, Line{"directory = " + redact.URL(g.Directory), g.Directory + g.CA})
		if g.Email != "" {
			lines = append(lines, Line{Text: "email = " + g.Email})
		}
		if g.EABKeyID != "" {
			lines = append(lines, Line{"eab_key_id = " + g.EABKeyID, g.EABKey})
		}
	}
	return lines, err
}

// byName returns the form of the item in a template: the issuer of each name.
func (all Domains) byName() []byte {
	issuers := map[string]keeperapi.Issuer{}
	for _, d := range all {
		issuers[d.Name] = d.Issuer
	}
	text, _ := toml.Marshal(issuers) // texts always encode
	return text
}

// domainsByName is the reverse of byName. The default issuer is Let's Encrypt.
func domainsByName(text []byte) (all Domains, err error) {
	var issuers map[string]keeperapi.Issuer
	err = decodeTOML(text, &issuers)
	for _, name := range slices.Sorted(maps.Keys(issuers)) {
		d := Domain{name, issuers[name]}
		d.Directory = cmp.Or(d.Directory, LetsEncrypt)
		all = append(all, d)
	}
	return all, err
}
