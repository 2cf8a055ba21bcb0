package app

import (
	"encoding/csv"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"
)

// escapeControls writes the characters that a terminal would act on as \uXXXX, which keeps the meaning of JSON.
// Line feeds and tabs stay.
func escapeControls(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for _, r := range text {
		if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// escapingWriter applies escapeControls. Each write must consist of whole characters.
type escapingWriter struct{ to io.Writer }

func (w escapingWriter) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.to, escapeControls(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// styleCode matches the codes of table.Style.
var styleCode = regexp.MustCompile(`\x1b\[([0127]|3[123])m`)

// escapeScreen is escapeControls for text with colors. It covers the fields that a screen does not pass through table.Safe.
func escapeScreen(text string) string {
	var b strings.Builder
	done := 0
	for _, code := range styleCode.FindAllStringIndex(text, -1) {
		b.WriteString(escapeControls(text[done:code[0]]))
		b.WriteString(text[code[0]:code[1]])
		done = code[1]
	}
	return b.String() + escapeControls(text[done:])
}

var signedNumber = regexp.MustCompile(`^(-\d+(\.\d+)?([eE][-+]?\d+)?|[-+]Inf)$`)

// WriteCSVRow writes cells so that neither a spreadsheet nor a terminal executes them: it escapes control
// characters, and puts an apostrophe before a cell that would be a formula.
func WriteCSVRow(w *csv.Writer, cells []string) error {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = escapeControls(cell)
		if strings.IndexAny(strings.TrimSpace(row[i]), "=+-@＝＋－＠") == 0 && !signedNumber.MatchString(cell) {
			row[i] = "'" + row[i]
		}
	}
	return w.Write(row)
}
