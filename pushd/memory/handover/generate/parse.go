package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	generatedFile = "handover_gen.go"
	directive     = "//handover:"
)

// The kinds of structs; see the doc comment of the package.
const (
	kindRecord  = "record"
	kindList    = "list"
	kindState   = "state"
	kindChecked = "checked"
)

// pkg is the declarations of one package.
type pkg struct {
	dir, name string
	structs   []*structType
	imports   map[string]string // paths by name, from the files that have the structs
	columns   []string          // the type arguments of conn.NewColumn
}

type structType struct {
	pkg    *pkg
	name   string
	kind   string
	order  string // of a record's fields; empty for the order of their declaration
	fields []field
}

type field struct {
	name, typ string
	numbers   []int
	mode      string // the start of the tag, if it is no number
	options   map[string]string
}

func (f field) has(option string) bool {
	_, ok := f.options[option]
	return ok
}

func (p *pkg) find(name string) *structType {
	i := slices.IndexFunc(p.structs, func(s *structType) bool { return s.name == name })
	if i < 0 {
		return nil
	}
	return p.structs[i]
}

func (s *structType) errorf(f field, format string, args ...any) error {
	return fmt.Errorf("%s: %s.%s: %s", s.pkg.dir, s.name, f.name, fmt.Sprintf(format, args...))
}

// load reads and checks the declarations of all packages in a tree.
func load(tree fs.FS) ([]*pkg, error) {
	var packages []*pkg
	err := fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path.Base(name) == "node_modules" || path.Base(name) == "testdata":
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		i := slices.IndexFunc(packages, func(p *pkg) bool { return p.dir == path.Dir(name) })
		if i < 0 {
			i = len(packages)
			packages = append(packages, &pkg{dir: path.Dir(name), imports: map[string]string{}})
		}
		return packages[i].parseFile(tree, name)
	})
	if err != nil {
		return nil, err
	}
	return packages, resolve(packages)
}

var newColumn = regexp.MustCompile(`NewColumn\[(\S+?)\]\(`)

func (p *pkg) parseFile(tree fs.FS, name string) error {
	source, err := fs.ReadFile(tree, name)
	if err != nil {
		return err
	}
	for _, match := range newColumn.FindAllSubmatch(source, -1) {
		p.columns = append(p.columns, string(match[1]))
	}
	if !bytes.Contains(source, []byte("\n"+directive)) {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	p.name = file.Name.Name
	for _, spec := range file.Imports {
		importPath := strings.Trim(spec.Path.Value, `"`)
		p.imports[path.Base(importPath)] = importPath
	}
	for _, decl := range file.Decls {
		general, ok := decl.(*ast.GenDecl)
		if !ok || general.Doc == nil {
			continue
		}
		for _, comment := range general.Doc.List {
			if text, ok := strings.CutPrefix(comment.Text, directive); ok {
				err = errors.Join(err, p.parseStruct(general, text))
			}
		}
	}
	return err
}

func (p *pkg) parseStruct(decl *ast.GenDecl, text string) (err error) {
	var body *ast.StructType
	spec, ok := decl.Specs[0].(*ast.TypeSpec)
	if ok {
		body, ok = spec.Type.(*ast.StructType)
	}
	kind, order, _ := strings.Cut(text, " ")
	if !ok || !slices.Contains([]string{kindRecord, kindList, kindState, kindChecked}, kind) {
		return fmt.Errorf("%s: %s%s must name a kind, and stand above a struct", p.dir, directive, text)
	}
	s := &structType{pkg: p, name: spec.Name.Name, kind: kind, order: order}
	p.structs = append(p.structs, s)
	for _, declared := range body.Fields.List {
		f := parseField(declared)
		names := declared.Names
		if names == nil { // embedded
			names = []*ast.Ident{{Name: f.typ[strings.LastIndex(f.typ, ".")+1:]}}
		}
		for _, name := range names {
			f.name = name.Name
			s.fields = append(s.fields, f)
			err = errors.Join(err, s.checkTag(f))
		}
	}
	return err
}

func parseField(declared *ast.Field) field {
	f := field{typ: types.ExprString(declared.Type), options: map[string]string{}}
	if declared.Tag == nil {
		return f
	}
	words := strings.Split(reflect.StructTag(strings.Trim(declared.Tag.Value, "`")).Get("handover"), ",")
	for _, option := range words[1:] {
		name, value, _ := strings.Cut(option, "=")
		f.options[name] = value
	}
	for word := range strings.SplitSeq(words[0], "+") {
		number, err := strconv.Atoi(word)
		if err != nil || number < 1 {
			f.numbers = nil
			f.mode = words[0]
			break
		}
		f.numbers = append(f.numbers, number)
	}
	return f
}

func (s *structType) checkTag(f field) error {
	for option := range f.options {
		if !slices.Contains([]string{"omitempty", "if", "ms", "ns", "repeated", "custom"}, option) {
			return s.errorf(f, "unknown option %q", option)
		}
	}
	switch {
	case s.kind == kindList:
	case s.kind == kindRecord:
		if f.numbers == nil && !slices.Contains([]string{"-", "inline", "parts"}, f.mode) {
			return s.errorf(f, `the field has no number; give it an unused one, or the tag handover:"-"`)
		}
	case f.mode == "rebuilt" || strings.HasPrefix(f.mode, "via "):
	case s.kind == kindChecked || len(f.numbers) != 1:
		return s.errorf(f, `an upgrade would lose the field; tag it with handover:"NUMBER" (only in %s%s), "via FIELD" or "rebuilt"`, directive, kindState)
	}
	return nil
}
