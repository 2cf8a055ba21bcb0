package testdelivery

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"
)

// Report is the result of a check.
type Report struct {
	Problems []string       // the first few of each kind, as "kind: details"
	Counts   map[string]int // the problems by kind, and the permitted events that were seen
}

// examplesMax limits the problems of one kind in a report.
const examplesMax = 5

func (r *Report) problem(kind string, details func() string) {
	r.Counts[kind]++
	if r.Counts[kind] <= examplesMax {
		r.Problems = append(r.Problems, kind+": "+details())
	}
}

// Check finds losses, duplicates, wrong order, wrong recipients, delays and needless gaps.
func (h *History) Check() Report {
	k := h.newChecker()
	for i := range h.Clients {
		c := k.newClientCheck(i)
		c.checkArrivals()
		c.checkLosses()
		c.checkGaps()
	}
	k.checkInboxes()
	return k.report
}

type checker struct {
	*History
	report  Report
	byName  map[Name][]int    // message numbers
	reached map[delivery]bool // stored messages that a client has received
}

func (h *History) newChecker() *checker {
	k := &checker{History: h, report: Report{Counts: map[string]int{}}, byName: map[Name][]int{}, reached: map[delivery]bool{}}
	for number := range h.Messages {
		for _, name := range h.Messages[number].To {
			k.byName[name] = append(k.byName[name], number)
		}
	}
	return k
}

type delivery struct {
	message int
	name    Name
}

// clientCheck is the check of one client.
type clientCheck struct {
	*checker
	*Client
	number  int
	names   []Name // including everyone
	events  []event
	arrived map[int]int // the index of each message's first event
}

// event is a frame, or the start of a connection.
type event struct {
	Frame
	connection int
	start      bool
	needed     bool // a gap that reports a real loss
}

func (e *event) isMessage() bool { return !e.start && !e.Gap }

func (k *checker) newClientCheck(number int) *clientCheck {
	c := &clientCheck{checker: k, Client: &k.Clients[number], number: number, arrived: map[int]int{}}
	c.names = append([]Name{{}}, c.Names...)
	for i, conn := range c.Connections {
		if i > 0 {
			c.events = append(c.events, event{Frame: Frame{At: conn.From}, connection: i, start: true})
		}
		for _, f := range conn.Frames {
			c.events = append(c.events, event{Frame: f, connection: i})
		}
	}
	return c
}

// nameOf returns the name by which a message is addressed to the client.
func (c *clientCheck) nameOf(number int) (Name, bool) {
	if number < len(c.Messages) {
		for _, name := range c.names {
			if _, ok := slices.BinarySearch(c.byName[name], number); ok {
				return name, true
			}
		}
	}
	return Name{}, false
}

// firstAt returns the index of the first event at or after a time.
func (c *clientCheck) firstAt(at time.Duration) int {
	return sort.Search(len(c.events), func(i int) bool { return c.events[i].At >= at })
}

// reloads reports whether an event makes the application load the state of a name again.
func (c *clientCheck) reloads(e *event, name Name) bool {
	return e.Gap && (e.Name.isEveryone() || e.Name == name) || e.start && !c.Connections[e.connection].Resumed
}

// messageProblem reports a problem with a message, and shows the client's events around a time.
func (c *clientCheck) messageProblem(kind string, number int, at time.Duration) {
	c.report.problem(kind, func() string {
		return fmt.Sprintf("message %d (%v); %s", number, &c.Messages[number], c.describe(at))
	})
}

func (c *clientCheck) describe(at time.Duration) string {
	var parts []string
	i := c.firstAt(at)
	for _, e := range c.events[max(0, i-3):min(len(c.events), i+6)] {
		conn, text := c.Connections[e.connection], fmt.Sprint("message ", e.Message)
		switch {
		case e.Gap:
			text = fmt.Sprint("gap for ", e.Name)
		case e.start:
			text = fmt.Sprintf("hello (resumed %t)", conn.Resumed)
		}
		parts = append(parts, fmt.Sprintf("%v node %d %s", e.At, conn.Node, text))
	}
	return fmt.Sprintf("client %d %v saw: %s", c.number, c.Names, strings.Join(parts, ", "))
}
