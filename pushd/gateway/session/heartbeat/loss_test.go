package heartbeat

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSocketLoss(t *testing.T) {
	f := func(info unix.TCPInfo, lossy, stuck bool) {
		t.Helper()
		var s socketLoss
		s.update(&info, 1)
		if s.lossy(1) != lossy || s.stuck != stuck {
			t.Errorf("got %+v, want lossy %v, stuck %v", s, lossy, stuck)
		}
		info.Retransmits = 0
		s.update(&info, 1+lossyMS)
		if s.lossy(1 + lossyMS) {
			t.Error("an old loss still counts")
		}
	}
	f(unix.TCPInfo{Data_segs_out: 20, Total_retrans: 2}, true, false)
	f(unix.TCPInfo{Data_segs_out: 2, Total_retrans: 1}, false, false)
	f(unix.TCPInfo{Data_segs_out: 1000, Total_retrans: 20}, false, false)
	f(unix.TCPInfo{Data_segs_out: 20, Total_retrans: 5, Dsack_dups: 5}, false, false)
	f(unix.TCPInfo{Data_segs_out: 20, Total_retrans: 5, Rwnd_limited: 1}, false, false)
	f(unix.TCPInfo{Data_segs_out: 5, Total_retrans: 3, Retransmits: 3, Bytes_retrans: 300}, true, false)
	f(unix.TCPInfo{Data_segs_out: 5, Total_retrans: 3, Retransmits: 3, Bytes_retrans: 3 * 1448}, true, true)
}
