//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

func TestJavaClient(t *testing.T) {
	t.Parallel()
	need(t, "java", "javac")
	classes := t.TempDir()
	classpath := classes
	for _, jar := range []string{"okhttp.jar", "okio.jar", "json-android.jar"} {
		classpath += ":" + needFile(t, ".tools/java/usr/share/java/"+jar)
	}
	const quickStart = "-XX:TieredStopAtLevel=1"
	javac := exec.Command("javac", "-J"+quickStart, "-cp", classpath, "-d", classes, "../phone/PushClient.java", "../phone/Demo.java")
	if out, err := javac.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	testClient(t, "java", quickStart, "-XX:+UseSerialGC", "-cp", classpath, "Demo")
}

func TestSSEClient(t *testing.T) {
	t.Parallel()
	need(t, "node")
	needFile(t, "pushd/e2e/node_modules/eventsource")
	testClient(t, "node", "testdata/sse.mjs")
}

func TestSSEClientReplacesAFailingMessageWithAGap(t *testing.T) {
	t.Parallel()
	need(t, "node")
	out, err := exec.Command("node", "testdata/sse-attempts.mjs").CombinedOutput()
	if want := "gap after 20 failures\nmessage e-2\n"; err != nil || string(out) != want {
		t.Errorf("got %q and %v, want %q", out, err, want)
	}
}

// testClient tests a program that takes a URL and a token file, and prints the lines of Demo.java.
func testClient(t *testing.T, command ...string) {
	secret := newSecret()
	node := startNode(t, "--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", newFile(t, secret), "--auth-jwt-leeway", "0s",
		"--knob", "heartbeat.ws.interval=1s", "--knob", "heartbeat.sse.interval=1s") // a heartbeat finds expired tokens
	// The scenarios mostly wait, so they all run at once, whatever the flag -parallel says.
	var scenarios sync.WaitGroup
	defer scenarios.Wait()
	f := func(user string, scenario func(*phone)) {
		scenarios.Go(func() {
			t.Run(user, func(t *testing.T) {
				n := &testprogram.Node{T: t, Dir: node.Dir, HTTP: node.HTTP}
				scenario(&phone{t: t, node: n, command: command, user: user, secret: secret,
					tokenFile: newFile(t, ""), proxy: newProxy(t, n.ClientAddress())})
			})
		})
	}

	f("resume", func(p *phone) {
		p.store("waiting", `{"text":"waiting"}`)
		p.start(time.Hour)
		p.await("message waiting")
		awaitUnacknowledged(p.node, p.user)
		p.proxy.fail()
		p.send("missed") // an ordinary message reaches only a client that resumes
		p.await("offline", "403")
		p.proxy.repair()
		p.await("message missed")
		p.node.Call("DELETE", "/v1/users/"+p.user+"/sessions?bar=1h", "")
		p.await("refused: ")
	})
	f("gap", func(p *phone) {
		p.store("first", `{"text":"first"}`)
		p.start(time.Hour)
		p.await("message first")
		p.proxy.fail()
		for i := range 40 { // the replay buffer holds 32
			p.send(fmt.Sprint(i))
		}
		p.proxy.repair()
		p.await("message 39")
		_, later, _ := strings.Cut(p.process.Log.String(), "message first\n")
		later, _, _ = strings.Cut(later, "message 39\n")
		if !strings.Contains(later, "gap\n") {
			p.t.Errorf("no gap precedes the replayed messages:\n%s", later)
		}
	})
	f("renewal", func(p *phone) {
		p.start(3 * time.Second) // on a busy machine, the token expires before the client connects
		p.await("offline")
		p.issueToken(time.Hour)
		p.store("renewed", `{"text":"renewed"}`)
		p.await("message renewed")
	})
	f("key change", func(p *phone) {
		secret := p.secret
		p.secret = newSecret()
		p.start(time.Hour)
		p.await("offline")
		p.secret = secret
		p.issueToken(time.Hour)
		p.store("back", `{"text":"back"}`)
		p.await("message back")
	})
	f("failure", func(p *phone) {
		p.store("good", `{"text":"good"}`)
		p.store("bad", "null") // the handler throws
		p.store("later", `{"text":"later"}`)
		p.start(time.Hour)
		p.node.Eventually("the handler fails twice", func() bool { return strings.Count(p.process.Log.String(), "offline") >= 2 })
		awaitUnacknowledged(p.node, p.user, "bad", "later")
		if p.process.Log.Find("message later") != "" {
			p.t.Error("the client has skipped the message whose handler failed")
		}
	})
	strict := startNode(t, "--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", newFile(t, secret), "--knob", "inbox.tries_max=1")
	f("parked", func(p *phone) {
		p.node = &testprogram.Node{T: p.t, Dir: strict.Dir, HTTP: strict.HTTP}
		p.proxy = newProxy(p.t, p.node.ClientAddress())
		p.store("good", `{"text":"good"}`)
		p.store("bad", "null")
		p.store("later", `{"text":"later"}`)
		p.start(time.Hour)
		p.await("message later")
		p.await("gap")
	})
}

// phone is one user's client, which reaches the node through a proxy.
type phone struct {
	t         *testing.T
	node      *testprogram.Node
	proxy     *proxy
	command   []string
	user      string
	secret    string
	tokenFile string
	process   *testprogram.Process
}

func (p *phone) start(tokenLife time.Duration) {
	p.issueToken(tokenLife)
	cmd := exec.Command(p.command[0], p.command[1:]...)
	cmd.Args = append(cmd.Args, p.proxy.url+"/connect", p.tokenFile)
	p.process = testprogram.Run(p.t, cmd)
}

func (p *phone) issueToken(life time.Duration) {
	claims := jwt.MapClaims{"sub": p.user, "exp": time.Now().Add(life).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(p.secret))
	if err != nil {
		p.t.Fatal(err)
	}
	writeFile(p.t, p.tokenFile, token)
}

func (p *phone) await(texts ...string) {
	p.t.Helper()
	awaitLine(p.t, p.process, texts...)
}

func (p *phone) store(id, data string) { p.node.Store(`"user":"`+p.user+`"`, id, data) }

func (p *phone) send(text string) {
	p.node.Call("POST", "/v1/send", fmt.Sprintf(`{"user":%q,"data":{"text":%q}}`, p.user, text))
}

// proxy forwards requests until it fails. It then responds with 403, which a client must not take for the node's refusal.
type proxy struct {
	url     string
	mu      sync.Mutex
	working context.Context
	cancel  context.CancelFunc
	active  sync.WaitGroup // forwarded requests
}

func newProxy(t *testing.T, target string) *proxy {
	p := new(proxy)
	p.repair()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		working := p.admit()
		if working == nil {
			http.Error(w, "blocked by the proxy", http.StatusForbidden)
			return
		}
		defer p.active.Done()
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(working, cancel)()
		forward.ServeHTTP(w, r.WithContext(ctx))
	}))
	t.Cleanup(server.Close)
	t.Cleanup(p.fail)
	p.url = server.URL
	return p
}

// admit counts a request, and returns the context that ends it, or nil if the proxy has failed.
func (p *proxy) admit() context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.working.Err() != nil {
		return nil
	}
	p.active.Add(1)
	return p.working
}

// fail returns once all forwarded connections are closed.
func (p *proxy) fail() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancel()
	p.active.Wait()
}

func (p *proxy) repair() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.working, p.cancel = context.WithCancel(context.Background())
}
