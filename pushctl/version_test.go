package main

import (
	"strings"
	"testing"
)

func TestVersionFlag(t *testing.T) {
	if out := says(t, "--version"); !strings.HasPrefix(out, "pushctl ") {
		t.Error(out)
	}
}
