package tlsfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// Tidy repairs what editors and cat do to PEM files, and what encoding/pem would skip
// without an error: a byte order mark or the end of another block in front of a block.
// It also applies textfile.Decode, if that succeeds.
func Tidy(text []byte) []byte {
	if decoded, err := textfile.Decode(text); err == nil {
		text = decoded
	}
	text = bytes.ReplaceAll(text, []byte("\ufeff"), nil)
	return bytes.ReplaceAll(text, []byte(blockStart), []byte("\n"+blockStart))
}

const blockStart = "-----BEGIN "

// Damage returns why a file with PEM data cannot be read whole, such as a wrong encoding. It returns nil for a sound
// file, and for one without PEM data. Its error follows the name of the file in a sentence.
func Damage(text []byte) error {
	narrow := bytes.ReplaceAll(text, []byte{0}, nil) // ASCII in UTF-16 or UTF-32
	if !bytes.Contains(narrow, []byte(blockStart)) {
		return nil
	}
	_, err := blocks(text)
	return err
}

// ErrKeyFile is wrapped by the errors of ParsePair that concern only the file of the key.
var ErrKeyFile = errors.New("key file")

// blocks decodes all PEM blocks of a file, and fails if one is damaged.
func blocks(text []byte) (all []*pem.Block, err error) {
	text, err = textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	for b, rest := pem.Decode(Tidy(text)); b != nil; b, rest = pem.Decode(rest) {
		all = append(all, b)
	}
	if begun := bytes.Count(text, []byte(blockStart)); begun > len(all) {
		return nil, fmt.Errorf("has %d PEM blocks, of which %d are corrupt or truncated: copy the file again", begun, begun-len(all))
	}
	return all, nil
}

// ParsePair reads a certificate chain, in any order, and its key. The result has the
// certificate of the key first, and each issuer after the certificate that it signed.
func ParsePair(p Pair, certText, keyText []byte) (tls.Certificate, error) {
	chain, err := ParseCertificates(certText)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certificate file %s %w", p.Cert, err)
	}
	if err := checkKey(keyText); err != nil {
		return tls.Certificate{}, fmt.Errorf("%w %s %w", ErrKeyFile, p.Key, err)
	}
	var first error
	for i, leaf := range chain {
		pair, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}), Tidy(keyText))
		if err == nil {
			pair.Leaf, pair.Certificate = leaf, order(leaf, slices.Delete(chain, i, i+1))
			return pair, nil
		}
		if first == nil {
			first = err
		}
	}
	return tls.Certificate{}, fmt.Errorf("%s and %s: %w; provide a PEM certificate and its own key", p.Cert, p.Key, first)
}

// ParseCertificates reads all certificates of a PEM text. Its error follows the name of the text in a sentence.
func ParseCertificates(text []byte) (chain []*x509.Certificate, err error) {
	all, err := blocks(text)
	if err != nil {
		return nil, err
	}
	for _, b := range all {
		if b.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("has an unreadable certificate at position %d: %w; replace or remove it", len(chain)+1, err)
		}
		chain = append(chain, c)
	}
	if len(chain) == 0 {
		return nil, errors.New("contains no certificate: provide a PEM certificate and its own key")
	}
	return chain, nil
}

func checkKey(text []byte) error {
	all, err := blocks(text)
	for _, b := range all {
		if b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED") {
			return errors.New("is protected by a passphrase: create an unencrypted copy with openssl pkey -in KEY -out PLAIN")
		}
	}
	return err
}

// order puts each issuer after the certificate that it signed. Certificates outside that
// path follow in their order: a client may need them for another path.
func order(leaf *x509.Certificate, rest []*x509.Certificate) [][]byte {
	chain := [][]byte{leaf.Raw}
	for last := leaf; len(rest) > 0; {
		i := max(0, slices.IndexFunc(rest, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) }))
		last = rest[i]
		chain, rest = append(chain, last.Raw), slices.Delete(rest, i, i+1)
	}
	return chain
}

// lastExpiry returns when the last certificate of a PEM text expires. Like Roots, it skips damaged blocks.
func lastExpiry(text []byte) (last time.Time) {
	for b, rest := pem.Decode(Tidy(text)); b != nil; b, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(b.Bytes)
		if err == nil && c.NotAfter.After(last) {
			last = c.NotAfter
		}
	}
	return last
}
