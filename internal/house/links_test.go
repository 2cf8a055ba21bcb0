package house

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestLinks follows the links between pages, and to their headings. A link that
// starts with a slash is relative to the repository.
func TestLinks(t *testing.T) {
	root, link := findRoot(t), regexp.MustCompile(`\]\(([^)#\s]*)(?:#([^)\s]+))?`)
	forEachPage(t, root, func(path, page string) {
		for _, m := range link.FindAllStringSubmatch(page, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			target := filepath.Join(filepath.Dir(path), m[1])
			if m[1] == "" {
				target = path
			} else if m[1][0] == '/' {
				target = filepath.Join(root, m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: a link to %s, which is not there", strings.TrimPrefix(path, root+"/"), m[1])
			} else if m[2] != "" && !hasHeading(t, target, m[2]) {
				t.Errorf("%s: a link to %s#%s, but there is no such heading", strings.TrimPrefix(path, root+"/"), m[1], m[2])
			}
		}
	})
}

// hasHeading reports whether a page has a heading with this anchor, as GitHub derives it.
func hasHeading(t *testing.T, path, anchor string) bool {
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	punctuation := regexp.MustCompile(`[^\pL\pN _-]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(string(page), -1) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}
