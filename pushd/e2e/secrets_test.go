//go:build e2e

package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// TestSecretsStaySecret plants tokens and a key, uses them rightly and wrongly, and
// looks for them in all that a node tells, writes and records.
func TestSecretsStaySecret(t *testing.T) {
	t.Parallel()
	k, dir, token := makeKeys(t), shortDir(t), rand.Text()
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, keeperapi.FormatTokens([]keeperapi.Token{{Name: "shop", Role: keeperapi.RoleOperate, Hash: keeperapi.HashToken(token)}}), 0o600); err != nil {
		t.Fatal(err)
	}
	n := startPushd(t, append(k.flags, "--auth", "jwt", "--api", "127.0.0.1:0", "--api-tokens-file", tokens, "--state-dir", dir, "--log-level", "debug",
		"--knob", "recorder.trigger_sched=1us", "--knob", "recorder.burst=1s", "--knob", "recorder.trace=500ms")...)
	var at struct{ API string }
	if err := json.Unmarshal(n.logged("serving"), &at); err != nil {
		t.Fatal(err)
	}
	secrets := map[string]string{"the token of the API": token, "a client's key": string(k.hs256)}
	client := func(name, user string, life time.Duration) string {
		s := sign(t, jwt.SigningMethodHS256, k.hs256, user, life)
		secrets[name] = s[strings.LastIndexByte(s, '.')+1:]
		return s
	}
	said := map[string][]byte{}
	ask := func(url, bearer string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), "GET", url, nil)
		if err != nil {
			t.Fatal(err)
		}
		if bearer != "" {
			r.Header.Set("Authorization", "Bearer "+bearer)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		name, _, _ := strings.Cut(url, "?")
		said[name+" "+bearer[:min(2, len(bearer))]] = body
	}

	ctx, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	tee, err := n.API.Tee(ctx, pushdapi.TeeQuery{Sample: 100, Redact: teewire.RedactOff})
	if err != nil {
		t.Fatal(err)
	}
	mirrored := make(chan []byte, 1)
	go func() { b, _ := io.ReadAll(tee); mirrored <- b }() // ends with the tee

	connect := "http://" + n.client[0] + "/connect?poll=1&wait=0s"
	ask(connect+"&token="+client("a token in a URL", "ann", time.Hour), "")
	ask(connect, client("a token in a header", "bob", time.Hour))
	ask(connect, client("an expired token", "eve", -time.Hour))
	api := "http://" + at.API
	ask(api+"/v1/stats?token="+token, "")
	ask(api+"/v1/stats", token+"x")
	for _, path := range []string{"/v1/stats", "/v1/top", "/v1/closed", "/v1/knobs", "/v1/version", "/metrics", "/v1/tap", "/v1/rec", "/v1/rec/bundles", "/debug/pprof/goroutine"} {
		ask(api+path, token)
	}
	var bundles []pushdapi.RecBundle
	eventually(t, "a bundle is saved", func() bool {
		bundles, err = n.API.RecBundles(t.Context())
		return err == nil && len(bundles) > 0
	})
	var bundle bytes.Buffer
	if _, err := n.API.RecBundle(t.Context(), bundles[0].ID, &bundle); err != nil {
		t.Fatal(err)
	}
	for name, text := range unpack(t, &bundle) {
		said["bundle "+name] = text
	}
	if err := n.API.StopTee(t.Context()); err != nil {
		t.Fatal(err)
	}
	said["the tee"], said["the log"] = <-mirrored, []byte(n.text())
	err = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			said[path], err = os.ReadFile(path)
		}
		if errors.Is(err, os.ErrNotExist) { // a temporary file that was renamed meanwhile
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(said["the log"], []byte("request refused")) || len(said["the tee"]) < 100 || len(said) < 25 {
		t.Errorf("%d texts, of the tee %d bytes: there is too little to look at", len(said), len(said["the tee"]))
	}
	for where, text := range said {
		for what, secret := range secrets {
			if bytes.Contains(text, []byte(secret)) {
				t.Errorf("%s shows %s", where, what)
			}
		}
	}
}

// unpack returns the files of a bundle, those that are packed themselves unpacked.
func unpack(t *testing.T, r io.Reader) map[string][]byte {
	t.Helper()
	z, err := gzip.NewReader(r)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]byte{}
	for files := tar.NewReader(z); ; {
		h, err := files.Next()
		if err == io.EOF {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(files)
		if err != nil {
			t.Fatal(err)
		}
		if inner, err := gzip.NewReader(bytes.NewReader(text)); err == nil {
			if text, err = io.ReadAll(inner); err != nil {
				t.Fatal(err)
			}
		}
		out[h.Name] = text
	}
}
