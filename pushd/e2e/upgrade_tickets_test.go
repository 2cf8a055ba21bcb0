//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// In each round, a new member leaves, the node changes its program, and the member returns for a stored message.
func TestMembersKeepStoredMessagesUntilTicketsForbidARollback(t *testing.T) {
	t.Parallel()
	old, current := filepath.Join(testrelease.Programs(t, testrelease.Latest), "pushd"), filepath.Join(bin, "pushd")
	installed, k := filepath.Join(t.TempDir(), "pushd"), makeKeys(t)
	install := func(program string) {
		if out, err := exec.Command("install", program, installed).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	install(old)
	p := serving(t, launchAt(t, installed, append(k.flags, "--auth", "jwt", "--inbox", "1")...))
	store := func(data string) {
		eventually(t, "the store takes "+data, func() bool {
			got, err := p.API.Send(t.Context(), pushdapi.Send{Group: "room", Class: "stored", ID: data, Data: fmt.Appendf(nil, "%q", data)})
			return err == nil && got.Seq != 0
		})
	}
	for i, program := range []string{current, old, current, current, current} {
		user := fmt.Sprint("user", i)
		claims := jwt.MapClaims{"sub": user, "groups": []string{"room"}, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(k.hs256)
		if err != nil {
			t.Fatal(err)
		}
		store("before " + user)
		c := dial(t, p, "resume=1&token="+token).opened()
		c.next(`"hello"`)
		store("welcome " + user)
		pos := regexp.MustCompile(`"pos":"([^"]+)"`).FindStringSubmatch(c.next("welcome " + user))[1]
		if hasTicket := strings.Contains(pos, "_"); hasTicket != (i == 4) {
			t.Errorf("before switch %d, the position is %s", i, pos)
		}
		c.conn.Close()
		store("missed " + user)
		install(program)
		p.upgradeAndWait()
		dial(t, p, "resume=1&last="+pos+"&token="+token).opened().next("missed " + user)
	}
	install(old)
	if _, err := p.upgrade(); err == nil || !strings.Contains(err.Error(), "refuses the positions") {
		t.Errorf("the rollback has the result %v", err)
	}
}
