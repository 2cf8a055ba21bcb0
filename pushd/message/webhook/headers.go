package webhook

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Headers are an operator's additions to each request, by name. They cannot replace the signature.
type Headers map[string]string

var headerName = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

// Check refuses headers that cannot be sent. No error quotes a value, which is often a secret.
func (h Headers) Check() error {
	reserved := []string{"connection", "content-length", "content-type", "host", "trailer", "transfer-encoding", "upgrade"}
	for name, value := range h {
		switch {
		case !headerName.MatchString(name):
			return errors.New("a header name is not valid: use letters, digits and hyphens")
		case slices.Contains(reserved, strings.ToLower(name)):
			return fmt.Errorf("the node sets the header %s itself: remove it", name)
		case strings.ContainsFunc(value, unicode.IsControl):
			return fmt.Errorf("the value of the header %s has a control character: remove it", name)
		}
	}
	return nil
}

// ParseHeaders reads lines of the form "Name: value".
func ParseHeaders(text []byte) (Headers, error) {
	h := Headers{}
	for line := range strings.Lines(string(text)) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if ok {
			h[name] = strings.TrimSpace(value)
		} else if name != "" {
			return nil, errors.New(`a line is not a header: write "Name: value"`)
		}
	}
	return h, h.Check()
}
