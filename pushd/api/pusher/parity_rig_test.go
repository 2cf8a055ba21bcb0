//go:build integration

package pusher_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

const (
	tokenSecret = "0123456789abcdef0123456789abcdef"
	shopOrigin  = "https://eu.shop.example"
)

// speaker is how a web page of the user shop:7 uses one protocol.
type speaker struct {
	name, path                   string
	greeting, confirmed, refused string // parts of frames
	subscribe                    func(c *client, channel string, authorized bool)
	publish                      func(c *client, channel, data string)
}

func speakers() []speaker {
	return []speaker{{
		name: "native", path: "/connect", greeting: `"hello"`, confirmed: `"type":"ok"`, refused: `"type":"error"`,
		subscribe: func(c *client, channel string, authorized bool) {
			command := fields{"type": "bind", "group": "shop:" + channel}
			if authorized {
				command["token"] = signToken(fields{"for": "shop:7", "join": "shop:" + channel})
			}
			c.send(command)
		},
		publish: func(c *client, channel, data string) {
			c.send(fields{"type": "publish", "group": "shop:" + channel, "data": data})
		},
	}, {
		name: "pusher", path: "/app/k", greeting: "connection_established", confirmed: "subscription_succeeded", refused: "pusher:error",
		subscribe: func(c *client, channel string, authorized bool) {
			const member = `{"user_id":7}`
			data := fields{"channel": channel, "channel_data": member}
			if authorized {
				data["auth"] = auth(c.id, channel, member)
			}
			c.subscribe(data)
		},
		publish: func(c *client, channel, data string) {
			c.send(fields{"event": "client-e", "channel": channel, "data": data})
		},
	}}
}

func signToken(claims fields) string {
	all := jwt.MapClaims{"exp": time.Now().Add(5 * time.Minute).Unix()}
	maps.Copy(all, claims)
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, all).SignedString([]byte(tokenSecret))
	return token
}

func tempFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	err := os.WriteFile(path, []byte(text), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// withCookies makes a node accept tokens, also in the cookie "push" from the subdomains of shop.example.
func withCookies(t *testing.T, c *testnode.Config) {
	c.Auth, c.JWT.HS256SecretFile, c.JWT.Cookie = nodeconfig.AuthJWT, tempFile(t, tokenSecret), "push"
	c.CORSOrigins = []string{"https://*.shop.example", "capacitor://localhost"}
}

// scene is a node with the same settings for both protocols, and the back end of one of them.
type scene struct {
	*rig
	speaker

	mu     sync.Mutex
	status int    // of the back end
	hooks  string // the accepted requests, each with its header X-Key
}

func newScene(t *testing.T, p speaker, knobs map[string]string) *scene {
	s := &scene{speaker: p, status: http.StatusOK}
	backEnd := httptest.NewServer(s)
	t.Cleanup(backEnd.Close)
	settings := shop + "client_events = true\norigins = ['https://*.Shop.example:443', 'capacitor://localhost']\n"
	if p.name == "pusher" {
		settings += fmt.Sprintf("webhook_url = %q\nwebhook_headers = { X-Key = 'sesame' }\n", backEnd.URL)
	}
	s.rig = start(t, settings, func(c *testnode.Config) {
		withCookies(t, c)
		maps.Copy(c.Knobs, knobs)
		if p.name == "native" {
			c.Events.URL, c.Events.HeadersFile = backEnd.URL, tempFile(t, "X-Key: sesame\n")
			c.Events.SecretFile = tempFile(t, "whsec_"+base64.StdEncoding.EncodeToString([]byte(tokenSecret)))
		}
	})
	return s
}

func (s *scene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status == http.StatusOK {
		s.hooks += r.Header.Get("X-Key") + string(body)
	}
	w.WriteHeader(s.status)
}

func (s *scene) respondWith(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = status
}

func (s *scene) awaitHook(pattern string) {
	s.t.Helper()
	eventually(s.t, "a webhook with "+pattern, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return matches(pattern, s.hooks)
	})
}

// open returns nil if the node refuses the page.
func (s *scene) open(origin string) *client {
	s.t.Helper()
	token := signToken(fields{"sub": "shop:7", "binds": []string{}, "publishes": []string{"shop:*"}})
	header := ws.HandshakeHeaderHTTP{"Origin": {origin}, "Cookie": {"push=" + token}, "X-Forwarded-For": {"192.0.2.1"}}
	c, _ := dial(s.t, ws.Dialer{Header: header, Protocols: []string{"push.v1"}}, "ws://"+s.Client()+s.path)
	_ = c.conn.SetDeadline(time.Now().Add(patience))
	first := c.readUntil("{")
	if !strings.Contains(first, s.greeting) {
		return nil
	}
	_, rest, _ := strings.Cut(first, `socket_id\":\"`)
	c.id, _, _ = strings.Cut(rest, `\`)
	return c
}

// accepted waits for the response to a subscription.
func (s *scene) accepted(c *client) bool {
	s.t.Helper()
	for {
		frame := c.readUntil("{")
		if strings.Contains(frame, s.confirmed) || strings.Contains(frame, s.refused) {
			return strings.Contains(frame, s.confirmed)
		}
	}
}

func (s *scene) joins(c *client, channel string) bool {
	s.t.Helper()
	s.subscribe(c, channel, true)
	return s.accepted(c)
}

// member returns a connection that is in presence-room.
func (s *scene) member() *client {
	s.t.Helper()
	c := s.open(shopOrigin)
	s.want("a member joins", c != nil && s.joins(c, "presence-room"))
	return c
}

func (s *scene) want(what string, ok bool) {
	s.t.Helper()
	if !ok {
		s.t.Fatal("not true: ", what)
	}
}

// closedFor expects a Close frame, and the user in the list of closed connections.
func (s *scene) closedFor(c *client, reason string) {
	s.t.Helper()
	c.readUntil(reason)
	c.conn.Close()
	eventually(s.t, "the connection is listed as closed for "+reason, func() bool {
		rows, _ := s.API.Closed(s.t.Context(), reason, 1)
		return len(rows) == 1 && rows[0].User == "shop:7"
	})
}
