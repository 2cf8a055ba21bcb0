//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

type importerFunc func(string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// TestProgramsTypeCheckForArm64 finds what would break ARCH=arm64, such as a system call that only
// amd64 has. It skips the function bodies of libraries, and takes seconds where a cross build takes minutes.
func TestProgramsTypeCheckForArm64(t *testing.T) {
	t.Parallel()
	typeCheck(t, "linux", "internal/system/rawsys", "./pushd", "./keeper", "./pushctl")
}

func TestPushctlTypeChecksForLaptops(t *testing.T) {
	t.Parallel()
	typeCheck(t, "darwin", "internal/system/osfile", "./pushctl")
	typeCheck(t, "windows", "internal/system/osfile", "./pushctl")
}

// typeCheck checks programs for arm64. They must import the package systemCalls.
func typeCheck(t *testing.T, system, systemCalls string, programs ...string) {
	list := exec.Command("go", append([]string{"list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module"}, programs...)...)
	list.Dir, list.Env, list.Stderr = "../..", append(os.Environ(), "GOOS="+system, "GOARCH=arm64", "CGO_ENABLED=0"), os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	positions, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); { // dependencies come first
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			ImportMap       map[string]string
			Module          struct{ Main bool }
		}
		if err := packages.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if p.ImportPath == "unsafe" {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		config := types.Config{IgnoreFuncBodies: !p.Module.Main, Sizes: types.SizesFor("gc", "arm64"),
			Importer: importerFunc(func(path string) (*types.Package, error) {
				if vendored, ok := p.ImportMap[path]; ok {
					path = vendored
				}
				return checked[path], nil
			})}
		if checked[p.ImportPath], err = config.Check(p.ImportPath, positions, files, nil); err != nil {
			t.Fatal(err)
		}
	}
	if checked["github.com/pushfleet/pushfleet/"+systemCalls] == nil {
		t.Error("the system calls were not checked")
	}
}
