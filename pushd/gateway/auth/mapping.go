package auth

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// claimMapping says from which claim of a token a standard claim is read. An empty path ignores the standard claim.
type claimMapping map[string]string

// otherPathSyntax matches JSONPath, JSON Pointer, jq and escaped dots. No token has a claim with such a name, and a
// binds claim that is never found would leave every token without limits.
var otherPathSyntax = regexp.MustCompile(`^\$\.|^[/.]|\.$|\.\.|[\[\]\\"']`)

// nextMapping matches the blanks or commas before a further NAME=CLAIM. Other blanks belong to a claim's name.
var nextMapping = regexp.MustCompile(`[\s,]+(\w+\s*=)`)

// splitMappings returns each NAME=CLAIM, also where semicolons, commas or blanks join several in one entry.
func splitMappings(entries []string) []string {
	var mappings []string
	for text := range strings.SplitSeq(nextMapping.ReplaceAllString(strings.Join(entries, ";"), ";$1"), ";") {
		text = strings.Trim(text, ", \t\r\n")
		if text != "" {
			mappings = append(mappings, text)
		}
	}
	return mappings
}

// parseClaimMapping reads the entries of JWTOptions.Claims.
func parseClaimMapping(entries []string) (claimMapping, error) {
	names := []string{"sub", "groups", "binds", "logins", "sid"}
	mapping := claimMapping{}
	for _, entry := range splitMappings(entries) {
		name, path, ok := strings.Cut(entry, "=")
		path = strings.TrimSpace(path)
		joined := slices.ContainsFunc(names, func(other string) bool { return strings.Contains(path, other+"=") })
		_, twice := mapping[name]
		if !ok || twice || joined || entry == "sub=" || !slices.Contains(names, name) {
			return nil, fmt.Errorf("auth.jwt.claims: invalid entry %q: write NAME=CLAIM, where NAME is one of %s, and use each NAME only once", entry, strings.Join(names, ", "))
		}
		if otherPathSyntax.MatchString(path) {
			return nil, fmt.Errorf("auth.jwt.claims: invalid entry %q: join the names of nested claims with dots, without quotes or escapes, as in binds=app_metadata.channels", entry)
		}
		beforeHash, _, hasHash := strings.Cut(path, "#")
		if hasHash && !strings.Contains(beforeHash, "://") {
			return nil, fmt.Errorf("auth.jwt.claims: invalid entry %q: remove the comment; a claim's name may contain # only if it is a URL", entry)
		}
		mapping[name] = path
	}
	return mapping, nil
}

// apply returns the claims of a token under their standard names.
func (m claimMapping) apply(all map[string]any) claims {
	if len(m) == 0 {
		return claims{all: all}
	}
	c := claims{all: maps.Clone(all)}
	for name, path := range m {
		delete(c.all, name)
		if path == "" {
			continue
		}
		value, result := findClaim(all, path)
		switch result {
		case claimFound:
			c.all[name] = value
		case claimNotInObject:
			c.refuse(name, "cannot be read: the claim that should contain it is not a JSON object (auth.jwt.claims)")
		}
	}
	return c
}

type claimLookup uint8

const (
	claimMissing claimLookup = iota
	claimNotInObject
	claimFound
)

// findClaim follows a path of names that are joined by dots. A name may itself contain dots, so the longest name is
// tried first. A null on the way counts as a null claim.
func findClaim(object map[string]any, path string) (any, claimLookup) {
	result := claimMissing
	for end := len(path); end > 0; end = strings.LastIndexByte(path[:end], '.') {
		value, present := object[path[:end]]
		if !present {
			continue
		}
		if end == len(path) || value == nil {
			return value, claimFound
		}
		inner, isObject := value.(map[string]any)
		if !isObject {
			result = claimNotInObject
			continue
		}
		value, innerResult := findClaim(inner, path[end+1:])
		if innerResult == claimFound {
			return value, claimFound
		}
		result = max(result, innerResult)
	}
	return nil, result
}
