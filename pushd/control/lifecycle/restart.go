package lifecycle

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Restarter passes an operator's request for a restart to the process's main function.
type Restarter struct {
	state    *State
	note     func(timeline.Event)
	programs chan string
}

// NewRestarter returns a Restarter without a request.
func NewRestarter(state *State, note func(timeline.Event)) *Restarter {
	return &Restarter{state: state, note: note, programs: make(chan string, 1)}
}

// Request asks for a restart, if the installed binary accepts the current configuration. With dry, it only checks that.
func (r *Restarter) Request(ctx context.Context, by string, dry bool) error {
	refuse := func(text string) error {
		return &pushdapi.Error{Status: http.StatusConflict, Code: "restart", Message: text}
	}
	if !r.state.TryLock() {
		return refuse("an upgrade is in progress: try again when it has finished")
	}
	defer r.state.Unlock()
	if p := r.state.Phase(); p != Serving {
		return refuse("the node is " + p.String())
	}
	program, err := handover.Program()
	if err != nil {
		return refuse(err.Error())
	}
	output, err := exec.CommandContext(ctx, program, append([]string{"check-config"}, os.Args[1:]...)...).CombinedOutput()
	if err != nil {
		return refuse(fmt.Sprintf("the node would fail to start again (%v), so it was not restarted: %s", err, bytes.TrimSpace(output)))
	}
	if !dry && len(r.programs) == 0 {
		r.note(timeline.Event{Kind: timeline.KindNode, Text: "restart requested", By: by})
		r.programs <- program
	}
	return nil
}

// Requested yields the binary to start after the node has stopped.
func (r *Restarter) Requested() <-chan string { return r.programs }
