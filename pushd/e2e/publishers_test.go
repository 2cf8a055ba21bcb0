//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// publishToken may publish to a node that has the flags of publishTokenFlags.
const publishToken = "shop"

func publishTokenFlags(t testing.TB) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tokens")
	tokens := []keeperapi.Token{{Name: "shop", Hash: keeperapi.HashToken(publishToken), Role: keeperapi.RolePublish}}
	if err := os.WriteFile(file, keeperapi.FormatTokens(tokens), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--api-tokens-file", file}
}

// apiAddress returns the address of --api.
func (p *process) apiAddress() string {
	var at struct{ API string }
	if err := json.Unmarshal(p.logged("serving"), &at); err != nil || at.API == "" {
		p.t.Fatalf("no address of --api: %v\n%s", err, p.text())
	}
	return at.API
}

// output runs a command with an input, and fails the test if the command fails.
func output(t testing.TB, input []byte, args ...string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var errs strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%.2000s", args, err, errs.String())
	}
	return out
}

// buildPublishers returns the commands of testdata/publisher, with the libraries of a commit, or of the checkout for "".
func buildPublishers(t testing.TB, commit string) (goCommand, jsCommand []string) {
	t.Helper()
	const program = "pushd/e2e/testdata/publisher"
	checkout, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	esbuild := filepath.Join(checkout, "clients/js/node_modules/.bin/esbuild")
	if _, err := os.Stat(esbuild); err != nil {
		t.Skip("no npm modules in clients/js; make modules installs them")
	}
	source, dir := checkout, t.TempDir()
	if commit != "" {
		archive := output(t, nil, "git", "-C", checkout, "archive", commit, "go.mod", "go.sum", "client", "internal", "clients/js/src")
		source = t.TempDir()
		output(t, archive, "tar", "-x", "-C", source)
		if err := os.CopyFS(filepath.Join(source, program), os.DirFS(filepath.Join(checkout, program))); err != nil {
			t.Fatal(err)
		}
	}
	goProgram, jsProgram := filepath.Join(dir, "publisher"), filepath.Join(dir, "publisher.mjs")
	output(t, nil, "env", "CGO_ENABLED=0", "go", "build", "-C", source, "-trimpath", "-buildvcs=false", "-o", goProgram, "./"+program)
	output(t, nil, esbuild, filepath.Join(source, program, "main.mjs"), "--bundle", "--platform=node", "--format=esm", "--outfile="+jsProgram,
		"--alias:pushfleet/publish="+filepath.Join(source, "clients/js/src/publish.ts"))
	return []string{goProgram}, []string{tool(t, "node"), jsProgram}
}
