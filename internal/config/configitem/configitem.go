// Package configitem defines the items of configuration that keepers distribute: their names, the
// formats of their documents, and how a document is shown without its secrets. No error of this
// package quotes a document.
package configitem

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// The names of the items.
const (
	Certificates  = "certificates"
	ClientCA      = "client_ca"
	TokenKeys     = "token_keys"
	TokenSecret   = "token_secret"
	Webhook       = "webhook"
	Apps          = "apps"
	Pusher        = "pusher"
	Allow         = "allow"
	Deny          = "deny"
	Groups        = "groups"
	Settings      = "settings"
	ACME          = "acme"
	ACMEChallenge = "acme_proof"
)

// Form is the kind of an item's document.
type Form int

// The forms.
const (
	FormSecret Form = iota // one secret
	FormPEM                // several files can be joined into one document
	FormList               // one entry on each line
	FormTable              // TOML
)

// Item is one part of a node's configuration. The fleet's file, its export and its schema need only this declaration.
type Item struct {
	Name string
	Help string
	Form Form
	// Public and Secret are the fields of a FormTable. With Named, the document has a table of them for each name.
	// A webhook's URL is secret, because any part of it can be a credential.
	Public, Secret []string
	Named          bool
	Internal       bool // only the keepers set it

	describe func([]byte) ([]Line, error) // nil for a FormTable that shows its public fields
}

// All returns the items.
func All() []Item {
	return []Item{
		{Name: Certificates, Help: "TLS certificates and keys for clients (PEM)", Form: FormPEM, describe: describeCertificates},
		{Name: ClientCA, Help: "CAs of client certificates (PEM)", Form: FormPEM, describe: describeCA},
		{Name: TokenKeys, Help: "keys of client tokens (JSON Web Key Set or PEM)", Form: FormPEM, describe: describeTokenKeys},
		{Name: TokenSecret, Help: "shared secret of HS256 client tokens", Form: FormSecret, describe: describeSecret},
		{Name: Webhook, Help: "URL and secrets of the webhook (TOML)", Form: FormTable, Secret: []string{"url", "secrets", "headers"}},
		{Name: Apps, Help: "applications and their webhooks (TOML)", Form: FormTable, Named: true, Secret: []string{"url", "secrets", "headers"}},
		{Name: Pusher, Help: "applications of the Pusher protocol, with their keys (TOML)", Form: FormTable, Named: true,
			Public: []string{"id", "key", "auth_timeout", "origins", "client_events", "subscription_count", "webhook_events", "webhook_batch"},
			Secret: []string{"secrets", "webhook_url", "webhook_headers"}},
		{Name: Allow, Help: "the only networks from which clients may connect", Form: FormList, describe: describeNetworks},
		{Name: Deny, Help: "networks from which clients are refused", Form: FormList, describe: describeNetworks},
		{Name: Groups, Help: "policies and limits of groups, by pattern (TOML)", Form: FormTable, Named: true,
			Public: grouppolicy.Fields(), describe: describeGroups},
		{Name: Settings, Help: "listeners, CORS, presence and other start settings (TOML)", Form: FormTable, describe: describeSettings},
		{Name: ACME, Help: "domains and their issuers; see pushctl domain (TOML)", Form: FormTable, Named: true,
			Public: []string{"directory", "email", "eab_key_id"}, Secret: []string{"ca", "eab_key"}, describe: describeACME},
		{Name: ACMEChallenge, Help: "response to an ACME challenge, which the keepers set", Form: FormPEM, Internal: true, describe: describeCertificates},
	}
}

// WithSecrets names the items in which an operator can set keys or secrets. Every node has them.
func WithSecrets() (names []string) {
	for _, item := range All() {
		if len(item.Secret) > 0 || !item.Internal && (item.Form == FormSecret || item.Form == FormPEM) {
			names = append(names, item.Name)
		}
	}
	return names
}

// Fields returns all fields of a FormTable.
func (i Item) Fields() []string { return slices.Concat(i.Public, i.Secret) }

// IsPublic reports whether the value at a path of the item's table belongs to a public field.
func (i Item) IsPublic(path []string) bool {
	if i.Named {
		path = path[1:]
	}
	return len(path) > 0 && slices.Contains(i.Public, path[0])
}

