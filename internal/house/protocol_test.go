package house

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/push"
)

// TestProtocolPageNamesEveryReason holds docs/protocol/codes.md to internal/push, because
// client authors branch on what it says.
func TestProtocolPageNamesEveryReason(t *testing.T) {
	data, err := os.ReadFile(filepath.Join(findRoot(t), "docs/protocol/codes.md"))
	if err != nil {
		t.Fatal(err)
	}
	page := string(data)
	for c := push.CloseNone + 1; c < push.CloseReasonCount; c++ {
		row := regexp.MustCompile(fmt.Sprintf("(?m)^\\| %d \\| [^|]*`%s`", c.Code(), c))
		if !row.MatchString(page) {
			t.Errorf("docs/protocol/codes.md does not list close code %d with reason `%s`", c.Code(), c)
		}
	}
	_, drops, _ := strings.Cut(page, "## Drop reasons")
	drops, _, _ = strings.Cut(drops, "\n## ")
	for d := push.DropNone + 1; d < push.DropReasonCount; d++ {
		if !strings.Contains(drops, "`"+d.String()+"`") {
			t.Errorf("docs/protocol/codes.md does not list drop reason `%s`", d)
		}
	}
}
