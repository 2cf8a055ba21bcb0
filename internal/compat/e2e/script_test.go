//go:build e2e

package e2e

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// scriptFile explains its own syntax.
const scriptFile = "../testdata/script.txt"

type script struct {
	steps  []step
	varies []string // fields whose values differ from run to run
}

type step struct {
	line       int
	verb, rest string
	changed    []string // prefixes of the intended differences
}

func readScript(t *testing.T) *script {
	text, err := os.ReadFile(scriptFile)
	if err != nil {
		t.Fatal(err)
	}
	s := new(script)
	for i, line := range strings.Split(string(text), "\n") {
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch verb {
		case "", "#":
		case "varies":
			s.varies = append(s.varies, strings.Fields(rest)...)
		case "changed":
			last := &s.steps[len(s.steps)-1]
			last.changed = append(last.changed, rest)
		default:
			s.steps = append(s.steps, step{line: i + 1, verb: verb, rest: rest})
		}
	}
	return s
}

// An outcome is what a program would see of a step, as a JSON object.
type outcome = map[string]any

// run starts a node, and returns the outcomes of the steps.
func (s *script) run(t *testing.T, programs string) []outcome {
	flags := slices.Concat(storeFlags, []string{"--knob", "publish.wait=30s"}) // the counts are final, also on a busy machine
	r := &runner{Node: testprogram.Start(t, programs, "", flags...), programs: programs, clients: map[string]*testprogram.Client{}}
	var outcomes []outcome
	for _, step := range s.steps {
		outcomes = append(outcomes, r.do(step))
	}
	return outcomes
}

// runner runs steps against one node.
type runner struct {
	*testprogram.Node
	programs string
	clients  map[string]*testprogram.Client
}

func (r *runner) do(s step) outcome {
	first, rest, _ := strings.Cut(s.rest, " ")
	switch s.verb {
	case "GET", "POST", "PUT", "PATCH", "DELETE":
		return r.request(&r.HTTP, s.verb, "http://node"+first, rest)
	case "poll":
		return r.request(&http.Client{Timeout: time.Minute}, "GET", "http://"+r.ClientAddress()+"/connect?"+s.rest, "")
	case "await":
		r.Eventually(s.rest, func() bool { return strings.Contains(r.Call("GET", first, ""), rest) })
	case "dial":
		r.clients[first] = r.Dial(rest)
		return r.takeFrames(first)
	case "say":
		r.clients[first].Send(rest)
	case "read":
		r.clients[first].Until(rest)
		return r.takeFrames(first)
	case "close":
		r.clients[first].Close()
	case "fill":
		r.fill(first)
	case "pushctl":
		return r.pushctl(strings.Fields(s.rest))
	default:
		r.T.Fatalf("%s:%d: unknown step %q", scriptFile, s.line, s.verb)
	}
	return nil
}

func (r *runner) request(client *http.Client, method, url, body string) outcome {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		r.T.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		r.T.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		r.T.Fatal(err)
	}
	return outcome{"status": response.StatusCode, "content-type": response.Header.Get("Content-Type"), "body": documents(string(text))}
}

func (r *runner) takeFrames(name string) outcome {
	c := r.clients[name]
	isPing := func(frame string) bool { return strings.HasPrefix(frame, `{"type":"ping"`) } // may come at any time
	frames := documents(strings.Join(slices.DeleteFunc(c.Frames, isPing), "\n"))
	c.Frames = nil
	return outcome{"frames": frames}
}

// fill stores a number of messages, 100 for each user.
func (r *runner) fill(number string) {
	count, err := strconv.Atoi(number)
	if err != nil {
		r.T.Fatal(err)
	}
	var users []string
	for i := range count / 100 {
		users = append(users, fmt.Sprintf(`"filler-%04d"`, i))
	}
	for i := range 100 {
		message := fmt.Sprintf(`{"users":[%s],"class":"stored","id":"fill-%d","data":1}`, strings.Join(users, ","), i)
		r.Eventually("the store takes the messages", func() bool { return strings.Contains(r.Call("POST", "/v1/send", message), `"stored"`) })
	}
}

// pushctl keeps only the output that is meant for programs: the exit status, JSON, and the header of CSV.
func (r *runner) pushctl(args []string) outcome {
	ctx, cancel := context.WithTimeout(r.T.Context(), time.Minute)
	defer cancel()
	cmd := r.Command(ctx, r.programs, append([]string{"--timeout", "1m"}, args...)...)
	var stdout, stderr strings.Builder
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); cmd.ProcessState == nil || ctx.Err() != nil {
		r.T.Fatalf("pushctl %v: %v\n%s", args, err, &stderr)
	}
	exit := cmd.ProcessState.ExitCode()
	if args[0] == "status" && exit == 1 { // a busy machine is a problem that it rightly reports
		exit = 0
	}
	if !slices.Contains(args, "csv") {
		return outcome{"exit": exit, "stdout": documents(stdout.String()), "stderr": documents(stderr.String())}
	}
	header, err := csv.NewReader(strings.NewReader(stdout.String())).Read()
	if err != nil {
		r.T.Errorf("pushctl %v prints no CSV: %v\n%s", args, err, &stderr)
	}
	return outcome{"exit": exit, "csv": columns(header)}
}

// documents returns the JSON objects and arrays that begin a line of the text.
func documents(text string) []any {
	found := []any{}
	for text != "" {
		var document any
		decoder := json.NewDecoder(strings.NewReader(text))
		if strings.ContainsAny(text[:1], "{[") && decoder.Decode(&document) == nil {
			found = append(found, document)
			text = text[decoder.InputOffset():]
		}
		_, text, _ = strings.Cut(text, "\n")
	}
	return found
}
