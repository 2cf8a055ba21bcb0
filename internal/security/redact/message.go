package redact

import (
	"fmt"
	"regexp"
)

var quoted = regexp.MustCompile(`((?:user|group|channel|member) )?"((?:[^"\\]|\\.)*)"?`)

// Message prepares an error message that may quote a request for operators. It masks the quoted names of users and
// groups, and quotations that are long enough to be a secret. The result has at most 200 characters.
func Message(text string) string {
	const quotedMax = 20
	return fmt.Sprintf("%.200s", quoted.ReplaceAllStringFunc(Text(text), func(match string) string {
		if parts := quoted.FindStringSubmatch(match); parts[1] != "" || len(parts[2]) > quotedMax {
			return parts[1] + Mask
		}
		return match
	}))
}
