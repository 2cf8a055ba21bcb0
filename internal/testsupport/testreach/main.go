// Command testreach prints the packages whose unit tests a change can affect, for "make quick".
// It runs in the root of the checkout, and reads the changed files from standard input.
package main

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
)

const modulePrefix = "github.com/pushfleet/pushfleet/"

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "testreach:", err)
		os.Exit(1)
	}
}

func run() error {
	changed, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	list := exec.Command("go", "list", "-e", "-test", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...")
	list.Stderr = os.Stderr
	packages, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	g := parseGraph(string(packages))
	err = g.findReads(os.DirFS("."))
	if err != nil {
		return err
	}
	for _, dir := range g.reached(strings.Split(strings.TrimSpace(string(changed)), "\n")) {
		fmt.Println("./" + dir)
	}
	return nil
}

// graph has the direct and indirect dependencies of each folder's package, and of its tests.
// reads has the paths outside that folder which its tests name.
type graph struct{ code, tests, reads map[string][]string }

func parseGraph(list string) graph {
	g := graph{code: map[string][]string{}, tests: map[string][]string{}, reads: map[string][]string{}}
	for line := range strings.Lines(strings.ReplaceAll(list, modulePrefix, "")) {
		words := strings.Fields(line)
		if dir, ok := strings.CutSuffix(words[0], ".test"); ok {
			g.tests[dir] = words[1:]
		} else if len(words) == 1 || !strings.HasPrefix(words[1], "[") { // not a variant that is built for a test
			g.code[words[0]] = words[1:]
		}
	}
	// The smoke test runs two programs, and imports neither.
	g.tests["pushd/smoke"] = slices.Concat(g.tests["pushd/smoke"], g.code["pushd"], g.code["pushctl"], []string{"pushd", "pushctl"})
	g.code["pushd/smoke"] = nil // its build tag hides it from the list
	return g
}

// relativePath matches a string literal that leaves its folder, up to the first wildcard or formatting verb.
var relativePath = regexp.MustCompile(`"(\.\.(?:/[^"*%]*)?)["*%]`)

func (g graph) findReads(root fs.FS) error {
	for dir := range g.tests {
		files, _ := fs.Glob(root, dir+"/*_test.go") // the pattern is valid
		for _, file := range files {
			text, err := fs.ReadFile(root, file)
			if err != nil {
				return err
			}
			for _, match := range relativePath.FindAllStringSubmatch(string(text), -1) {
				g.reads[dir] = append(g.reads[dir], path.Join(dir, match[1]))
			}
		}
	}
	return nil
}

// isRead reports whether the tests of a folder name a file that is not Go source, or a folder above that file.
func (g graph) isRead(dir, file string) bool {
	return path.Ext(file) != ".go" && slices.ContainsFunc(g.reads[dir], func(read string) bool {
		return read == file || strings.HasPrefix(file, read+"/")
	})
}

// reached returns the folders to test, in order.
func (g graph) reached(files []string) []string {
	dirs := map[string]bool{"internal/house": true} // its tests read every source file and page
	for _, file := range files {
		owner := g.owner(file)
		forTests := strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/")
		for dir, imports := range g.tests {
			if file == "go.mod" || file == "go.sum" || dir == owner || g.isRead(dir, file) || !forTests && slices.Contains(imports, owner) {
				dirs[dir] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(dirs))
}

// owner returns the folder of the nearest package above a file, which may embed or read that file.
func (g graph) owner(file string) string {
	dir := path.Dir(file)
	for dir != "." {
		if _, ok := g.code[dir]; ok {
			break
		}
		dir = path.Dir(dir)
	}
	return dir
}
