package conn

import (
	"go/ast"
	"go/parser"
	"go/token"
	"testing"
)

func TestEachFlagIsCarriedOverOrRebuilt(t *testing.T) {
	const (
		converted = FlagGuest | FlagDeflate | FlagBackEnd // by Records.HandOver
		rebuilt   = FlagPinged | FlagTraced | FlagReadMore | FlagDead | FlagHeld | FlagSampled | FlagTorn | FlagFresh | FlagRelayed |
			FlagListenerCheck | FlagNoTries | FlagMissed | flagDirty | flagPeer6 | flagUnserved | flagPaced | flagCounted | flagSilent
	)
	covered := converted | rebuilt
	for _, f := range handedFlags {
		covered |= f.here
	}
	file, err := parser.ParseFile(token.NewFileSet(), "conn.go", nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var flags []ast.Spec
	for _, decl := range file.Decls {
		if d, ok := decl.(*ast.GenDecl); ok && d.Tok == token.CONST && d.Specs[0].(*ast.ValueSpec).Names[0].Name == "FlagBlocked" {
			flags = d.Specs
		}
	}
	if len(flags) == 0 {
		t.Fatal("the flags were not found")
	}
	for i, flag := range flags {
		if covered&(1<<i) == 0 {
			t.Errorf("an upgrade would lose %s: add it to handedFlags, or list it here as rebuilt", flag.(*ast.ValueSpec).Names[0])
		}
	}
}
