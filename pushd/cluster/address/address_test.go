package address

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

func TestReserve(t *testing.T) {
	const ip = "127.0.74.5" // no other test listens here
	f := func(e Endpoint, listen, advertised, says string) {
		t.Helper()
		var log strings.Builder
		host, err := e.Host(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		r, err := e.Reserve(host, "", false, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			log.WriteString(err.Error())
			r = &Reservation{}
		} else {
			t.Cleanup(func() { r.Close() })
		}
		if r.Listen != listen || r.Advertised != advertised || !strings.Contains(log.String(), says) || says == "" && log.Len() > 0 {
			t.Errorf("%+v listens on %q, advertises %q and says %q", e, r.Listen, r.Advertised, log.String())
		}
	}
	f(Links(ip+":", "", false), ip+":7405", ip+":7405", "")
	f(Links(ip+":", "", false), ip+":7500", ip+":7500", "WARN")
	f(Links(ip+":7405", "", false), "", "", "choose another port with --fleet")
	f(Links(ip+":7405", "", true), ip+":7501", ip+":7501", "WARN")
	f(Links(ip+":", "gw.example:17405", false), "", "", "address already in use") // the mapping leads to the standard port
	f(Links(ip+":7001", "gw.example:17405", false), ip+":7001", "gw.example:17405", "")
	f(Replica("", "", Links(ip+":7001", "gw.example:17405", false)), ip+":7406", "gw.example:7406", "")
	f(Replica("", "", Links(ip+":7001", "", false)), ip+":7590", ip+":7590", "--fleet-replica")
	f(Replica(ip+":7002", "gw.example:17406", Links("", "", false)), ip+":7002", "gw.example:17406", "")
}

func TestRandomPortOfAnEarlierRelease(t *testing.T) {
	f := func(last string, inherited bool, want string) {
		t.Helper()
		ports := Links("", "", false).candidates("7405", last, inherited, false)
		if ports[0] != cmp.Or(want, "7405") || slices.Contains(ports, "0") {
			t.Errorf("after %s: %v", last, ports)
		}
	}
	f("10.0.0.1:41234", false, "")
	f("10.0.0.1:41234", true, "41234")
	f("10.0.0.1:7503", false, "7503")
}
