package house

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// TestPublicNames holds the packages that other programs import to what they promise.
func TestPublicNames(t *testing.T) {
	const list = "internal/compat/testdata/go.txt"
	data, err := os.ReadFile(filepath.Join(findRoot(t), list))
	if err != nil {
		t.Fatal(err)
	}
	promised := strings.Split(strings.TrimSpace(string(data)), "\n")
	var names []string
	for _, pkg := range []string{"client", "client/publish", "client/knobs", "client/backend"} {
		names = append(names, publicNames(t, pkg)...)
	}
	promised = append(promised, testrelease.Promises(t, filepath.Join(findRoot(t), filepath.Dir(list)), "go.txt")...)
	for _, name := range promised {
		if !slices.Contains(names, name) {
			t.Errorf("programs may use what is not there any more: %s", name)
		}
	}
	for _, name := range names {
		if !slices.Contains(promised, name) {
			t.Errorf("a new promise: unexport it, or add to %s: %s", list, name)
		}
	}
}

// publicNames returns a line for each exported declaration and field.
func publicNames(t *testing.T, pkg string) (names []string) {
	files, err := filepath.Glob(filepath.Join(findRoot(t), pkg, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no files: %v", pkg, err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.FileExports(file)
		for _, d := range file.Decls {
			for _, line := range declared(d) {
				names = append(names, pkg+": "+line)
			}
		}
	}
	return names
}

func declared(d ast.Decl) (lines []string) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Recv != nil && !ast.IsExported(strings.TrimPrefix(text(d.Recv.List[0].Type), "*")) {
			return nil
		}
		d.Body = nil
		return []string{text(d)}
	case *ast.GenDecl:
		for _, s := range d.Specs {
			s, ok := s.(*ast.TypeSpec)
			if !ok {
				if d.Tok != token.IMPORT {
					lines = append(lines, text(d))
				}
				continue
			}
			fields, ok := s.Type.(*ast.StructType)
			if !ok {
				lines = append(lines, "type "+text(s))
				continue
			}
			lines = append(lines, "type "+s.Name.Name+" struct")
			for _, f := range fields.Fields.List {
				for _, n := range f.Names {
					lines = append(lines, s.Name.Name+"."+n.Name+" "+text(f.Type))
				}
			}
		}
	}
	return lines
}

// text is a piece of source on one line.
func text(node any) string {
	var b bytes.Buffer
	printer.Fprint(&b, token.NewFileSet(), node)
	return strings.Join(strings.Fields(b.String()), " ")
}
