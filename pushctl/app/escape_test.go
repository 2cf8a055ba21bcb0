package app

import (
	"errors"
	"strings"
	"testing"
)

func TestUsersTextStaysText(t *testing.T) {
	f := func(format, text, want string) {
		t.Helper()
		var out strings.Builder
		o := &Options{Env: &Env{Out: &out}, Format: format}
		o.Style.Color = format == "wide"
		noError(t, o.Print(One(map[string]string{text: text}, func() []string { return []string{text} })))
		if format == "csv" { // the heading, and the row
			want += "\n" + want
		}
		if out.String() != want+"\n" {
			t.Errorf("%s of %q is %q, want %q", format, text, out.String(), want)
		}
	}
	f("csv", "=A1", "'=A1")
	f("csv", "\t@SUM(A1)", "'\t@SUM(A1)")
	f("csv", "+4930123", "'+4930123")
	f("csv", "-2+3", "'-2+3")
	f("csv", "-2.5e-07", "-2.5e-07")
	f("csv", "zoë@example.com", "zoë@example.com")
	f("csv", "\r\x1b[2J\u202e", `\u000d\u001b[2J\u202e`)
	f("ndjson", "\u009b", `{"\u009b":"\u009b"}`)
	f("table", "\x1b[31m", `\u001b[31m`)
	f("wide", "\x1b[31m\x1b[2J", "\x1b[31m"+`\u001b[2J`)
}

func TestErrorsHaveNoControlCharacters(t *testing.T) {
	var out strings.Builder
	report(&out, errors.New("no user \x1b[2J"))
	if want := `pushctl: no user \u001b[2J` + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
