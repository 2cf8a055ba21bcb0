//go:build e2e && long

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrights"
)

// scriptLine goes to or comes from testdata/devices.mjs.
type scriptLine struct {
	Type   string            `json:"type"`
	Device int               `json:"device,omitempty"`
	Ref    int               `json:"ref,omitempty"`
	Group  string            `json:"group,omitempty"`
	Text   string            `json:"text,omitempty"`
	Grant  *testrights.Grant `json:"grant,omitempty"`
}

// libraryScript is a process of Node with any number of devices.
type libraryScript struct {
	stop func()

	mu      sync.Mutex
	input   *json.Encoder
	results []chan string // by Ref - 1
	devices []*libraryDevice
}

func startLibraryScript(t *testing.T) *libraryScript {
	cmd := exec.CommandContext(t.Context(), "node", "testdata/devices.mjs")
	cmd.Stderr = os.Stderr
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	s := &libraryScript{input: json.NewEncoder(input), stop: sync.OnceFunc(func() {
		input.Close()
		_ = cmd.Wait() // the end of the test may have killed it
	})}
	t.Cleanup(s.stop)
	go s.read(json.NewDecoder(output)) // ends with the process
	return s
}

func (s *libraryScript) read(output *json.Decoder) {
	for l := (scriptLine{}); output.Decode(&l) == nil; l = (scriptLine{}) {
		s.mu.Lock()
		results, devices := s.results, s.devices
		s.mu.Unlock()
		if l.Type == "result" {
			results[l.Ref-1] <- l.Text
		} else {
			devices[l.Device-1].take(l)
		}
	}
}

func (s *libraryScript) call(ctx context.Context, l scriptLine) (string, error) {
	result := make(chan string, 1)
	s.mu.Lock()
	s.results = append(s.results, result)
	l.Ref = len(s.results)
	err := s.input.Encode(l)
	s.mu.Unlock()
	if err != nil {
		return "", err
	}
	select {
	case text := <-result:
		return text, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (s *libraryScript) newDevice(ctx context.Context, app testrights.App) *libraryDevice {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := &libraryDevice{ctx: ctx, script: s, app: app, number: len(s.devices) + 1}
	s.devices = append(s.devices, d)
	return d
}

// libraryDevice implements testrights.Client.
type libraryDevice struct {
	ctx    context.Context
	script *libraryScript
	app    testrights.App
	number int
	open   atomic.Bool
}

func (d *libraryDevice) take(l scriptLine) {
	switch l.Type {
	case "token":
		go func() { // some issuers are slow
			l.Text = d.app.Token(l.Group)
			d.script.mu.Lock()
			defer d.script.mu.Unlock()
			_ = d.script.input.Encode(l) // the next call reports a broken pipe
		}()
	case "message":
		d.app.Message(l.Text)
	case "deleted":
		d.app.Deleted(l.Group, l.Text)
	case "gap":
		d.app.Log("has the gap %s %s", l.Text, l.Group)
		d.app.Gap(l.Group, l.Text)
	case "state":
		d.open.Store(l.Text == "open")
		d.app.Log("is %s", l.Text)
	default:
		d.app.Log("%s", l.Text)
	}
}

func (d *libraryDevice) do(ctx context.Context, l scriptLine) error {
	l.Device = d.number
	switch failure, err := d.script.call(ctx, l); {
	case err != nil || failure == "":
		return err
	case failure == "refused":
		return testrights.ErrRefused
	default:
		return errors.New(failure)
	}
}

func (d *libraryDevice) Connect(ctx context.Context, address string) error {
	return d.do(ctx, scriptLine{Type: "connect", Text: address})
}

func (d *libraryDevice) Leave() { _ = d.do(d.ctx, scriptLine{Type: "leave"}) }

func (d *libraryDevice) Connected() bool { return d.open.Load() }

func (d *libraryDevice) Subscribe(ctx context.Context, group string) error {
	return d.do(ctx, scriptLine{Type: "subscribe", Group: group})
}

func (d *libraryDevice) Unsubscribe(ctx context.Context, group string) error {
	return d.do(ctx, scriptLine{Type: "unsubscribe", Group: group})
}
