package diagnose

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"
	"time"
)

func TestArchiveMasksURLsAndListsMissingParts(t *testing.T) {
	var file bytes.Buffer
	a := newArchive(&file, time.Now())
	a.json("stats")([]string{`Post "https://ann:hunter2@example.com/hook?a=hunter2&b=hunter2": refused`}, nil)
	a.json("knobs")(nil, io.EOF)
	err := a.close()
	if err != nil {
		t.Fatal(err)
	}
	plain, _ := gzip.NewReader(&file)
	all, _ := io.ReadAll(plain)
	if text := string(all); strings.Contains(text, "hunter2") || !strings.Contains(text, "example.com/hook") || strings.Contains(text, "knobs") || len(a.missing) != 1 {
		t.Errorf("missing %v in %q", a.missing, text)
	}
}
