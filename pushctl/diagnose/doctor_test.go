package diagnose

import (
	"bytes"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/doctor"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// cramped is a machine with a limit that stops and one that warns.
func cramped() doctor.System {
	return doctor.System{Clock: func() (bool, time.Duration, error) { return true, 0, nil }, Root: fstest.MapFS{
		"proc/meminfo":                     {Data: []byte("MemAvailable: 12000000 kB\nSwapTotal: 0 kB\n")},
		"proc/sys/fs/nr_open":              {Data: []byte("1048576\n")},
		"lib/systemd/system/pushd.service": {Data: []byte("[Service]\nLimitNOFILE=65536\n")},
		"proc/sys/net/core/somaxconn":      {Data: []byte("128\n")},
	}}
}

func TestDoctorScreen(t *testing.T) {
	r := doctor.Examine(cramped(), 200_000, false)
	r.Findings = r.Findings[:6]
	got := strings.Join(doctorScreen(&r, "gw-1", table.Style{}), "\n")
	const want = `200,000 connections on gw-1 need 1.8 GB and 200,512 file descriptors

         CHECK               HAVE                      NEED
stop     descriptors         65,536, in pushd.service  200,512
warn     net.core.somaxconn  128                       4,096
unknown  fs.file-max         –
fine     memory              12 GB free                1.8 GB
fine     fs.nr_open          1,048,576                 200,512
fine     processors          –

descriptors: each connection needs a file descriptor; if the limit cannot be
  raised, --unshare-files gives each event loop its own descriptor table

net.core.somaxconn: when many clients reconnect at once, the clients beyond this
  limit wait seconds before they retry

fs.file-max: /proc/sys/fs/file-nr cannot be read

Suggested changes (nothing has been changed):

  /etc/systemd/system/pushd.service.d/limits.conf
    [Service]
    LimitNOFILE=262144
  then: systemctl daemon-reload && systemctl restart pushd

  /etc/sysctl.d/90-pushfleet.conf
    net.core.somaxconn = 65535
  then: sysctl --system`
	if got != want {
		t.Errorf("screen\n%s\nwant\n%s", got, want)
	}
}

func TestDoctorFailsWhenSomethingStops(t *testing.T) {
	f := func(conns int64, format, want, wantErr string) {
		t.Helper()
		var out bytes.Buffer
		o := &app.Options{Env: &app.Env{Out: &out}, Format: format}
		err := examine(o, cramped(), conns, false)
		if (err == nil) != (wantErr == "") || err != nil && (!strings.Contains(err.Error(), wantErr) || app.ExitCode(err) != app.ExitFailed) {
			t.Errorf("%d: %v, want %q", conns, err, wantErr)
		}
		if !strings.Contains(out.String(), want) {
			t.Errorf("%d: %q is not in\n%s", conns, want, out.String())
		}
	}
	f(1000, "table", "1,000 connections on this machine", "")
	f(1000, "json", `"stops": 0`, "")
	f(200_000, "json", `"line": "LimitNOFILE=262144"`, "1 limit prevents this machine from holding 200,000 connections")
	f(200_000, "csv", "descriptors,stop,", "1 limit prevents")
	f(16_000_000, "table", "Suggested changes", "limits prevent this machine")
}

func TestParsePlan(t *testing.T) {
	f := func(text string, want int64) {
		t.Helper()
		got, err := parsePlan(text)
		if got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %d, %v, want %d", text, got, err, want)
		}
	}
	f("100000", 100_000)
	f("100,000", 100_000)
	f("200k", 200_000)
	f("1m", 1_000_000)
	f("1.5M", 1_500_000)
	f("0", 0)
	f("-1", 0)
	f("many", 0)
	f("1000m", 0)
	f("NaN", 0)
}

func TestDoctorLooksAtThisMachine(t *testing.T) {
	var out, errs bytes.Buffer
	e := app.Host()
	e.Out, e.Err = &out, &errs
	if code := app.Run([]string{"doctor", "--conns", "10", "-o", "json"}, e, Doctor); code != app.ExitFine && code != app.ExitFailed || !strings.Contains(out.String(), `"check": "memory"`) {
		t.Errorf("exit %d\n%s%s", code, out.String(), errs.String())
	}
	if code := app.Run([]string{"doctor", "--conns", "x"}, e, Doctor); code != app.ExitUsage {
		t.Errorf("exit %d for a wrong number", code)
	}
}
