package wire

import (
	"net/url"
	"strings"
)

// clientMax limits Request.Client, in bytes.
const clientMax = 40

// clientOfQuery reads ?client= and ?version=.
func clientOfQuery(q url.Values) string {
	name, version := q.Get("client"), q.Get("version")
	if name != "" && version != "" {
		name += "/" + version
	}
	return firstWord(name)
}

// clientOfAgent returns the first product of a User-Agent header, or the name and major version of a browser.
func clientOfAgent(agent string) string {
	if !strings.HasPrefix(agent, "Mozilla/") {
		return firstWord(agent)
	}
	for _, product := range []string{"Edg/", "Firefox/", "Chrome/", "CriOS/", "Version/"} {
		if i := strings.Index(agent, product); i >= 0 {
			name, _, _ := strings.Cut(firstWord(agent[i:]), ".")
			return strings.Replace(name, "Version/", "Safari/", 1)
		}
	}
	return firstWord(agent)
}

// firstWord returns up to clientMax leading characters that are visible ASCII.
func firstWord(s string) string {
	n := 0
	for n < min(len(s), clientMax) && s[n] > ' ' && s[n] <= '~' {
		n++
	}
	return s[:n]
}
