package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The APIs that have their own error codes.
const (
	clientErrors = "client"
	nodeErrors   = "node"
	keeperErrors = "keeper"
)

// apiOf returns the API whose errors a source file defines, or "" for none.
func apiOf(file string) string {
	under := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(file, p) })
	}
	switch {
	case !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") || under("pushd/node/problems.go", "pushd/control/membership/", "pushd/store/manager/problems.go"):
		return ""
	case under("pushd/gateway/tap/", "pushd/gateway/dispatch/", "pushd/gateway/answers/"):
		return nodeErrors
	case under("pushd/gateway/", "pushd/broker/events/feeds.go"):
		return clientErrors
	case under("pushd/", "internal/security/browser/", "internal/config/knob/"):
		return nodeErrors
	case under("keeper/", "internal/api/keeperapi/"):
		return keeperErrors
	}
	return ""
}

// scanErrorCodes returns the set of error codes in the source of each API.
func scanErrorCodes(t *testing.T, root string) map[string]map[string]bool {
	t.Helper()
	codes := map[string]map[string]bool{
		clientErrors: {"bad_user": true, "bad_group": true}, // built from the name of the query parameter
		nodeErrors:   {},
		keeperErrors: {},
	}
	type pkg struct{ api, dir string }
	files := map[pkg][]*ast.File{}
	for _, top := range []string{"pushd", "keeper", "internal"} {
		err := filepath.WalkDir(filepath.Join(root, top), func(path string, _ fs.DirEntry, err error) error {
			api := apiOf(strings.TrimPrefix(path, root+"/"))
			if err != nil || api == "" {
				return err
			}
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			p := pkg{api, filepath.Dir(path)}
			files[p] = append(files[p], f)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for p, all := range files {
		s := codeScanner{found: codes[p.api], parameter: codeParameters(all)}
		for _, f := range all {
			ast.Inspect(f, s.visit)
		}
	}
	return codes
}

// codeIndex returns the position of the parameter or result that is named code, or -1.
func codeIndex(list *ast.FieldList) int {
	if list == nil {
		return -1
	}
	var names []*ast.Ident
	for _, field := range list.List {
		names = append(names, field.Names...)
	}
	return slices.IndexFunc(names, func(n *ast.Ident) bool { return n.Name == "code" })
}

// codeParameters maps the functions that take a code to the position of that parameter.
func codeParameters(files []*ast.File) map[string]int {
	at := map[string]int{}
	for _, f := range files {
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && codeIndex(fn.Type.Params) >= 0 {
				at[fn.Name.Name] = codeIndex(fn.Type.Params)
			}
		}
	}
	return at
}

// codeScanner finds the constant values of everything in a package that is named code: fields,
// constants, variables, parameters and results.
type codeScanner struct {
	found     map[string]bool
	parameter map[string]int
}

var (
	codeInJSON = regexp.MustCompile(`"code":"(\w+)"`)
	wordStart  = regexp.MustCompile(`([a-z])([A-Z])`)
)

func (s *codeScanner) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.BasicLit:
		if m := codeInJSON.FindStringSubmatch(n.Value); m != nil {
			s.found[m[1]] = true
		}
	case *ast.KeyValueExpr:
		if lastName(n.Key) == "Code" {
			s.add(n.Value)
		}
	case *ast.CompositeLit:
		if name := lastName(n.Type); name == "CommandError" && len(n.Elts) > 0 {
			s.add(n.Elts[0])
		}
	case *ast.ValueSpec:
		if strings.HasPrefix(n.Names[0].Name, "Code") && n.Names[0].Name != "CodeHeader" && len(n.Values) > 0 {
			s.add(n.Values[0])
		}
	case *ast.AssignStmt:
		for i, left := range n.Lhs {
			if strings.EqualFold(lastName(left), "code") && len(n.Lhs) == len(n.Rhs) {
				s.add(n.Rhs[i])
			}
		}
	case *ast.CallExpr:
		if i, ok := s.parameter[lastName(n.Fun)]; ok && i < len(n.Args) {
			s.add(n.Args[i])
		}
	case *ast.FuncDecl:
		if n.Name.Name == "codeOf" {
			s.addResults(n, 0)
		} else {
			s.addResults(n, codeIndex(n.Type.Results))
		}
	case *ast.FuncLit:
		s.addResults(n, codeIndex(n.Type.Results))
	}
	return true
}

func (s *codeScanner) addResults(function ast.Node, i int) {
	for node := range ast.Preorder(function) {
		if r, ok := node.(*ast.ReturnStmt); ok && i >= 0 && i < len(r.Results) {
			s.add(r.Results[i])
		}
	}
}

// add records a string literal, or a reason that is used as a code, as in push.DropMemory.String().
func (s *codeScanner) add(value ast.Expr) {
	switch v := value.(type) {
	case *ast.BasicLit:
		if code, err := strconv.Unquote(v.Value); err == nil && code != "" {
			s.found[code] = true
		}
	case *ast.CallExpr:
		method, ok := v.Fun.(*ast.SelectorExpr)
		if !ok || method.Sel.Name != "String" {
			return
		}
		for _, prefix := range []string{"Drop", "Close"} {
			if reason, ok := strings.CutPrefix(lastName(method.X), prefix); ok {
				s.found[strings.ToLower(wordStart.ReplaceAllString(reason, "${1}_$2"))] = true
			}
		}
	}
}

// lastName returns b for the expressions b and a.b, and "" for any other.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}
