package outside

import (
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// BenchmarkTop measures "top --pid -w" for 10,000 connections of this process:
// the CPU time of a sample with its table, and the interval that the default of
// --max-cpu, 2 % of a core, then allows. The connections are
// idle, or each receives a message between two samples. It needs 20,100 open
// files; with fewer it uses fewer connections, and reports their number.
func BenchmarkTop(b *testing.B) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		b.Fatal(err)
	}
	l := listen(b)
	accepted := make([]net.Conn, min(10_000, (limit.Cur-100)/2))
	for i := range accepted {
		_, accepted[i] = connect(b, l)
	}
	for _, load := range []string{"idle", "busy"} {
		b.Run(load, func(b *testing.B) {
			o, err := observe(sockets.Selector{PID: os.Getpid(), Ports: []uint16{portOf(l)}}, live)
			if err != nil {
				b.Fatal(err)
			}
			defer o.server.Close()
			var used, elapsed, every time.Duration
			for b.Loop() {
				for i := 0; load == "busy" && i < len(accepted); i++ {
					if _, err := accepted[i].Write([]byte("news")); err != nil {
						b.Fatal(err)
					}
				}
				if err := o.pause(b.Context(), every, 0); err != nil { // caches cool down, as in real use
					b.Fatal(err)
				}
				if err := o.take(); err != nil {
					b.Fatal(err)
				}
				doc := topDoc{summary: o.summary(), Rows: o.top(topQuery{by: "wait", n: 20})}
				doc.lines("", time.Second, false, table.Style{})
				cost := ownCPU() - o.cpu // without the writes above
				every = interval(time.Second, cost, 0.02)
				used, elapsed = used+cost, elapsed+every
			}
			b.ReportMetric(1000*used.Seconds()/float64(b.N), "cpu-ms/sample")
			b.ReportMetric(elapsed.Seconds()/float64(b.N), "s/refresh")
			b.ReportMetric(float64(o.current.connections), "connections")
		})
	}
}
