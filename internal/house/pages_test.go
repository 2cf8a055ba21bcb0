package house

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// In bash and zsh, "pushd check-config" runs the shell's builtin.
func TestProseRunsPushdAsPushfleetd(t *testing.T) {
	root, command := findRoot(t), regexp.MustCompile("`pushd [-a-z][^`]*`")
	forEachPage(t, root, func(path, page string) {
		for _, found := range command.FindAllString(page, -1) {
			t.Errorf("%s: write pushfleetd in %s", strings.TrimPrefix(path, root+"/"), found)
		}
	})
}

// forEachPage calls f with the path and the text of each Markdown file.
func forEachPage(t *testing.T, root string, f func(path, page string)) {
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") && path != root || d.Name() == "node_modules") {
			return filepath.SkipDir
		}
		if filepath.Ext(path) != ".md" {
			return nil
		}
		page, err := os.ReadFile(path)
		f(path, string(page))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
