// Package redact removes the secrets from URLs before they are shown or logged.
package redact

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

// Mask stands in the place of a secret.
const Mask = "xxxxx"

var (
	scheme = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9+.-]*://`)
	// nextURL finds where another URL of a list begins, with or without NAME= before it.
	nextURL = regexp.MustCompile(`[,\s]+([\w.-]+=)?[a-zA-Z][a-zA-Z0-9+.-]*://`)
	inText  = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9+.-]*://[^\s"]+`)
)

// URL masks the password, a user name without password (a token) and the values of the query in
// a URL or a comma-separated list of URLs. It also handles URLs that do not parse, such as those
// without a scheme or with an unescaped character in the password, and then prefers to mask too much.
func URL(s string) string {
	var out strings.Builder
	for s != "" {
		end := len(s)
		if next := nextURL.FindStringIndex(s[1:]); next != nil && strings.Contains(s[:next[0]+1], "://") {
			end = next[0] + 1
		}
		out.WriteString(one(s[:end]))
		s = s[end:]
	}
	return out.String()
}

func one(s string) string {
	prefix := ""
	if at := scheme.FindStringIndex(s); at != nil && !strings.ContainsAny(s[:at[0]], ":@") {
		prefix, s = s[:at[1]], s[at[1]:]
	}
	if at := strings.LastIndexByte(s, '@'); at >= 0 {
		if strings.Contains(s[:at], "?") { // the @ is in the query, or the ? in the password
			return prefix + Mask
		}
		if user, _, ok := strings.Cut(s[:at], ":"); ok {
			prefix += user + ":"
		}
		prefix, s = prefix+Mask, s[at:]
	}
	s, query, ok := strings.Cut(s, "?")
	if !ok {
		return prefix + s
	}
	pairs := strings.Split(query, "&")
	for i, pair := range pairs {
		if name, value, _ := strings.Cut(pair, "="); strings.Trim(value, "=") != "" {
			pairs[i] = name + "=" + Mask
		} else {
			pairs[i] = Mask
		}
	}
	return prefix + s + "?" + strings.Join(pairs, "&")
}

// Text applies URL to every URL with a scheme in a sentence.
func Text(s string) string {
	if !strings.Contains(s, "://") {
		return s
	}
	return inText.ReplaceAllStringFunc(s, URL)
}

// webPath finds the path of each web address in a list that URL has masked.
var webPath = regexp.MustCompile(`(?i)(https?://[^/?\s]*/)([^?\s]+?)([?\s]|,[\w.-]*=?\w+://|$)`)

var maskedPath = regexp.MustCompile(`^` + Mask + `-[0-9a-f]{4}$`)

// Webhook is like URL, and also masks the path, where many services put a webhook's secret. Four digits of the path's
// hash tell two webhooks apart. A path that is masked already stays.
func Webhook(s string) string {
	var out strings.Builder
	for s = URL(s); ; {
		at := webPath.FindStringSubmatchIndex(s)
		if at == nil {
			return out.String() + s
		}
		path := s[at[4]:at[5]]
		if sum := sha256.Sum256([]byte(path)); !maskedPath.MatchString(path) {
			path = fmt.Sprintf("%s-%x", Mask, sum[:2])
		}
		out.WriteString(s[:at[4]] + path)
		s = s[at[5]:]
	}
}
