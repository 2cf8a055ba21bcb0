package routing

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// partTypes returns the Node and its parts, in the order in which they may call each other.
func partTypes() []reflect.Type {
	types := []reflect.Type{reflect.TypeFor[Node]()}
	for field := range types[0].Fields() {
		if field.Type.Kind() == reflect.Pointer {
			field.Type = field.Type.Elem()
		}
		types = append(types, field.Type)
	}
	return types
}

// collectReachable adds the types that the fields of a type lead to.
func collectReachable(from reflect.Type, reached map[reflect.Type]bool) {
	var next []reflect.Type
	switch from.Kind() {
	case reflect.Struct:
		for field := range from.Fields() {
			next = append(next, field.Type)
		}
	case reflect.Map:
		next = append(next, from.Key(), from.Elem())
	case reflect.Pointer, reflect.Slice, reflect.Array:
		next = append(next, from.Elem())
	}
	for _, to := range next {
		if !reached[to] {
			reached[to] = true
			collectReachable(to, reached)
		}
	}
}

func TestPartsReachOnlyLaterParts(t *testing.T) {
	parts := partTypes()
	for i, part := range parts {
		reached := map[reflect.Type]bool{}
		collectReachable(part, reached)
		for _, earlier := range parts[:i] {
			if reached[earlier] {
				t.Errorf("%s has a way to %s; return a result instead, and let the Node act on it", part.Name(), earlier.Name())
			}
		}
	}
}

// A parameter would be a way around the previous test.
func TestMethodsOfPartsTakeNoEarlierPart(t *testing.T) {
	rank := func(typ ast.Expr) int {
		star, ok := typ.(*ast.StarExpr)
		if !ok {
			return -1
		}
		name, _ := star.X.(*ast.Ident)
		return slices.IndexFunc(partTypes(), func(part reflect.Type) bool { return part.Name() == name.String() })
	}
	names, _ := filepath.Glob("*.go")
	methods := 0
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			method, ok := decl.(*ast.FuncDecl)
			if !ok || method.Recv == nil {
				continue
			}
			methods++
			for _, param := range method.Type.Params.List {
				if r := rank(param.Type); r >= 0 && r < rank(method.Recv.List[0].Type) {
					t.Errorf("%s: %s takes an earlier part", name, method.Name)
				}
			}
		}
	}
	if methods == 0 {
		t.Fatal("no methods found")
	}
}

func TestArchitectureShowsThePartsInTheirOrder(t *testing.T) {
	page, err := os.ReadFile("../../../docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Routing\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var shown []string
	for _, row := range regexp.MustCompile(`(?m)^[│▼]  (\w+)`).FindAllStringSubmatch(section, -1) {
		shown = append(shown, row[1])
	}
	want := []string{"Node"}
	for field := range reflect.TypeFor[Node]().Fields() {
		want = append(want, field.Name)
	}
	if !slices.Equal(shown, want) {
		t.Errorf("the picture shows %v, want %v", shown, want)
	}
}