// Knob returns the name of the knob whose value is the item's document.
func (i Item) Knob() string { return keeperapi.ConfigPrefix + i.Name }

// Names returns the names of the items.
func Names() (names []string) {
	for _, item := range All() {
		names = append(names, item.Name)
	}
	return names
}

// Find returns the item with a name.
func Find(name string) (Item, error) {
	for _, item := range All() {
		if item.Name == name {
			return item, nil
		}
	}
	return Item{}, fmt.Errorf("unknown configuration item %.40q: use one of %s", name, strings.Join(Names(), ", "))
}

// OfKnob returns the item that a knob belongs to.
func OfKnob(knob string) (item Item, ok bool) {
	name, ok := strings.CutPrefix(knob, keeperapi.ConfigPrefix)
	if !ok {
		return item, false
	}
	item, err := Find(name)
	return item, err == nil
}

// IsKnob reports whether a knob belongs to an item.
func IsKnob(knob string) bool {
	_, ok := OfKnob(knob)
	return ok
}

// Line is one fact about a document.
type Line struct {
	Text   string // free of secrets
	hidden string // the part of the fact that Text omits, for comparisons
}

// Decode converts a file of an item from the encoding in which it was saved; see package textfile.
func Decode(name string, content []byte) ([]byte, error) {
	if len(content) > keeperapi.DocumentBytesMax {
		return nil, fmt.Errorf("the document is larger than %d bytes: shorten it", keeperapi.DocumentBytesMax)
	}
	if name == TokenSecret {
		return textfile.DecodeSecret(content), nil
	}
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("the document %w", err)
	}
	return text, nil
}

// Check decodes a document that is about to take effect. It is stricter than Describe, which must also
// show the documents that earlier releases have stored.
func Check(name string, content []byte) ([]byte, error) {
	if _, err := Describe(name, content); err != nil {
		return nil, err
	}
	text, err := Decode(name, content)
	switch {
	case err != nil:
	case name == TokenSecret:
		err = textfile.CheckNewSecret(text)
	case name == Allow, name == Deny:
		err = netlist.CheckNew(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Describe checks the form of a document, and returns its lines. Only a node can tell whether the document is usable.
func Describe(name string, content []byte) ([]Line, error) {
	item, err := Find(name)
	if err != nil {
		return nil, err
	}
	var lines []Line
	content, err = Decode(name, content)
	switch {
	case err != nil:
	case len(bytes.TrimSpace(content)) == 0:
		err = errors.New("the document is empty: to remove the item, use pushctl config unset")
	case item.describe == nil:
		lines, err = item.describeTOML(content)
	default:
		lines, err = item.describe(content)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return lines, nil
}

// Texts returns the texts of lines.
func Texts(lines []Line) (texts []string) {
	for _, l := range lines {
		texts = append(texts, l.Text)
	}
	return texts
}

// Diff returns the texts of the lines that only one side has. A line whose secret differs is in both results.
func Diff(before, after []Line) (removed, added []string) {
	return Texts(without(before, after)), Texts(without(after, before))
}

func without(lines, others []Line) []Line {
	drop := make(map[Line]bool, len(others))
	for _, l := range others {
		drop[l] = true
	}
	return slices.DeleteFunc(slices.Clone(lines), func(l Line) bool { return drop[l] })
}

func describeSecret(content []byte) ([]Line, error) {
	return []Line{{"shared secret", string(content)}}, nil
}

func describeNetworks(content []byte) (lines []Line, err error) {
	list, err := netlist.Parse(content)
	if err == nil && len(list) == 0 {
		err = errors.New("the list is empty: to remove it, use pushctl config unset")
	}
	for _, p := range list {
		lines = append(lines, Line{Text: p.String()})
	}
	return lines, err
}

func describeGroups(content []byte) ([]Line, error) {
	if _, err := grouppolicy.Parse(content); err != nil {
		return nil, err
	}
	return Item{Named: true, Public: grouppolicy.Fields()}.describeTOML(content)
}

// Dialects lists the client protocols of other products. Each has the name of the item that configures it.
func Dialects() []string { return []string{Pusher} }
