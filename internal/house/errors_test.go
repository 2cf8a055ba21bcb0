package house

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// codeTable is a section of the manual whose tables explain the codes of one kind.
type codeTable struct {
	kind, page, heading string
}

// codeRow is one code of such a table.
type codeRow struct {
	code, kind, link string
	status           string // HTTP status, close code or severity; may be empty
}

// TestErrorReference checks that the manual explains exactly the API errors that the programs use, and that the
// generated pages of problems, close codes and drop reasons and the index are current. With GEN_DOCS=1 it writes them.
func TestErrorReference(t *testing.T) {
	root := findRoot(t)
	checkGenerated(t, root, "reference/problems.md", problemsPage(t, root))
	checkGenerated(t, root, "protocol/codes.md", codesPage(t, root))

	var index []codeRow
	check := func(used map[string]bool, tables ...codeTable) {
		t.Helper()
		documented := map[string]bool{}
		for _, table := range tables {
			for _, row := range table.rows(t, root) {
				documented[row.code] = true
				index = append(index, row)
			}
		}
		for code := range used {
			if !documented[code] {
				t.Errorf("the code %q is missing from the manual; add it to %v", code, tables)
			}
		}
		for code := range documented {
			if !used[code] {
				t.Errorf("%v lists the code %q, which the source does not use", tables, code)
			}
		}
	}
	api := scanErrorCodes(t, root)
	check(api[clientErrors], codeTable{"connect error", "protocol/connect.md", "Refusals"}, codeTable{"command error", "protocol/commands.md", "Errors"})
	check(api[nodeErrors], codeTable{"server API error", "protocol/publish.md", "Errors"}, codeTable{"admin API error", "protocol/admin.md", "Errors"})
	check(api[keeperErrors], codeTable{"keeper API error", "keeper-api.md", "Errors"})
	for _, generated := range []codeTable{
		{"close reason", "protocol/codes.md", "Close codes"},
		{"drop reason", "protocol/codes.md", "Drop reasons"},
		{"problem", "reference/problems.md", "Effects on users"},
		{"problem", "reference/problems.md", "Problems of a node"},
		{"problem", "reference/problems.md", "Problems of the fleet"},
	} {
		index = append(index, generated.rows(t, root)...)
	}
	checkGenerated(t, root, "reference/errors.md", errorsPage(index))
}

// codeLine matches "| status | `code` | cause |"; the status may also be second or absent.
var codeLine = regexp.MustCompile("(?m)^\\| (?:([0-9, ]+) \\| )?`([^|`]+)` \\| (?:(critical|warning|by share) \\| )?.+ \\|$")

func (c codeTable) rows(t *testing.T, root string) (rows []codeRow) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root, "docs", c.page))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+c.heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	link := "../" + c.page + "#" + strings.ToLower(strings.ReplaceAll(c.heading, " ", "-"))
	for _, m := range codeLine.FindAllStringSubmatch(section, -1) {
		rows = append(rows, codeRow{m[2], c.kind, link, m[1] + m[3]})
	}
	if len(rows) == 0 {
		t.Fatalf("docs/%s has no table of codes under %q", c.page, c.heading)
	}
	return rows
}

func errorsPage(rows []codeRow) string {
	slices.SortStableFunc(rows, func(a, b codeRow) int { return cmp.Compare(a.code, b.code) })
	var b strings.Builder
	b.WriteString(`# Error codes

This index lists every API error, close reason, drop reason and problem code, with a link to the table that explains it. Codes are stable, so branch on the code and not on the message.
The parentheses have the HTTP status of an error, the WebSocket close code of a close reason, or the severity of a problem.
Pusher clients have [further codes](../protocol/pusher.md#differences-from-pusher), such as unknown_app for a wrong key.
`)
	for i, r := range rows {
		if i > 0 && rows[i-1].code == r.code {
			b.WriteString(",")
		} else {
			fmt.Fprintf(&b, "\n- `%s`:", r.code)
		}
		fmt.Fprintf(&b, " [%s](%s)", r.kind, r.link)
		if r.status != "" {
			fmt.Fprintf(&b, " (%s)", r.status)
		}
	}
	return b.String() + "\n"
}
