//go:build integration

package drive

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func withTLS(t *testing.T, c *testnode.Config) {
	files := tlstest.New(t).Issue(t.TempDir(), "localhost")
	c.ListenTLS = []string{"127.0.0.1:0"}
	c.TLS.Certs = []string{files.Cert}
	c.TLS.Keys = []string{files.Key}
}

func TestShadowDoesTheWorkOfProduction(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	keys := filepath.Join(t.TempDir(), "keys.json")
	err := os.WriteFile(keys, fmt.Appendf(nil, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, base64.RawURLEncoding.EncodeToString(public)), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	production := testnode.Start(t, func(c *testnode.Config) {
		withTLS(t, c)
		c.Auth, c.JWT.Keys = "jwt", keys
	})
	lab := shadow(t, func(c *testnode.Config) { withTLS(t, c) })
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	browser := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)}}
	connect := func(origin, user string) (token string) {
		claims := jwt.MapClaims{"sub": user, "groups": []string{"of-" + user}, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
		token, _ = jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(private)
		request, _ := http.NewRequestWithContext(ctx, "GET", origin+"/connect?token="+token, nil)
		response, err := browser.RoundTrip(request)
		if err != nil || response.StatusCode != 200 {
			t.Fatal(response, err)
		}
		return token
	}
	secure := "https://" + production.Stats().ClientsTLS[0]
	connect(secure, "ann")
	connect("http://"+production.Client(), "bob")

	d, err := New(Options{Shadow: lab.API, Production: production.API, Amplify: 3, Measure: true, ConnsMax: 100, LateMax: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	d.StartMessages()
	stream, err := production.API.Tee(ctx, pushdapi.TeeQuery{Sample: 100, Redact: teewire.RedactOff})
	if err != nil {
		t.Fatal(err)
	}
	var mirrored bytes.Buffer
	running.Go(func() { _ = d.Run(ctx, teewire.NewReader(teewire.NewStream(io.TeeReader(stream, &mirrored)))) })
	testwait.For(time.Minute).Until(t, "the first clients have tickets", func() bool { return d.Counts().Sockets == 6 })
	token := connect(secure, "cy")
	lab.Eventually("handshakes, tokens and groups", func(s *pushdapi.Stats) bool {
		return s.Work.Handshakes == 6 && s.Work.Resumed == 3 && s.Work.Tokens == 9 && s.Work.Signatures == 9 && s.Groups == 9
	})

	expect := func(what string, err error, requests, delivered uint64) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		lab.Eventually(what, func(s *pushdapi.Stats) bool { return s.Work.Requests == requests && s.Work.Delivered == delivered })
	}
	const line = `{"user":"bob","data":1}` + "\n"
	_, err = production.API.Send(ctx, pushdapi.Send{Group: "of-ann", Data: []byte("1")})
	expect("single requests", err, 3, 3)
	_, err = production.API.PublishBatch(ctx, []byte(strings.Repeat(line, 10)))
	expect("batches", err, 6, 33)
	publisher := production.API.Publish(ctx, false, nil)
	_ = publisher.SendLine([]byte(line))
	_, err = publisher.Close()
	expect("a stream", err, 6, 36)

	stop()
	running.Wait()
	if strings.Contains(mirrored.String(), token[len(token)-20:]) {
		t.Error("a token has left production")
	}
}
