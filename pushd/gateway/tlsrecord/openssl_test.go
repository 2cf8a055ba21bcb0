//go:build integration

package tlsrecord

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// OpenSSL's client talks with a State: lines, new keys that it asks for ("K")
// and that it only tells of ("k"), new keys of ours, and the end ("Q").
func TestOpenSSL(t *testing.T) {
	openssl, err := exec.LookPath("openssl")
	if err != nil {
		t.Skip("no openssl")
	}
	eachSuite(t, func(t *testing.T, suite uint16) {
		cert, err := selfSigned()
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		served := make(chan error, 1)
		go func() { served <- upper(l, cert) }()

		// A minute is for an openssl that hangs.
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, openssl, "s_client", "-connect", l.Addr().String(), "-tls1_3", "-quiet",
			"-no_ign_eof", "-ciphersuites", tls.CipherSuiteName(suite))
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		cmd.Stderr = cmd.Stdout
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewReader(out)
		long := strings.Repeat("long ", 1500)
		for _, say := range [][2]string{
			{"first", "FIRST"}, {"K", "KEYUPDATE"}, {"second", "SECOND"}, {"k", "KEYUPDATE"}, {"third", "THIRD"},
			{"k", "KEYUPDATE"}, {"K", "KEYUPDATE"}, {long, strings.ToUpper(long)}, {"last", "LAST"},
		} {
			if _, err := io.WriteString(in, say[0]+"\n"); err != nil {
				t.Fatal(err)
			}
			var before []string
			for {
				got, err := lines.ReadString('\n')
				if err != nil {
					t.Fatalf("after %.20q: %v; openssl says %q", say[0], err, before)
				}
				if strings.TrimSpace(got) == strings.TrimSpace(say[1]) {
					break
				}
				before = append(before, got)
			}
		}
		if _, err := io.WriteString(in, "Q\n"); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("openssl: %v", err)
		}
		if err := <-served; err != io.EOF {
			t.Errorf("the connection ends with %v, want close_notify", err)
		}
	})
}

// upper answers one client in capitals. It reads in odd portions, and changes
// its keys after each answer.
func upper(l net.Listener, cert tls.Certificate) error {
	conn, err := l.Accept()
	if err != nil {
		return err
	}
	defer conn.Close()
	server := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{cert}})
	if err := server.Handshake(); err != nil {
		return err
	}
	var s State
	rest, err := s.Take(server)
	if err != nil {
		return err
	}
	c, ask := new(Ciphers), false
	for {
		plain, n, err := s.Open(c, rest)
		answer, sealErr := s.Seal(c, nil, bytes.ToUpper(plain))
		if err != nil {
			return err
		}
		if len(plain) > 0 && sealErr == nil {
			ask = !ask
			answer, sealErr = s.renew(c, answer, ask)
		}
		if sealErr != nil {
			return sealErr
		}
		if _, err := conn.Write(answer); err != nil {
			return err
		}
		rest = rest[n:]
		more := make([]byte, 1+rand.IntN(50))
		n, err = conn.Read(more)
		if err != nil {
			return err
		}
		rest = append(rest, more[:n]...)
	}
}
