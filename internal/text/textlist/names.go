package textlist

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	// roundedNumber matches a long number as a spreadsheet displays and saves it.
	roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?E\+\d+$`)
	// separateAccent matches the combining diacritical marks.
	separateAccent = regexp.MustCompile(`[\x{300}-\x{36f}]`)
	// usualHeading matches the headings that a column of names usually has.
	usualHeading = regexp.MustCompile(`(?i)^((user|group|message)s?[ _-]?(ids?|names?)?|(uu)?ids?|names?|e-?mail|sub)$`)
)

// errMisread is wrapped by the errors for a name that could exist, but that its writer has probably not meant.
var errMisread = errors.New("correct it, or add --exact if that is the name")

// CheckName refuses a name that a file, a shell or a spreadsheet has damaged. With exact, it refuses only what no
// name can be. The error is a sentence about the name.
func CheckName(name string, exact bool) error {
	var why string
	switch {
	case name == "":
		return errors.New("a name is empty")
	case !utf8.ValidString(name):
		return fmt.Errorf("%.80q is not UTF-8: save the names as UTF-8, or as CSV UTF-8 in a spreadsheet", name)
	case exact:
		return nil
	case strings.ContainsFunc(name, isInvisible) || isJoiner(name, utf8.DecodeRuneInString) || isJoiner(name, utf8.DecodeLastRuneInString):
		why = "has a byte order mark, a line end or another invisible character"
	case name != strings.TrimSpace(name):
		why = "begins or ends with a blank"
	case strings.ContainsAny(name, "\ufffd?"):
		why = "has a placeholder for a character that was lost in another encoding"
	case separateAccent.MatchString(name):
		why = "has an accent as a separate character, as macOS may save it"
	case roundedNumber.MatchString(name):
		why = "is a number that a spreadsheet has rounded"
	case strings.ContainsAny(name, ",;"):
		why = "has a comma or a semicolon, so it may be several names"
	case strings.ContainsAny(name, "\"“”„`") || strings.HasPrefix(name, "'") || strings.HasPrefix(name, "‘"):
		why = "has quotes"
	default:
		return nil
	}
	return fmt.Errorf("%+.80q %s: %w", name, why, errMisread)
}

// isInvisible spares the joiners, which Persian and emojis need inside a word.
func isInvisible(c rune) bool {
	return !unicode.IsPrint(c) && !unicode.Is(unicode.Join_Control, c) && unicode.In(c, unicode.Cc, unicode.Cf, unicode.Z)
}

func isJoiner(name string, decode func(string) (rune, int)) bool {
	c, _ := decode(name)
	return unicode.Is(unicode.Join_Control, c)
}

// Names returns the distinct names in a decoded file, which is a JSON array of strings, has one name on each line, or
// is a table as a spreadsheet saves it. column is the heading of the names in a table, or empty if there is no heading.
// Each name passes CheckName.
func Names(text, column string, exact bool) ([]string, error) {
	names, isArray := Array(text)
	if !isArray {
		var err error
		names, err = columnOf(text, column, exact)
		if err != nil {
			return nil, err
		}
	}
	seen := map[string]bool{}
	var distinct []string
	for _, name := range names {
		if err := CheckName(name, exact); err != nil {
			return nil, err
		}
		if !seen[name] {
			seen[name] = true
			distinct = append(distinct, name)
		}
	}
	if len(distinct) == 0 {
		return nil, errors.New("there are no names")
	}
	return distinct, nil
}

// A row is a record of a table that has some content.
type row struct {
	line  int
	cells []string
}

func columnOf(text, heading string, exact bool) ([]string, error) {
	rows, at, err := findColumn(text, heading)
	if err != nil {
		return nil, err
	}
	var names []string
	for i, r := range rows {
		name := ""
		if at < len(r.cells) {
			name = r.cells[at]
		}
		if !exact {
			name = strings.TrimSpace(name)
		}
		err := CheckName(name, exact)
		switch {
		case heading == "" && slices.ContainsFunc(r.cells[1:], hasContent):
			err = errors.New("there are several columns: put each name on its own line, or give the heading of the names with --column")
		case err != nil || exact:
		case heading == "" && i == 0 && usualHeading.MatchString(name):
			err = fmt.Errorf("%q looks like a heading: give it with --column, or add --exact if it is a name", name)
		case heading == "" && strings.Contains(name, " "):
			err = fmt.Errorf("%.80q has a blank, so it may be a title, a comment or several names: %w", name, errMisread)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", r.line, err)
		}
		names = append(names, name)
	}
	return names, nil
}

// findColumn returns the rows below a heading, and the heading's index in its row. Without a heading, it returns all rows.
func findColumn(text, heading string) (rows []row, at int, err error) {
	if first, rest, _ := strings.Cut(text, "\n"); len(first) == len("sep=;") && strings.HasPrefix(first, "sep=") { // a hint for Excel
		text = "\n" + rest
	}
	if heading == "" {
		separator := ','
		if i := strings.IndexAny(text, ",;\t"); i >= 0 {
			separator = rune(text[i])
		}
		rows, err = readRows(text, separator)
		return rows, 0, err
	}
	isHeading := func(cell string) bool { return strings.EqualFold(strings.TrimSpace(cell), heading) }
	err = fmt.Errorf("no column has the heading %q", heading)
	width := 0
	for _, separator := range ",;\t" {
		all, malformed := readRows(text, separator)
		i := slices.IndexFunc(all, func(r row) bool { return slices.ContainsFunc(r.cells, isHeading) })
		if i < 0 || len(all[i].cells) <= width {
			continue
		}
		headings := all[i].cells
		rows, at, width = all[i+1:], slices.IndexFunc(headings, isHeading), len(headings)
		err = errors.Join(malformed, checkShape(rows, width))
		if slices.ContainsFunc(headings[at+1:], isHeading) {
			err = fmt.Errorf("line %d: several columns have the heading %q: rename the others", all[i].line, heading)
		}
	}
	return rows, at, err
}

// checkShape refuses a row whose cells have shifted, as after a separator without quotes.
func checkShape(rows []row, width int) error {
	for _, r := range rows {
		if len(r.cells) > width && slices.ContainsFunc(r.cells[width:], hasContent) {
			return fmt.Errorf("line %d: there are more cells than headings: put quotes around a cell that contains the separator", r.line)
		}
	}
	return nil
}

// readRows also returns the rows before an error.
func readRows(text string, separator rune) (rows []row, _ error) {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.FieldsPerRecord = separator, -1
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			return rows, nil
		}
		if err != nil {
			return rows, fmt.Errorf("%w: save the file as CSV, or as a JSON array of strings", err)
		}
		if line, _ := r.FieldPos(0); slices.ContainsFunc(cells, hasContent) {
			rows = append(rows, row{line, cells})
		}
	}
}

func hasContent(cell string) bool { return strings.TrimSpace(cell) != "" }
