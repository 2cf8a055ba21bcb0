//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// defaultProxy starts a reverse proxy whose settings are its addresses, its files, and nothing else that affects a
// request.
type defaultProxy func(t *testing.T, dir, front, back string) *exec.Cmd

func unpacked(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("../../.tools", path))
	if err != nil {
		t.Fatal(err)
	}
	return tool(t, path)
}

func writeConfig(t *testing.T, dir, name, format string, args ...any) string {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, fmt.Appendf(nil, format, args...), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// defaultNginx has the lines that nginx needs for any WebSocket, and only for /connect.
func defaultNginx(t *testing.T, dir, front, back string) *exec.Cmd {
	return exec.Command(unpacked(t, "servers/usr/sbin/nginx"), "-p", dir, "-e", "stderr", "-c", writeConfig(t, dir, "nginx.conf", `
daemon off; master_process off; pid pid; events {}
http {
	access_log off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	server {
		listen %[1]s;
		location / { proxy_pass http://%[2]s; }
		location = /connect {
			proxy_pass http://%[2]s;
			proxy_http_version 1.1;
			proxy_set_header Upgrade $http_upgrade;
			proxy_set_header Connection upgrade;
		}
	}
}`, front, back))
}

func defaultHAProxy(t *testing.T, dir, front, back string) *exec.Cmd {
	return exec.Command(tool(t, "haproxy"), "-db", "-f", writeConfig(t, dir, "haproxy.cfg", "listen push\n mode http\n bind %s\n server node %s\n", front, back))
}

func defaultCaddy(t *testing.T, dir, front, back string) *exec.Cmd {
	return exec.Command(unpacked(t, "caddy/usr/bin/caddy"), "run", "--config", writeConfig(t, dir, "Caddyfile",
		"{\n admin off\n}\nhttp://%s {\n bind 127.0.0.1\n reverse_proxy %s\n}\n", front, back), "--adapter", "caddyfile")
}

func defaultTraefik(t *testing.T, dir, front, back string) *exec.Cmd {
	routes := writeConfig(t, dir, "routes.yaml", `
http:
  routers: {push: {rule: 'PathPrefix("/")', service: node}}
  services: {node: {loadBalancer: {servers: [{url: "http://%s"}]}}}
`, back)
	return exec.Command(unpacked(t, "traefik/bin/traefik"), "--entryPoints.web.address="+front, "--providers.file.filename="+routes,
		"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false")
}

// start runs the proxy in front of a port with the server API, and returns the proxy's address.
func (command defaultProxy) start(t *testing.T, back string) string {
	t.Helper()
	dir := shortDir(t)
	front, socket := listener(t)
	socket.Close()
	cmd := command(t, dir, front, back)
	cmd.Env = []string{"HOME=" + dir}
	p := testprogram.Run(t, cmd)
	testwait.For(patience).Every(20*time.Millisecond).Until(t, "the proxy forwards", func() bool {
		r, err := http.Get("http://" + front + "/v1/openapi.json")
		if err != nil {
			return false
		}
		r.Body.Close()
		return r.Header.Get("Pushfleet-Error") == "token"
	}, p.Log.String)
	return front
}

// pacedLink returns an address that forwards at most 8 KiB per millisecond to another address, like a network.
func pacedLink(t *testing.T, to string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() { // ends with the listener
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			go forwardPaced(near, to) // ends when either side closes
		}
	}()
	return l.Addr().String()
}

func forwardPaced(near net.Conn, to string) {
	defer near.Close()
	far, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer far.Close()
	go func() {
		defer far.(*net.TCPConn).CloseWrite()
		tick := time.Tick(time.Millisecond)
		for buf := make([]byte, 8<<10); ; <-tick {
			n, err := near.Read(buf)
			if _, failed := far.Write(buf[:n]); err != nil || failed != nil {
				return
			}
		}
	}()
	_, _ = io.Copy(near, far)
}
