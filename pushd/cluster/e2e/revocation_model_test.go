//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

const (
	modelRoom   = "shop:room"
	modelOrigin = "https://shop.example"
	modelSecret = "7ad3773142a6692b25b8"
)

// rightsModel is what the back end has granted and taken back in one room.
type rightsModel struct {
	*fleet
	random   *rand.Rand
	users    []*modelUser
	messages []modelMessage // that are not deleted
	sent     int
	cut      bool // a node is unplugged
}

type modelUser struct {
	name   string
	banned bool
	tokens []modelToken
}

type modelToken struct {
	text             string
	revoked, removed bool
}

type modelMessage struct{ id, from string }

// TestRevocationsAndDeletionsFollowTheModel mixes random calls with each fault once, in a random order. After every
// round, each client must get from every node exactly what the model allows.
func TestRevocationsAndDeletionsFollowTheModel(t *testing.T) {
	apps := filepath.Join(t.TempDir(), "pusher.toml")
	if err := os.WriteFile(apps, fmt.Appendf(nil, "[shop]\nid = '1'\nkey = 'k'\nsecrets = [%q]\n", modelSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	f := startFleetOn(t, 3, func(n *node) {
		n.program = filepath.Join(t.TempDir(), "pushd")
		n.install(filepath.Join(testrelease.Programs(t, testrelease.Latest), "pushd"))
	}, "--inbox", "3", "--knob", "inbox.bytes_max=64MB", "--knob", "groups.history="+modelRoom, "--app", "shop", "--pusher-apps", apps,
		"--auth-jwt-cookie", "push", "--cors-allow-origins", modelOrigin)
	m := &rightsModel{fleet: f, random: rand.New(rand.NewPCG(testlan.Seed(t), 0))}
	for i := range 4 {
		m.users = append(m.users, &modelUser{name: fmt.Sprint("shop:", i)})
		m.grant(m.users[i])
		m.publish(f.nodes[0], m.users[i])
	}
	m.ban(f.nodes[0], m.users[0], true)
	for _, n := range f.nodes {
		n.install(testlan.Program("pushd"))
		n.upgrade()
		f.healthy()
	}
	m.check("the upgrade from the last release")

	faults := []func() string{m.crashAll, m.cutOne, m.restoreEarlier, m.wipeAndUpgrade}
	m.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	for _, fault := range faults {
		m.change(6)
		m.check("the calls")
		m.check(fault())
	}
}

func (m *rightsModel) crashAll() string {
	for _, n := range m.nodes {
		n.proc.Kill()
	}
	for _, n := range m.nodes {
		n.run()
	}
	m.healthy()
	return "a crash of all nodes"
}

// cutOne makes calls that a node misses. They are incomplete, so the node has time to catch up.
func (m *rightsModel) cutOne() string {
	i := m.random.IntN(len(m.nodes))
	away, other := m.nodes[i], m.nodes[(i+1)%len(m.nodes)]
	m.lan.Unplug(away.id)
	m.cut = true
	m.revokeTokens(other, m.users[m.random.IntN(len(m.users))])
	m.deleteOne(other)
	m.lan.Plug(away.id)
	m.cut = false
	m.healthy()
	testlan.Eventually(m.t, away.id+" has caught up", func() bool { return m.differences(away) == nil })
	return "a cut"
}

func (m *rightsModel) restoreEarlier() string {
	var file []byte
	m.call("backup", func() error {
		body, err := m.nodes[0].api.BackupStore(m.t.Context(), "")
		if err == nil {
			defer body.Close()
			file, err = io.ReadAll(body)
		}
		return err
	})
	m.deleteOne(m.nodes[1])
	m.change(3)
	m.call("restore", func() error {
		_, err := m.nodes[0].api.RestoreStore(m.t.Context(), "", bytes.NewReader(file), func(pushdapi.RestoreStep) {})
		return err
	})
	m.healthy()
	return "a restore"
}

func (m *rightsModel) wipeAndUpgrade() string {
	n := m.nodes[m.random.IntN(len(m.nodes))]
	m.call("wipe", func() error { _, err := n.api.Wipe(m.t.Context()); return err })
	n.upgrade()
	m.healthy()
	return "a wipe and an upgrade"
}

// call repeats a call until it succeeds, as a back end does.
func (m *rightsModel) call(what string, f func() error) {
	m.t.Helper()
	m.t.Log(what)
	testlan.Eventually(m.t, what, func() bool { return f() == nil })
}

// complete is an error if a node is missing from a response, although it is plugged in.
func (m *rightsModel) complete(unanswered []string, err error) error {
	if err == nil && len(unanswered) > 0 && !m.cut {
		return fmt.Errorf("no response from %v", unanswered)
	}
	return err
}

func (m *rightsModel) change(calls int) {
	for range calls {
		n, u := m.nodes[m.random.IntN(len(m.nodes))], m.users[m.random.IntN(len(m.users))]
		switch m.random.IntN(5) {
		case 0:
			m.ban(n, u, !u.banned)
		case 1:
			m.revokeTokens(n, u)
		case 2:
			m.remove(n, u)
		case 3:
			m.deleteOne(n)
		default:
			m.erase(n, u)
		}
		u = m.users[m.random.IntN(len(m.users))]
		m.grant(u)
		m.publish(n, u)
	}
}

func (m *rightsModel) grant(u *modelUser) {
	text, err := backend.SignToken(m.key, backend.Claims{User: u.name, Binds: []string{modelRoom}, TTL: time.Hour})
	if err != nil {
		m.t.Fatal(err)
	}
	u.tokens = append(u.tokens, modelToken{text: text})
}

func (m *rightsModel) publish(n *node, u *modelUser) {
	m.sent++
	id := fmt.Sprint("m-", m.sent)
	m.call(u.name+" says "+id, func() error {
		r, err := n.api.Send(m.t.Context(), pushdapi.Send{Group: modelRoom, ID: id, From: u.name, Class: "stored", Data: []byte("1")})
		if err == nil && r.Stored+r.Dropped["duplicate"] != 1 {
			return errors.New("not stored")
		}
		return err
	})
	m.messages = append(m.messages, modelMessage{id, u.name})
}

func (m *rightsModel) ban(n *node, u *modelUser, banned bool) {
	m.call(fmt.Sprint("ban ", u.name, " ", banned), func() error {
		k, err := n.api.BarUser(m.t.Context(), u.name, map[bool]time.Duration{true: time.Hour}[banned])
		return m.complete(k.UnansweredNodes, err)
	})
	u.banned = banned
}

func (m *rightsModel) revokeTokens(n *node, u *modelUser) {
	m.call("revoke the tokens of "+u.name, func() error {
		k, err := n.api.RevokeTokens(m.t.Context(), u.name, false)
		return m.complete(k.UnansweredNodes, err)
	})
	u.revokeAll()
}

func (u *modelUser) revokeAll() {
	for i := range u.tokens {
		u.tokens[i].revoked = true
	}
}

func (m *rightsModel) remove(n *node, u *modelUser) {
	m.call("remove "+u.name, func() error {
		moved, err := n.api.RevokeGroup(m.t.Context(), modelRoom, u.name, false)
		return m.complete(moved.UnansweredNodes, err)
	})
	for i := range u.tokens {
		u.tokens[i].removed = true
	}
}

func (m *rightsModel) deleteOne(n *node) {
	if len(m.messages) == 0 {
		return
	}
	i := m.random.IntN(len(m.messages))
	m.call("delete "+m.messages[i].id, func() error {
		d, err := n.api.Delete(m.t.Context(), pushdapi.Deletion{Group: modelRoom, ID: m.messages[i].id})
		return m.complete(d.UnansweredNodes, err)
	})
	m.messages = slices.Delete(m.messages, i, i+1)
}

func (m *rightsModel) erase(n *node, u *modelUser) {
	m.call("erase "+u.name, func() error {
		e, err := n.api.Erase(m.t.Context(), u.name)
		return m.complete(e.UnansweredNodes, err)
	})
	u.revokeAll()
	m.messages = slices.DeleteFunc(m.messages, func(one modelMessage) bool { return one.from == u.name })
}

// errNoAnswer is the result of a client that has learned nothing, and tries again.
var errNoAnswer = errors.New("no answer")

// check fails at the first wrong answer.
func (m *rightsModel) check(after string) {
	m.t.Helper()
	for _, n := range m.nodes {
		testlan.Eventually(m.t, n.id+" answers all clients after "+after, func() bool {
			err := m.differences(n)
			if err != nil && err != errNoAnswer {
				m.t.Fatalf("after %s, on %s: %v", after, n.id, err)
			}
			return err == nil
		})
	}
}

// differences connects with every token that was ever granted, and returns errNoAnswer only if no answer was wrong.
func (m *rightsModel) differences(n *node) error {
	var mu sync.Mutex
	var wrong, unanswered error
	var clients sync.WaitGroup
	compare := func(what, want string, get func() string) {
		clients.Go(func() {
			got := get()
			mu.Lock()
			defer mu.Unlock()
			if got == "" {
				unanswered = errNoAnswer
			} else if got != want {
				wrong = errors.Join(wrong, fmt.Errorf("%s gets %q, want %q", what, got, want))
			}
		})
	}
	history := "history"
	for _, one := range m.messages {
		history += " " + one.id
	}
	for _, u := range m.users {
		compare("Pusher user "+u.name, map[bool]string{true: "banned", false: "member"}[u.banned], func() string { return m.joinByPusher(n, u.name) })
		for i, token := range u.tokens {
			login, room := "admitted", history
			switch {
			case u.banned:
				login, room = "banned", "banned"
			case token.revoked:
				login, room = "expired", "expired"
			case token.removed:
				room = "removed"
			}
			what, page := fmt.Sprintf("token %d of %s", i, u.name), "subscribe="+modelRoom+"&history=0"
			compare(what, room, func() string { return m.request(n, page+"&token="+token.text, "") })
			compare(what+" as a cookie", room, func() string { return m.request(n, page, token.text) })
			compare(what+" in a poll", login, func() string { return m.request(n, "poll=1&token="+token.text, "") })
		}
	}
	clients.Wait()
	return cmp.Or(wrong, unanswered)
}

var modelIDs = regexp.MustCompile(`m-\d+`)

// request describes the outcome of a login, or returns "" if there is none.
func (m *rightsModel) request(n *node, query, cookie string) string {
	r, _ := http.NewRequestWithContext(m.t.Context(), "GET", "http://"+n.addr+"/connect?"+query, nil)
	r.Close = true
	if cookie != "" {
		r.Header.Set("Origin", modelOrigin)
		r.Header.Set("Cookie", "push="+cookie)
	}
	response, err := (&http.Client{Timeout: askMax}).Do(r)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK && strings.HasPrefix(query, "poll") {
		return "admitted"
	}
	body, _ := io.ReadAll(response.Body)
	for line := range strings.Lines(string(body)) {
		switch {
		case response.StatusCode == http.StatusForbidden && strings.Contains(line, `"barred"`):
			return "banned"
		case response.StatusCode == http.StatusUnauthorized && strings.Contains(line, `"expired"`):
			return "expired"
		case strings.Contains(line, `"removed"`):
			return "removed"
		case strings.Contains(line, `"type":"history"`):
			return strings.Join(append([]string{"history"}, modelIDs.FindAllString(line, -1)...), " ")
		}
	}
	m.t.Logf("no outcome from %s: %s %.400s", n.id, response.Status, body)
	return ""
}

// joinByPusher subscribes to a presence channel with a new signature, which only a ban refuses.
func (m *rightsModel) joinByPusher(n *node, user string) string {
	conn, early, _, err := ws.Dialer{Timeout: askMax}.Dial(m.t.Context(), "ws://"+n.addr+"/app/k?protocol=7")
	if err != nil {
		return ""
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(askMax))
	stream := struct {
		io.Reader
		io.Writer
	}{conn, conn}
	if early != nil {
		stream.Reader = early
	}
	hello, _ := wsutil.ReadServerText(stream)
	member := fmt.Sprintf(`{"user_id":%q}`, strings.TrimPrefix(user, "shop:"))
	mac := hmac.New(sha256.New, []byte(modelSecret))
	fmt.Fprintf(mac, "%s:presence-room:%s", regexp.MustCompile(`\d+\.\d+`).Find(hello), member)
	_ = wsutil.WriteClientText(conn, fmt.Appendf(nil, `{"event":"pusher:subscribe","data":{"channel":"presence-room","auth":"k:%x","channel_data":%q}}`, mac.Sum(nil), member))
	switch answer, _ := wsutil.ReadServerText(stream); {
	case bytes.Contains(answer, []byte("subscription_succeeded")):
		return "member"
	case bytes.Contains(answer, []byte("banned")):
		return "banned"
	default:
		m.t.Logf("no outcome from %s: %s", n.id, answer)
		return ""
	}
}
