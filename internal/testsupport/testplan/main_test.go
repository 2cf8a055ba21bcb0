package main

import (
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEveryTestBelongsToAJob(t *testing.T) {
	if err := run(io.Discard, os.DirFS("../../.."), []string{"tests", "long"}); err != nil {
		t.Fatal(err)
	}
}

func TestListsOfCINameTests(t *testing.T) {
	root := os.DirFS("../../..")
	tests, err := findTests(root)
	if err != nil {
		t.Fatal(err)
	}
	for list, tier := range map[string]string{".ci/race": "", ".ci/deferred": "e2e "} {
		text, err := fs.ReadFile(root, list)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line[0] == '#' || line == "\n" {
				continue
			}
			words := strings.Fields(tier + line)
			if _, err := selectTests(slices.Clone(tests), words[0], words[1:]); err != nil {
				t.Errorf("%s: %v", list, err)
			}
		}
	}
}

func testFile(tags string, functions ...string) *fstest.MapFile {
	source := "package p\n"
	if tags != "" {
		source = "//go:build " + tags + "\n\n" + source
	}
	for _, name := range functions {
		source += "func " + name + "() {}\n"
	}
	return &fstest.MapFile{Data: []byte(source)}
}

func TestPlanFollowsTheTags(t *testing.T) {
	root := fstest.MapFS{
		"a/a_test.go":        testFile("", "TestMain", "TestA", "FuzzA", "BenchmarkA", "helper"),
		"a/node_test.go":     testFile("integration", "TestNode"),
		"ab/node_test.go":    testFile("integration && linux", "TestB", "TestC"),
		"a/e2e/e2e_test.go":  testFile("e2e", "TestProgram"),
		"a/e2e/long_test.go": testFile("e2e && long", "TestSoak"),
		"a/few_test.go":      testFile("long && fewpartitions", "TestSeeds"),
	}
	f := func(args, want string) {
		t.Helper()
		var out strings.Builder
		if err := run(&out, root, strings.Fields(args)); err != nil {
			out.WriteString(err.Error())
		}
		if got := strings.TrimSpace(out.String()); got != want {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
	f("tests logic", "a TestA\na FuzzA")
	f("args integration", "-race=true -tags=integration -run=^(TestNode|TestB|TestC)$ ./ab ./a")
	f("packages integration ./a/", "./a")
	f("packages integration -a", "./ab")
	f("tests e2e", "a/e2e TestProgram")
	f("tests long a/few_test.go", "a TestSeeds")
	f("args long", "-race=false -tags=integration,e2e,long -run=^(TestSoak)$ ./a/e2e\n-race=false -tags=long,fewpartitions -run=^(TestSeeds)$ ./a")
	f("args long a ab", `"ab" has no tests of the tier "long"`)
	f("args nightly", `"." has no tests of the tier "nightly"`)

	for _, tags := range []string{"integraton", "e2e && race", "ignore", "long &&"} {
		root["lost_test.go"] = testFile(tags, "TestLost")
		f("tests logic", "lost_test.go: no job runs TestLost: use the build tag integration, e2e or long, or no tag")
	}
	root["a/e2e/new_test.go"] = testFile("", "helper")
	f("tests logic", "a/e2e/new_test.go is in an e2e folder: give it the build tag e2e")
}
