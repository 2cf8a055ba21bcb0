//go:build integration

package probe

import (
	"encoding/json"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

func TestServiceRefuses(t *testing.T) {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(testprogram.ShortDir(t), "s")})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	f := func(fields, want string) {
		t.Helper()
		client, err := net.Dial("unix", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		io.WriteString(client, "{"+validFields+fields+"}\n")
		conn, err := l.AcceptUnix()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if Serve(t.Context(), conn, io.Discard) == nil {
			t.Fatalf("%s was served", fields)
		}
		var got frame[any]
		err = json.NewDecoder(client).Decode(&got)
		if err != nil || !strings.Contains(got.Error, want) {
			t.Errorf("%.40s: %q, %v, want %q", fields, got.Error, err, want)
		}
	}
	f(`,"pid":7`, "unknown field")
	f(`,"flame":"out.svg"`, "unknown field")
	f(`,"kind":"check"`, "unknown probe")
	f(`,"duration_ns":300000000001`, "at most 5m")
	f(`,"max_cpu":0`, "max_cpu")
	f(`,"interval_ns":1`, "interval")
	f(`,"kind":"cpu"`, "hertz")
	f(`,"kind":"lock"`, "no kind of lock")
	f(`,"by":"x"`, "use site")
	f(`,"min_ns":-1`, "min")
	f(`,"peers":[""]`, "peers")
	f(strings.Repeat(" ", pushdapi.ProbeRequestMax), "cannot read")
	self, err := FindAny(unix.Getpid())
	if err != nil {
		t.Skip(err)
	}
	self.Close()
	f(``, "the program is not")
	f(`,"keeper":true`, "the program is not")
}
