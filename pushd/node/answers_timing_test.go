//go:build integration

package node_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

const (
	chunksPerSecond = 50
	chunksPerRound  = 5 * chunksPerSecond
)

// BenchmarkAnswers streams answers through three nodes, each to a group with one member, and in alternating rounds the same
// texts as plain group messages. The CPU time is that of the whole process, with the publishers and the members.
func BenchmarkAnswers(b *testing.B) {
	for _, answers := range []int{30, 1000} {
		b.Run(fmt.Sprint("answers=", answers), func(b *testing.B) {
			load := newAnswerLoad(b, answers)
			results := map[string]*roundResult{"plain": {}, "chunk": {}}
			for b.Loop() {
				for _, kind := range []string{"plain", "chunk", "chunk", "plain"} {
					load.round(kind == "chunk", results[kind])
				}
			}
			for kind, r := range results {
				slices.Sort(r.delays)
				b.ReportMetric(float64(r.cpu.Microseconds())/float64(len(r.delays)), kind+"-cpu-µs")
				b.ReportMetric(float64(len(r.delays))/r.took.Seconds(), kind+"s/s")
				b.ReportMetric(r.delays[len(r.delays)/2].Seconds()*1000, kind+"-p50-ms")
				b.ReportMetric(r.delays[len(r.delays)*99/100].Seconds()*1000, kind+"-p99-ms")
			}
			b.ReportMetric(float64(results["chunk"].cpu)/float64(results["plain"].cpu), "cpu-ratio")
		})
	}
}

type roundResult struct {
	cpu, took time.Duration
	delays    []time.Duration
}

type answerLoad struct {
	b       *testing.B
	nodes   []*testnode.Node
	answers int
	rounds  int
	began   time.Time

	mu     sync.Mutex
	delays []time.Duration
	others int // the messages without a time, which begin and end a round
}

func newAnswerLoad(b *testing.B, answers int) *answerLoad {
	l, keepers := &answerLoad{b: b, answers: answers, began: time.Now()}, testkeeper.Start(b, 1, nil)
	for _, name := range []string{"a", "b", "c"} {
		l.nodes = append(l.nodes, testnode.Start(b, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Loops = name, keepers.Addresses(), "127.0.0.1:0", 1
		}))
	}
	testwait.For(time.Minute).Until(b, "the nodes are linked", func() bool {
		return !slices.ContainsFunc(l.nodes, func(n *testnode.Node) bool { return linked(n) < 2 })
	})
	for i := range answers {
		response, err := http.Get(fmt.Sprintf("http://%s/connect?user=u%d&subscribe=g%d", l.nodes[i/3%3].Client(), i, i))
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { response.Body.Close() })
		go l.receive(response.Body) // ends with the connection
	}
	return l
}

// receive notes the delay of each text, which is the time of its publish.
func (l *answerLoad) receive(stream io.Reader) {
	for lines := bufio.NewScanner(stream); lines.Scan(); {
		_, data, isMessage := bytes.Cut(lines.Bytes(), []byte(`"data":"`))
		sent, err := strconv.ParseInt(string(bytes.TrimSuffix(data, []byte(` "}`))), 10, 64)
		l.mu.Lock()
		if err == nil {
			l.delays = append(l.delays, time.Since(l.began)-time.Duration(sent))
		} else if isMessage {
			l.others++
		}
		l.mu.Unlock()
	}
}

func processTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// round includes the start and the end of the answers in the CPU time, but not in the rate and the delays.
func (l *answerLoad) round(chunks bool, result *roundResult) {
	l.rounds++
	cpu := processTime()
	await := func(what string, ok func() bool) {
		testwait.For(time.Minute).Until(l.b, what, func() bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			return ok()
		})
	}
	l.publish(chunks, 1, 1, func() string { return "begin" })
	await("the first messages", func() bool { return l.others >= l.answers })
	began := time.Now()
	l.publish(chunks, 2, chunksPerRound+1, func() string { return fmt.Sprint(int64(time.Since(l.began)), " ") })
	await("all messages", func() bool { return len(l.delays) >= l.answers*chunksPerRound })
	result.took += time.Since(began)
	l.publish(chunks, chunksPerRound+2, chunksPerRound+2, func() string { return "end" })
	await("the last messages", func() bool { return l.others >= 3*l.answers || !chunks && l.others >= 2*l.answers })
	result.cpu += processTime() - cpu
	l.mu.Lock()
	defer l.mu.Unlock()
	result.delays, l.delays, l.others = append(result.delays, l.delays...), nil, 0
}

// publish sends the messages with some numbers to all groups, through one stream to each node.
func (l *answerLoad) publish(chunks bool, from, to int, text func() string) {
	var all sync.WaitGroup
	for first, n := range l.nodes {
		body, lines := io.Pipe()
		all.Go(func() {
			defer lines.Close()
			began := time.Now()
			for number := from; number <= to; number++ {
				time.Sleep(time.Until(began.Add(time.Duration(number-from) * time.Second / chunksPerSecond)))
				var batch []byte
				for i, data := first, text(); i < l.answers; i += len(l.nodes) {
					batch = fmt.Appendf(batch, `{"group":"g%d","data":%q`, i, data)
					if chunks {
						batch = fmt.Appendf(batch, `,"id":"r%d","append":true,"chunk":%d,"done":%t`, l.rounds, number, data == "end")
					}
					batch = append(batch, "}\n"...)
				}
				_, _ = lines.Write(batch) // the request reports the error
			}
		})
		all.Go(func() {
			response, err := http.Post("http://"+n.PrivateAddr()+"/v1/publish", "application/x-ndjson", body)
			if err != nil {
				l.b.Error(err)
				return
			}
			defer response.Body.Close()
			if result, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
				l.b.Errorf("%s", result)
			}
		})
	}
	all.Wait()
}
