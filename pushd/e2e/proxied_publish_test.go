//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// backEnd publishes lines to a URL, and returns how many messages were confirmed.
type backEnd struct {
	name    string
	size    int // of a message's data
	publish func(t *testing.T, url string, lines []byte) (confirmed int)
}

func libraryBackEnd(name string, size int, command []string) backEnd {
	return backEnd{name, size, func(t *testing.T, url string, lines []byte) int {
		return len(bytes.Fields(output(t, lines, slices.Concat(command, []string{url, publishToken, "together"})...)))
	}}
}

func curlBackEnd(name, query string, flags ...string) backEnd {
	return backEnd{name, 1500, func(t *testing.T, url string, lines []byte) int {
		out := output(t, lines, slices.Concat([]string{tool(t, "curl"), "-fsS", "-X", "POST", "--oauth2-bearer", publishToken, url + "/v1/publish" + query}, flags)...)
		var last pushdapi.PublishResult
		out = bytes.TrimSpace(out)
		if err := json.Unmarshal(out[bytes.LastIndexByte(out, '\n')+1:], &last); err != nil || !last.Done || last.Error != "" {
			t.Errorf("the last result is %+v, %v", last, err)
		}
		return int(last.Delivered)
	}}
}

// Every message arrives once, unchanged and in order.
func TestPublishThroughDefaultProxies(t *testing.T) {
	t.Parallel()
	goNow, jsNow := buildPublishers(t, "")
	goOld, jsOld := buildPublishers(t, testrelease.Latest)
	backEnds := []backEnd{
		libraryBackEnd("go", 4000, goNow), // more than nginx's 1 MiB in all
		libraryBackEnd("js", 4000, jsNow),
		libraryBackEnd("go-released", 1500, goOld),
		libraryBackEnd("js-released", 1500, jsOld),
		curlBackEnd("curl", "", "--data-binary", "@-"),
		curlBackEnd("curl-stream", "?results=each", "-T", "-", "-H", "Expect:"), // Expect would hide the fault of Caddy and Traefik
		curlBackEnd("curl-stream-expect", "", "-T", "-"),
	}
	for name, proxy := range map[string]defaultProxy{"nginx": defaultNginx, "HAProxy": defaultHAProxy, "Caddy": defaultCaddy, "Traefik": defaultTraefik} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startPushd(t, append(publishTokenFlags(t), "--auth", "jwt", "--auth-jwt-hs256-secret-file", writeConfig(t, shortDir(t), "secret", balancedSecret),
				"--api", "127.0.0.1:0", "--api-on-client-port", "--knob", "queue.bytes_max=4MiB")...)
			clients := proxy.start(t, n.client[0])
			for port, front := range map[string]string{"client-port": clients, "api-port": proxy.start(t, n.apiAddress())} {
				url := "http://" + pacedLink(t, front)
				for _, b := range backEnds {
					t.Run(port+"/"+b.name, func(t *testing.T) { publishAndReceive(t, n, b, url, clients) })
				}
			}
		})
	}
}

func publishAndReceive(t *testing.T, n *process, b backEnd, url, clients string) {
	const users, messages = 3, 300
	user := func(i int) string { return fmt.Sprintf("%s-%d", strings.ReplaceAll(t.Name(), "/", "-"), i%users) }
	data := func(i int) string { return strings.Repeat(fmt.Sprintf("%d-%05d;;;", i%users, i), b.size/10) }
	var receivers []func() string
	for i := range users {
		receivers = append(receivers, receiver(t, clients, user(i)))
	}
	var lines []byte
	for i := range messages {
		lines = fmt.Appendf(lines, `{"user":%q,"data":%q,"id":"%d"}`+"\n", user(i), data(i), i)
	}
	if confirmed := b.publish(t, url, lines); confirmed != messages {
		t.Errorf("%d of %d messages were confirmed", confirmed, messages)
	}
	for i := range users {
		n.send(user(i), "last", `"last"`)
	}
	for i := range messages + users {
		want := "last"
		if i < messages {
			want = data(i)
		}
		if got := receivers[i%users](); got != want {
			t.Fatalf("message %d has %d bytes, want %d: %.20s…%s", i, len(got), len(want), got, got[max(0, len(got)-20):])
		}
	}
}

// receiver connects a user with a WebSocket, and returns a function that reads the data of the next message.
func receiver(t *testing.T, address, user string) (next func() string) {
	t.Helper()
	c, early, _, err := ws.Dial(t.Context(), "ws://"+address+connectPath(t, user))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if early == nil {
		early = bufio.NewReader(c)
	}
	read := func() (frame struct{ Type, Data string }) {
		_ = c.SetDeadline(time.Now().Add(patience))
		text, err := wsutil.ReadServerText(struct {
			io.Reader
			io.Writer
		}{early, c})
		if err != nil || json.Unmarshal(text, &frame) != nil {
			t.Fatalf("%s got %.100s, %v", user, text, err)
		}
		return frame
	}
	read() // hello
	return func() string { return read().Data }
}
