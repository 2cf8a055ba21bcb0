//go:build e2e

package e2e

import (
	"bufio"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// ownRecords are the values of the knob tls.own_records.
var ownRecords = []string{"off", "on"}

// startTLSBoth runs a node that has a certificate with an ECDSA key and one with
// RSA; ca are both.
func startTLSBoth(t *testing.T, flags ...string) (n *process, ca string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	trust, pair := certify(t, shortDir(t), key)
	n, ca, _ = startTLS(t, append([]string{"--tls-cert", pair, "--tls-key", pair}, flags...)...)
	var both []byte
	for _, name := range []string{ca, trust} {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		both = append(both, b...)
	}
	ca = filepath.Join(shortDir(t), "both.pem")
	if err := os.WriteFile(ca, both, 0o600); err != nil {
		t.Fatal(err)
	}
	return n, ca
}

// TestTLSClients has programs that use other libraries read a stream, each message
// before the next is sent.
func TestTLSClients(t *testing.T) {
	t.Parallel()
	for _, own := range ownRecords {
		n, ca := startTLSBoth(t, "--knob", "tls.own_records="+own)
		for name, read := range map[string]func(t *testing.T, ca, version, url string) <-chan string{
			"curl": readByCurl, "node": readByNode, "python": readByPython, "go": readByGo,
		} {
			for _, version := range []string{"1.2", "1.3"} {
				user := name + version
				t.Run(user+"/own="+own, func(t *testing.T) {
					lines := read(t, ca, version, fmt.Sprintf("https://%s/connect?user=%s", n.client[1], user))
					line(t, lines, `{"type":"hello"`)
					for want := 1; want <= 20; want++ {
						pushNumbers(t, n.API, user, want, want, false)
						if got := frameNumber(t, []byte(`{"seq":`+line(t, lines, `{"seq":`))); got != want {
							t.Fatalf("got %d, want %d", got, want)
						}
					}
					kick(t, n.API, user)
					line(t, lines, `{"type":"close","code":4001`)
				})
			}
		}
	}
}

func readByCurl(t *testing.T, ca, version, url string) <-chan string {
	return curl(t, "--cacert", ca, "--tlsv"+version, "--tls-max", version, url)
}

func readByNode(t *testing.T, ca, version, url string) <-chan string {
	const code = `require("https").get(process.argv[1], r => r.pipe(process.stdout))`
	cmd := exec.Command(tool(t, "node"), "--tls-min-v"+version, "--tls-max-v"+version, "-e", code, url)
	cmd.Env = append(os.Environ(), "NODE_EXTRA_CA_CERTS="+ca)
	return printed(t, cmd)
}

func readByPython(t *testing.T, ca, version, url string) <-chan string {
	const code = `
import ssl, sys, urllib.request
ca, version, url = sys.argv[1:]
context = ssl.create_default_context(cafile=ca)
context.minimum_version = context.maximum_version = ssl.TLSVersion["TLSv" + version.replace(".", "_")]
for line in urllib.request.urlopen(url, context=context):
    print(line.decode(), end="", flush=True)`
	return printed(t, exec.Command(tool(t, "python3"), "-c", code, ca, version, url))
}

func readByGo(t *testing.T, ca, version, url string) <-chan string {
	pem, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13}
	trust.RootCAs.AppendCertsFromPEM(pem)
	if version == "1.2" {
		trust.MaxVersion = tls.VersionTLS12
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	resp, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	lines := make(chan string, 100)
	go func() { // ends with the body
		defer close(lines)
		for s := bufio.NewScanner(resp.Body); s.Scan(); {
			lines <- s.Text()
		}
	}()
	return lines
}

// TestTLSWithOpenSSLPolls polls again and again on one connection, by TLS as it is
// and as it was, and changes keys in between where there is a way to.
func TestTLSWithOpenSSLPolls(t *testing.T) {
	t.Parallel()
	for _, own := range ownRecords {
		n, ca := startTLSBoth(t, "--knob", "tls.own_records="+own)
		f := func(name, signed string, newKeys []string, args ...string) {
			t.Run(name+"/own="+own, func(t *testing.T) {
				in, lines := openssl(t, n.client[1], ca, args...)
				wantLine(t, lines, "Peer signature type: ", signed)
				for i, letter := range append([]string{""}, newKeys...) {
					if letter != "" { // a command only at the beginning of what is read at once
						fmt.Fprintln(in, letter)
						line(t, lines, "KEYUPDATE")
					}
					fmt.Fprintf(in, "GET /connect?user=%s&poll=60 HTTP/1.1\r\nHost: push.test\r\n\r\n", name)
					line(t, lines, `{"type":"hello"`)
					pushNumbers(t, n.API, name, i+1, i+1, false)
					if got := frameNumber(t, []byte(`{"seq":`+line(t, lines, `{"seq":`))); got != i+1 {
						t.Fatalf("got %d, want %d", got, i+1)
					}
				}
			})
		}
		f("ecdsa", "ECDSA", []string{"K", "k", "k", "K"}, "-tls1_3")
		f("rsa", "RSA-PSS", []string{"K", "k"}, "-tls1_3", "-sigalgs", "RSA-PSS+SHA256")
		f("ecdsa12", "ECDSA", []string{""}, "-tls1_2")
		f("old", "RSA", []string{""}, "-tls1_2", "-cipher", "ECDHE-RSA-AES128-SHA", "-groups", "P-256", "-sigalgs", "RSA+SHA256:RSA+SHA1", "-no_ticket")
	}
}

// TestTLSTellsTheEnd: a client that asks for nothing, or for nothing more, is told that
// the node ends the connection, not somebody who has cut the line.
func TestTLSTellsTheEnd(t *testing.T) {
	t.Parallel()
	for _, own := range ownRecords {
		_, ca, addr := startTLS(t, "--knob", "tls.own_records="+own, "--knob", "handshake.timeout=1s")
		for _, request := range []string{"", "GET /connect?user=a&poll=1 HTTP/1.1\r\nHost: push.test\r\n\r\n"} {
			in, lines := openssl(t, addr, ca)
			line(t, lines, "Peer signature type: ")
			fmt.Fprint(in, request)
			line(t, lines, "closed")
		}
	}
}

// openssl connects its client, which says what it sees between what it is sent.
func openssl(t *testing.T, addr, ca string, args ...string) (in io.Writer, lines <-chan string) {
	t.Helper()
	tool(t, "openssl")
	cmd := exec.Command("sh", append([]string{"-c", `exec openssl s_client "$@" 2>&1`, "sh", "-connect", addr, "-CAfile", ca, "-verify_return_error"}, args...)...)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	return in, printed(t, cmd)
}

// TestTLSKeepsItsPlace: who has begun to shake hands does not give way to those who come
// later, or a storm would let nobody in.
func TestTLSKeepsItsPlace(t *testing.T) {
	t.Parallel()
	n, _, addr := startTLS(t, "--loops", "1", "--knob", "handshake.pending_max=16", "--knob", "handshake.timeout=1m")
	c, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 40 {
		silent, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
	}
	eventually(t, "some have given way", func() bool { return closedBy(t, n.API, "handshake_pressure") >= 25 })
	fmt.Fprint(c, "GET /connect?user=a HTTP/1.1\r\nHost: push.test\r\n\r\n")
	if got, err := bufio.NewReader(c).ReadString('\n'); got != "HTTP/1.1 200 OK\r\n" {
		t.Errorf("answered %q, %v", got, err)
	}
}

// TestTLSWithManyClients has pushctl open them all at once.
func TestTLSWithManyClients(t *testing.T) {
	t.Parallel()
	for _, own := range ownRecords {
		n, _, addr := startTLS(t, "--knob", "tls.own_records="+own)
		out := ctl(t, n, "bench", "soak", "--addr", addr, "--tls", "--ramp", "max", "--conns", "200", "--proto", "ws,sse,stream",
			"--rate", "500/s", "--for", "1s", "--allow-invalid")
		wantText(t, "bench soak", out, "{200, 0, ", "lost 0, duplicates 0, out of order 0")
	}
}

// TestTLSWithABrowser has a page hold each sort of connection by TLS.
func TestTLSWithABrowser(t *testing.T) {
	t.Parallel()
	b := openBrowser(t)
	for _, own := range ownRecords {
		n, _ := startTLSBoth(t, "--knob", "tls.own_records="+own, "--cors-allow-origins", b.site)
		at := "://" + n.client[1] + "/connect?user="
		ws, sse, stream := "ws "+own, "sse "+own, "stream "+own
		b.open("openWebSocket", ws, "wss"+at+"ws", []string{"push.v1"})
		b.open("openEventSource", sse, "https"+at+"sse", nil)
		b.open("openFetch", stream, "https"+at+"stream", nil)
		for client, user := range map[string]string{ws: "ws", sse: "sse", stream: "stream"} {
			b.told(client, "open", `"type":"hello"`)
			pushNumbers(t, n.API, user, 1, 20, false)
			for want := 1; want <= 20; want++ {
				if got := b.number(client); got != want {
					t.Fatalf("%s got %d, want %d", client, got, want)
				}
			}
		}
		cutOff(t, n.API, "sse") // it comes back by itself
		b.told(sse, `"code":4001`)
		b.next(sse, "open")
		pushNumbers(t, n.API, "sse", 21, 21, false)
		if got := b.number(sse); got != 21 {
			t.Errorf("back again, it got %d, want 21", got)
		}
	}
}

// TestTLSSlowClient: a client of another make does not read until its socket and the
// node's are full and its queue has dropped. It then gets each message or is told that
// it does not.
func TestTLSSlowClient(t *testing.T) {
	t.Parallel()
	for _, own := range ownRecords {
		n, ca, addr := startTLS(t, "--knob", "tls.own_records="+own, "--knob", "queue.messages_max=100")
		d := npmClients(t, "CA="+ca)
		openWS(d, "slow", "wss://"+addr+"/connect?user=slow")
		openWS(d, "quick", "wss://"+addr+"/connect?user=quick")
		d.do(map[string]any{"do": "pause", "client": "slow"})
		sent := 0
		for statsOf(t, n.API).DroppedBy["overflow"] < 50 {
			for range 100 {
				sent++
				m := numbered("slow", sent)
				m.Data = []byte(fmt.Sprintf(`{"n":%d,"more":"%s"}`, sent, strings.Repeat("x", 20_000)))
				if _, err := n.API.Send(t.Context(), m); err != nil {
					t.Fatal(err)
				}
			}
			pushNumbers(t, n.API, "quick", sent, sent, false)
			if got := d.number("quick"); got != sent {
				t.Fatalf("beside it a quick client got %d, want %d", got, sent)
			}
		}
		d.do(map[string]any{"do": "resume", "client": "slow"})
		gaps := 0
		for seq := 1; seq <= sent; {
			e := d.next("slow")
			var f struct {
				Type          string
				Seq, From, To int
			}
			if err := json.Unmarshal(e.Frame, &f); err != nil {
				t.Fatalf("%s: %v", e, err)
			}
			switch {
			case f.Type == "gap" && f.From == seq:
				seq = f.To + 1
				gaps++
			case f.Type == "" && f.Seq == seq && frameNumber(t, e.Frame) == seq:
				seq++
			default:
				t.Fatalf("%.100s, want number %d", e, seq)
			}
		}
		if gaps == 0 {
			t.Error("no gap was told")
		}
	}
}
