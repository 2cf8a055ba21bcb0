package events

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

const secretPrefix = "whsec_"

// SecretAdvice says how to get one.
const SecretAdvice = `create one with: (printf whsec_; openssl rand -base64 32) > FILE`

// Bounds of a secret, in bytes.
const (
	secretMin = 24
	secretMax = 64
)

// ReadSecrets reads a file with a secret a line, of which each signs: so a back end can
// change to another one. A secret is whsec_ and the base64 of 24 to 64 bytes.
func ReadSecrets(path string) ([][]byte, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, SecretAdvice)
	}
	return ParseSecrets(data)
}

// ParseSecrets is ReadSecrets of what the file holds.
func ParseSecrets(data []byte) (all [][]byte, err error) {
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		text, ok := strings.CutPrefix(line, secretPrefix)
		secret, err := base64.StdEncoding.DecodeString(text)
		if !ok || err != nil || len(secret) < secretMin || len(secret) > secretMax {
			return nil, errors.New("a secret must be " + secretPrefix + " followed by 24 to 64 random bytes in base64; " + SecretAdvice)
		}
		all = append(all, secret)
	}
	if len(all) == 0 {
		return nil, errors.New("no secret found; " + SecretAdvice)
	}
	return all, nil
}

// sign is the value of webhook-signature: one signature for each secret.
func sign(secrets [][]byte, id, at string, body []byte) string {
	var all []string
	for _, s := range secrets {
		h := hmac.New(sha256.New, s)
		_, _ = io.WriteString(h, id+"."+at+".")
		_, _ = h.Write(body)
		all = append(all, "v1,"+base64.StdEncoding.EncodeToString(h.Sum(nil)))
	}
	return strings.Join(all, " ")
}
