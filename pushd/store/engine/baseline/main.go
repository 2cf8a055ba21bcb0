// Command baseline uses JetStream as pushd does, for comparison in scripts/bench/fleet.sh. Each process embeds a
// server and reads the whole stream. It also takes lines of the form "SUBJECT DATA", publishes them, and responds with
// a line "stored" or "error" for each.
//
//	baseline CONFIG ADDRESS
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"runtime/debug"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: baseline CONFIG ADDRESS")
	}
	debug.SetGCPercent(200) // the default of gc.percent
	log.Fatal(run(os.Args[1], os.Args[2]))
}

func run(config, address string) error {
	js, err := startServer(config)
	if err != nil {
		return err
	}
	for err := readStream(js); err != nil; err = readStream(js) { // until the cluster has a leader
		time.Sleep(time.Second)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		publisher, err := listener.Accept()
		if err != nil {
			return err
		}
		go publish(js, publisher) // until the publisher disconnects
	}
}

func startServer(config string) (jetstream.JetStream, error) {
	options, err := server.ProcessConfigFile(config)
	if err != nil {
		return nil, err
	}
	s, err := server.NewServer(options)
	if err != nil {
		return nil, err
	}
	s.Start()
	conn, err := nats.Connect("", nats.InProcessServer(s))
	if err != nil {
		return nil, err
	}
	return jetstream.New(conn)
}

// readStream creates the stream with the default limits of pushd, and reads every message from this process's server.
func readStream(js jetstream.JetStream) error {
	ctx := context.Background()
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: 3, AllowDirect: true,
		MaxMsgsPerSubject: 101, MaxAge: 72 * time.Hour, MaxBytes: 4 << 30})
	if err != nil {
		return err
	}
	for {
		reader, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true})
		if err != nil {
			return err
		}
		if reader.CachedInfo().Cluster.Leader == js.Conn().ConnectedServerName() { // an unused consumer expires
			_, err = reader.Consume(func(jetstream.Msg) {}, jetstream.PullMaxMessages(1000))
			return err
		}
	}
}

// publish sends all lines that have arrived, and then waits for their confirmations.
func publish(js jetstream.JetStream, publisher net.Conn) {
	defer publisher.Close()
	in, out := bufio.NewReaderSize(publisher, 1<<20), bufio.NewWriter(publisher)
	for {
		var pending []jetstream.PubAckFuture
		for len(pending) == 0 || in.Buffered() > 0 {
			line, err := in.ReadBytes('\n')
			if err != nil {
				return
			}
			subject, data, _ := bytes.Cut(line[:len(line)-1], []byte(" "))
			future, err := js.PublishAsync(string(subject), data)
			if err != nil {
				return
			}
			pending = append(pending, future)
		}
		for _, future := range pending {
			select {
			case <-future.Ok():
				fmt.Fprintln(out, "stored")
			case <-future.Err():
				fmt.Fprintln(out, "error")
			}
		}
		if out.Flush() != nil {
			return
		}
	}
}
