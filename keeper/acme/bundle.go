package acme

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// labelPrefix begins a comment in the item "certificates". Readers of PEM skip it.
const labelPrefix = "# acme "

// label marks a certificate that the keepers have obtained. It changes together with the certificate, so a new
// leader knows as much as the old one.
type label struct {
	SHA256    string   `json:"sha256"`
	Directory string   `json:"directory"`
	Names     []string `json:"names"` // that still need the certificate
}

// comment returns the label as a line of the item.
func (l label) comment() []byte {
	text, _ := json.Marshal(l) // texts always encode
	return fmt.Appendf(nil, "%s%s\n", labelPrefix, text)
}

// certificate has an empty label if it is the operator's own.
type certificate struct {
	tls.Certificate
	label
}

func labelled(pair tls.Certificate, directory string, names ...string) certificate {
	return certificate{pair, label{fingerprint(pair.Leaf), directory, names}}
}

func fingerprint(leaf *x509.Certificate) string { return fmt.Sprintf("%x", sha256.Sum256(leaf.Raw)) }

func (c certificate) managed() bool { return c.Directory != "" }

func (c certificate) retired() bool { return c.managed() && len(c.Names) == 0 }

func (c certificate) covers(name string) bool { return c.Leaf.VerifyHostname(name) == nil }

func (c certificate) lifetime() time.Duration { return c.Leaf.NotAfter.Sub(c.Leaf.NotBefore) }

// hasOnly reports whether all names of the certificate pass a test.
func (c certificate) hasOnly(test func(name string) bool) bool {
	failed := slices.ContainsFunc(c.Leaf.DNSNames, func(name string) bool { return !test(name) })
	return len(c.Leaf.DNSNames) > 0 && len(c.Leaf.IPAddresses) == 0 && !failed
}

// bundle is the item "certificates". A node serves the first certificate that fits. Methods do not change their receiver.
type bundle []certificate

func parseBundle(text []byte) (b bundle) {
	labels := map[string]label{}
	for line := range bytes.Lines(text) {
		var l label
		rest, found := bytes.CutPrefix(line, []byte(labelPrefix))
		if found && json.Unmarshal(rest, &l) == nil {
			labels[l.SHA256] = l
		}
	}
	pairs, _ := tlsfile.ParseBundle(text) // an unset item has none
	for _, pair := range pairs {
		b = append(b, certificate{pair, labels[fingerprint(pair.Leaf)]})
	}
	return b
}

// reclaim gives each recorded name the managed certificate that still serves it, as after a removal that was undone.
func (b bundle) reclaim(record configitem.Domains) bundle {
	next := slices.Clone(b)
	for _, d := range record {
		c := next.serving(d.Name)
		if c != nil && c.managed() && !slices.Contains(c.Names, d.Name) {
			c.Names = append(slices.Clone(c.Names), d.Name)
		}
	}
	return next
}

// serving returns the certificate that the keepers have obtained for a name, or else another that covers it, or nil.
func (b bundle) serving(name string) *certificate {
	i := slices.IndexFunc(b, func(c certificate) bool { return slices.Contains(c.Names, name) })
	if i < 0 {
		i = slices.IndexFunc(b, func(c certificate) bool { return c.covers(name) })
	}
	if i < 0 {
		return nil
	}
	return &b[i]
}

// release takes a name from the managed certificates.
func (b bundle) release(name string) bundle {
	next := slices.Clone(b)
	for i, c := range next {
		if c.managed() {
			next[i].Names = slices.DeleteFunc(slices.Clone(c.Names), func(other string) bool { return other == name })
		}
	}
	return next
}

// install puts a new certificate in front of the others for its name. It drops the operator's certificates that
// have no other names than those of managed ones.
func (b bundle) install(c certificate) bundle {
	name := c.Names[0]
	at := slices.IndexFunc(b, func(old certificate) bool { return old.covers(name) })
	if at < 0 {
		at = len(b) // the first certificate stays the default, for clients that send no name
	}
	next := slices.Insert(b.release(name), at, c)
	managed := func(name string) bool {
		return slices.ContainsFunc(next, func(c certificate) bool { return slices.Contains(c.Names, name) })
	}
	return slices.DeleteFunc(slices.Clone(next), func(old certificate) bool { return !old.managed() && old.hasOnly(managed) })
}

// unexpired leaves out the certificates that nodes refuse in a new version of the item.
func (b bundle) unexpired(now time.Time) bundle {
	return slices.DeleteFunc(slices.Clone(b), func(c certificate) bool { return now.After(c.Leaf.NotAfter) })
}

// pruned leaves out the expired certificates, and the retired ones on which no recorded name depends.
func (b bundle) pruned(record configitem.Domains, now time.Time) bundle {
	return slices.DeleteFunc(b.unexpired(now).reclaim(record), certificate.retired)
}

// encode returns nil for an empty bundle.
func (b bundle) encode() (text []byte, err error) {
	add := func(kind string, der []byte) {
		block := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
		if !bytes.Contains(text, block) { // certificates can share a key or an issuer
			text = append(text, block...)
		}
	}
	for _, c := range b {
		key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
		if err != nil {
			return nil, err
		}
		if c.managed() {
			text = append(text, c.comment()...)
		}
		for _, der := range c.Certificate.Certificate {
			add("CERTIFICATE", der)
		}
		add("PRIVATE KEY", key)
	}
	return text, nil
}

// OwnCertificates returns the part of the item "certificates" that the operator has set, or nil.
func OwnCertificates(item []byte) ([]byte, error) {
	return slices.DeleteFunc(parseBundle(item), certificate.managed).encode()
}

// WithOwnCertificates replaces that part, and keeps what the keepers have obtained. As in install, a certificate
// without other names than the managed ones is left out. same reports whether the item already has that part.
func WithOwnCertificates(item, own []byte) (next []byte, same bool, err error) {
	managed := slices.DeleteFunc(parseBundle(item), func(c certificate) bool { return !c.managed() })
	renewed := func(name string) bool {
		return slices.ContainsFunc(managed, func(c certificate) bool { return slices.Contains(c.Names, name) })
	}
	wanted := slices.DeleteFunc(parseBundle(own), func(c certificate) bool { return c.hasOnly(renewed) })
	before, err1 := OwnCertificates(item)
	after, err2 := wanted.encode()
	next, err = append(wanted, managed...).encode()
	return next, bytes.Equal(before, after), errors.Join(err, err1, err2)
}
