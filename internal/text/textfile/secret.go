package textfile

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ReadToken reads a file with one API token. It returns "" for an empty file.
func ReadToken(readFile func(string) ([]byte, error), path string) (string, error) {
	text, err := ReadWith(readFile, path)
	token := strings.TrimSpace(string(text))
	if strings.Contains(token, "\n") {
		return "", fmt.Errorf("%s must contain exactly one token: remove the other lines", path)
	}
	return token, err
}

// DecodeSecret is ToUTF8 for a secret that is text. A binary secret is returned unchanged, even if it
// happens to begin like a byte order mark. Line ends stay, because some programs sign with the whole file.
func DecodeSecret(data []byte) []byte {
	text, err := ToUTF8(data)
	if err != nil || len(text) > len(data) || !isText(text) { // random bytes grow if they are read as UTF-16
		return data
	}
	return text
}

func isText(data []byte) bool {
	return utf8.Valid(data) && !bytes.ContainsFunc(data, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) && r != '\x1a' })
}

// isWideText reports whether data has far more zero bytes than a random secret.
func isWideText(data []byte) bool { return bytes.Count(data, []byte{0}) >= max(1, len(data)/4) }

// Passphrase returns the content of a passphrase file without the white space around it.
func Passphrase(data []byte) (string, error) {
	data = DecodeSecret(data)
	if isWideText(data) {
		return "", errors.New("the passphrase is UTF-32, or UTF-16 that is damaged or lacks a byte order mark: save its text as UTF-8")
	}
	return string(bytes.TrimSpace(data)), nil
}

// ErrAmbiguous is wrapped if a file is usable as a secret, but probably not as its author meant it.
var ErrAmbiguous = errors.New("save one secret on one line as UTF-8; to use two secrets or these exact bytes, use a JSON Web Key Set with keys of type oct")

var (
	// wrappedBase64 matches the output of "openssl rand -base64 64" and of base64.
	wrappedBase64 = regexp.MustCompile(`^(([A-Za-z0-9+/]{64}\r?\n)+[A-Za-z0-9+/=]{4,64}|([A-Za-z0-9+/]{76}\r?\n)+[A-Za-z0-9+/=]{4,76})$`)
	hexLine       = regexp.MustCompile(`(?m)^[0-9a-fA-F]{32,}\r?$`)
	publicKey     = regexp.MustCompile(`"kty"\s*:|"keys"\s*:\s*\[|^(ssh-|ecdsa-sha2-)\S+ AAAA`)
)

// SharedSecret returns the signing key in the file of an HS256 secret: the content without the final line end, and a text
// also without the blanks around it. A node accepts that key whether or not its own copy has the blanks.
// It refuses public keys, with which anybody could sign.
func SharedSecret(data []byte) ([]byte, error) {
	data = DecodeSecret(data)
	line := bytes.TrimSpace(data)
	_, notDER := x509.ParsePKIXPublicKey(data)
	switch {
	case bytes.Contains(data, []byte("-----BEGIN")):
		return nil, errors.New("the file contains PEM data, not a shared secret: use the setting for public keys")
	case publicKey.Match(line) || notDER == nil:
		return nil, errors.New("the file contains a key set or a public key, not a shared secret: use token_keys or --auth-jwt-keys")
	case isWideText(data):
		return nil, fmt.Errorf("the secret is UTF-32, or UTF-16 that is damaged or lacks a byte order mark: %w", ErrAmbiguous)
	case !isText(data):
	case bytes.ContainsAny(line, "\r\n") && (!wrappedBase64.Match(line) || hexLine.Match(line)):
		return nil, fmt.Errorf("the secret has more than one line: %w", ErrAmbiguous)
	case len(line) >= secretBytesMin:
		return line, nil
	}
	return bytes.TrimRight(data, "\r\n"), nil
}

// secretBytesMin is the length of the shortest HS256 secret.
const secretBytesMin = 32

// CheckNewSecret is SharedSecret for a secret that is not in use yet. It also refuses wrapped base64 that could as
// well be several secrets.
func CheckNewSecret(data []byte) error {
	secret, err := SharedSecret(data)
	if wrappedBase64.Match(bytes.TrimSpace(secret)) && len(bytes.Fields(secret)[1]) >= secretBytesMin {
		return fmt.Errorf("the secret has more than one line, and could be one wrapped secret or several secrets: %w", ErrAmbiguous)
	}
	return err
}
