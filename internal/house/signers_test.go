package house

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// A revocation refuses every token without iat, so each signer that users run or copy must add the claim.
func TestSignersAddIAT(t *testing.T) {
	writes := func(claim string) *regexp.Regexp {
		return regexp.MustCompile(`"` + claim + `" ?:|\b` + claim + `: |\["` + claim + `"\] = |json:"` + claim + `"`)
	}
	exp, iat := writes("exp"), writes("iat")
	shipped := regexp.MustCompile(`\.(go|py|m?js|ts|java|sh|html|md)$`)
	skipped := regexp.MustCompile(`(^|/)(\.[^/]+|node_modules|testdata|test|build|dist|bin)$|_test\.go$`)
	tree, signers := os.DirFS(findRoot(t)), 0
	err := fs.WalkDir(tree, ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && skipped.MatchString(path) {
			return fs.SkipDir
		}
		if err != nil || !shipped.MatchString(path) || skipped.MatchString(path) {
			return err
		}
		text, err := fs.ReadFile(tree, path)
		for block := range strings.SplitSeq(string(text), "```") { // each example of a page stands alone
			if !strings.Contains(block, "exp") || !exp.MatchString(block) {
				continue
			}
			signers++
			if !iat.MatchString(block) {
				t.Errorf("%s has a token with exp, but without iat", path)
			}
		}
		return err
	})
	if err != nil || signers < 8 {
		t.Errorf("found %d signers: %v", signers, err)
	}
}
