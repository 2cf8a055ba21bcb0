package config

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/settings"
)

func TestCutOffs(t *testing.T) {
	const file = "listen = [':7400']\nrequire_config = ['token_keys']\nauth.mode = 'jwt'\nstate_dir = '/state'\nadmin_socket = '/admin.sock'"
	load := reloader(nil, settings.World{Getenv: func(string) string { return "" }, ReadFile: func(path string) ([]byte, error) {
		if path != FileDefault {
			return nil, fs.ErrNotExist
		}
		return []byte(file), nil
	}})
	f := func(before, after string, want ...string) {
		t.Helper()
		old, err := load([]byte(before))
		next, nextErr := load([]byte(after))
		if err != nil || nextErr != nil {
			t.Fatal(err, nextErr)
		}
		got := old.CutOffs(&next)
		if len(got) != len(want) {
			t.Fatalf("%q to %q: got %q, want %q", before, after, got, want)
		}
		for i := range want {
			if !strings.Contains(got[i], want[i]) {
				t.Errorf("%q to %q: got %q, want %q", before, after, got[i], want[i])
			}
		}
	}
	const https, cors = "listen_tls = [':443']\nlisten = ['127.0.0.1:7400']\napi.on_client_port = true\n", "cors.allow_origins = ['https://app.example.com']\n"
	f(https, cors, "HTTPS closes on [::]:443 (listen_tls)", "plain HTTP opens to other machines on [::]:7400", "back ends can no longer")
	f(https, https+cors)
	f("", https, "plain HTTP closes on [::]:7400")
	f("listen = ['192.0.2.1:7400']", "")
	f(cors, "cors.allow_origins = ['https://*.example.com']")
	f(cors, "", "pages from https://app.example.com")
	f("listen_proxy = [':7402']\nproxy_trusted = ['10.0.0.0/8']", "listen_proxy = [':7402']", "proxies at 10.0.0.0/8")
	f("", "auth.jwt.audience = 'web'", "without the audience web")
	f("auth.jwt.audience = 'web'", "auth.jwt.audiences = ['web', 'app']")
	f("auth.jwt.audience = 'web'", "auth.jwt.audience = 'app'", "for the audience web")
	f("auth.jwt.audience = 'web'", "", "no audience is left")
	f("auth.jwt.issuer = 'a'", "auth.jwt.issuer = 'b'", "other than b")
	f(cors+"auth.jwt.cookie = 'push'", cors, "the cookie push")
	f("auth.jwt.claims = ['sub=uid']", "", "other claims")
}

func TestOverriddenSettings(t *testing.T) {
	env := map[string]string{"PUSHD_CORS_ALLOW_ORIGINS": "https://env.test"}
	load := reloader([]string{"--listen", "127.0.0.1:7500", "--state-dir", "/state"}, settings.World{Getenv: func(name string) string { return env[name] },
		ReadFile: func(string) ([]byte, error) { return nil, fs.ErrNotExist }})
	f := func(before, after, want string) {
		t.Helper()
		next, err := load([]byte(after))
		got := strings.Join(next.Overridden([]byte(before), []byte(after)), "\n")
		if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q to %q: got %q, want %q: %v", before, after, got, want, err)
		}
	}
	const cors = "cors.allow_origins = ['https://a.test']\n"
	f("", cors, "cors.allow_origins has no effect, because PUSHD_CORS_ALLOW_ORIGINS overrides it")
	f(cors, "", "PUSHD_CORS_ALLOW_ORIGINS")
	f("", "listen = ['127.0.0.1:7400']", "because --listen overrides it")
	f(cors, cors+"presence.groups = ['a']", "")
}
