//go:build e2e

package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// python prepares a run of Python in examples/python.
func python(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	need(t, "python3")
	cmd := exec.Command("python3", args...)
	cmd.Dir = "../python"
	cmd.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1", "no_proxy=127.0.0.1")
	return cmd
}

// runPython runs a program that must succeed, and returns its output.
func runPython(t *testing.T, program string) string {
	t.Helper()
	cmd := python(t, "-c", program)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", program, err, errs.String())
	}
	return strings.TrimSpace(string(out))
}

// snippet returns the block of Python in the guide that contains the text.
func snippet(t *testing.T, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/python.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?s)```python\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("no block of Python in the guide contains %q", text)
	return ""
}

// serveAPI serves the node's API at a URL. respond gets the node's response to the nth request, and can replace it.
func serveAPI(t *testing.T, node *testprogram.Node, respond func(n int, w http.ResponseWriter, r *http.Request, body string)) string {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, err := node.HTTP.Post("http://node"+r.URL.Path, "application/json", r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			maps.Copy(w.Header(), response.Header)
			w.WriteHeader(response.StatusCode)
			_, _ = w.Write(body)
			return
		}
		respond(int(requests.Add(1)), w, r, string(body))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestPythonSignsTokens(t *testing.T) {
	t.Parallel()
	f := func(t *testing.T, key string, flags ...string) {
		program := strings.Replace(snippet(t, "sign_token("), `"secret"`, `"`+key+`"`, 1)
		n := startNode(t, append(flags, "--auth", "jwt")...)
		n.Call("DELETE", "/v1/users/alice/tokens", "") // only a token with iat counts as later
		client := n.Dial("token=" + runPython(t, program+"print(token)"))
		client.Send(`{"type":"bind","group":"room:7","ref":1}`)
		client.Until(`{"type":"ok","ref":1`)
		client.Send(`{"type":"bind","group":"staff","ref":2}`)
		client.Until(`"code":"forbidden"`)
	}
	t.Run("HS256", func(t *testing.T) {
		secret := newFile(t, newSecret()+"\n")
		f(t, secret, "--auth-jwt-hs256-secret-file", secret)
	})
	t.Run("ES256", func(t *testing.T) {
		if python(t, "-c", "import cryptography").Run() != nil {
			t.Skip("the Python package cryptography is missing; run scripts/test-deps.sh")
		}
		private, public := newKeyFiles(t)
		f(t, private, "--auth-jwt-keys", public)
	})
}

// newKeyFiles writes a key pair of the kind that pushctl init creates.
func newKeyFiles(t *testing.T) (private, public string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	write := func(kind string, der []byte, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return newFile(t, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	private = write("PRIVATE KEY", der, err)
	der, err = x509.MarshalPKIXPublicKey(&key.PublicKey)
	return private, write("PUBLIC KEY", der, err)
}

func TestPythonPublishesWithRetries(t *testing.T) {
	t.Parallel()
	node := startNode(t, "--inbox", "1")
	// The node stores the first attempt, but the publisher cannot know that before the fourth.
	url := serveAPI(t, node, func(n int, w http.ResponseWriter, _ *http.Request, body string) {
		switch n {
		case 1:
			panic(http.ErrAbortHandler)
		case 2:
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		case 3:
			_, _ = io.WriteString(w, `{"delivered":0,"pending":1}`)
		default:
			_, _ = io.WriteString(w, body)
		}
	})
	program := strings.Replace(snippet(t, "publish("), "http://127.0.0.1:7401", url, 1)
	if result := runPython(t, program+"print(result)"); !strings.Contains(result, "'seq'") {
		t.Errorf("the result is %s", result)
	}
	if page := node.Get("/v1/users/alice/messages"); !strings.HasPrefix(page, `{"count":1,`) {
		t.Errorf("the retries have not stored exactly one message: %s", page)
	}

	out, err := python(t, "-c", "import pushfleet; pushfleet.publish('"+url+"', {'user': 'alice'})").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "Refused: status 400: no_data") {
		t.Errorf("a message without data: %v\n%s", err, out)
	}
}

func TestPythonVerifiesWebhooks(t *testing.T) {
	t.Parallel()
	newWebhookSecret := func() string { return "whsec_" + base64.StdEncoding.EncodeToString([]byte(newSecret())) + "\n" }
	secret := newWebhookSecret()
	backend := testprogram.Run(t, python(t, "webhook.py", newFile(t, secret), "0"))
	url := strings.TrimPrefix(strings.TrimSpace(awaitLine(t, backend, "listening on ")), "listening on ")

	startNode(t, "--events-url", url, "--events-secret-file", newFile(t, newWebhookSecret())).Dial("user=stranger")
	awaitLine(t, backend, `"POST / HTTP/1.1" 401`)

	// During a rotation, a request has two signatures.
	node := startNode(t, "--events-url", url, "--events-secret-file", newFile(t, newWebhookSecret()+secret))
	node.Dial("user=alice").Send(`{"type":"up","data":"hello"}`)
	awaitLine(t, backend, "up alice hello")
	if line := backend.Log.Find("stranger"); line != "" {
		t.Errorf("an event with a wrong signature was accepted: %s", line)
	}
}

func TestOutbox(t *testing.T) {
	t.Parallel()
	database := filepath.Join(t.TempDir(), "shop.db")
	open := "import sqlite3, outbox\ndb = sqlite3.connect('" + database + "')\n"
	runPython(t, open+`db.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY, state TEXT)")
db.execute(outbox.SCHEMA)
outbox.enqueue(db, "rolled-back", {"user": "alice", "data": 1})
db.rollback()
`+strings.Replace(snippet(t, "enqueue("), "shop.db", database, 1)+`with db:
    outbox.enqueue(db, "invalid", {"user": "alice"})
    outbox.enqueue(db, "order-10-paid", {"user": "alice", "data": 1})`)
	rows := func() string {
		return runPython(t, open+`print(*(id for id, in db.execute("SELECT id FROM outbox ORDER BY rowid")))`)
	}

	node := startNode(t, "--inbox", "1")
	var stored atomic.Bool
	url := serveAPI(t, node, func(n int, w http.ResponseWriter, r *http.Request, body string) {
		if n == 1 {
			stored.Store(true)
			<-r.Context().Done() // until the relay is killed
			return
		}
		_, _ = io.WriteString(w, body)
	})

	// The relay crashes after the node has stored a message, and before the row is deleted.
	relay := testprogram.Run(t, python(t, "outbox.py", database, url))
	node.Eventually("the node has stored the first message", stored.Load)
	relay.Kill()
	if got := rows(); got != "order-9-shipped invalid order-10-paid" {
		t.Fatalf("after the crash, the outbox has %q", got)
	}

	relay = testprogram.Run(t, python(t, "outbox.py", database, url))
	awaitLine(t, relay, "order-10-paid is stored")
	awaitUnacknowledged(node, "alice", "order-9-shipped", "order-10-paid")
	if got := rows(); got != "invalid" {
		t.Errorf("in the end, the outbox has %q", got)
	}
}

func TestOutboxPassesRowsThatCannotBePublished(t *testing.T) {
	t.Parallel()
	database := filepath.Join(t.TempDir(), "shop.db")
	runPython(t, "import sqlite3, outbox\ndb = sqlite3.connect('"+database+"')\n"+`db.execute(outbox.SCHEMA)
with db:
    outbox.enqueue(db, "large", {"user": "alice", "data": "x" * 16_000_000})
    db.execute("INSERT INTO outbox (id, message) VALUES ('damaged', '{')")
    outbox.enqueue(db, "later", {"user": "alice", "data": 1})`)
	node := startNode(t, "--inbox", "1")
	var private string // serveAPI would hide how the node refuses a large body
	node.Eventually("the node has logged its addresses", func() bool {
		log, _ := os.ReadFile(filepath.Join(node.Dir, "log"))
		_, rest, found := strings.Cut(string(log), " private=")
		private, _, _ = strings.Cut(rest, " ")
		return found
	})
	relay := testprogram.Run(t, python(t, "outbox.py", database, "http://"+private))
	awaitLine(t, relay, "large was refused", "413")
	awaitLine(t, relay, "later is stored")
	awaitUnacknowledged(node, "alice", "later")
}
