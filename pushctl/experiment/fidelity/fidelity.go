// Package fidelity compares a shadow's work with that of production, and says in which direction a result that was
// measured on the shadow may be wrong.
package fidelity

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/security/keykind"
)

// Span is a node's work at two times.
type Span struct{ From, To teewire.Work }

// Add extends the span to a later reading. It keeps the peak of the connections, because a shadow's last reading may
// follow the end of its clients.
func (s *Span) Add(w teewire.Work) {
	if w.Known() {
		s.From = cmp.Or(s.From, w)
		w.Connections = max(w.Connections, s.To.Connections)
		s.To = w
	}
}

func (s Span) seconds() float64 { return s.To.Seconds - s.From.Seconds }

func (s Span) rate(count func(*teewire.Work) uint64) float64 {
	return max(float64(count(&s.To))-float64(count(&s.From)), 0) / s.seconds()
}

func (s Span) cores() float64 { return (s.To.CPUSeconds - s.From.CPUSeconds) / s.seconds() }

// Input is the work of both nodes in about the same time.
type Input struct {
	Production, Shadow Span
	Share              float64 // of production's users in the sample, from 0 to 1
	Copies             int     // of each sampled user
	AdminSocket        bool    // the shadow gets its publishes through a Unix socket
}

// Direction says how the capacity of a real node differs from the shadow's.
type Direction string

// The directions.
const (
	Lower   Direction = "lower"
	Higher  Direction = "higher"
	Unknown Direction = "unknown"
)

// Doubt is a reason to distrust a result.
type Doubt struct {
	Reason    string    `json:"reason"`
	Direction Direction `json:"real_capacity"`
}

// Row compares one kind of work.
type Row struct {
	Name       string  `json:"name"`
	Production float64 `json:"production"`
	Shadow     float64 `json:"shadow"`
}

// CPURow is the name of the Row with the CPU time, in percent of a core.
const CPURow = "cpu"

// Check is the result of a comparison.
type Check struct {
	Load   float64 `json:"load"` // of the shadow, as a multiple of production's traffic
	Rows   []Row   `json:"rows"`
	Doubts []Doubt `json:"doubts"`
	// Speed is that of the shadow's machine, divided by that of production's.
	Speed float64 `json:"speed"`
	// CPURatio is the shadow's CPU time, divided by what its machine would need for production's work. It is 1 unless
	// they clearly differ.
	CPURatio float64 `json:"cpu_ratio"`
}

// Smaller differences are noise, or do not matter.
const (
	tolerance             = 0.15
	otherMachineTolerance = 0.25
	coresMin              = 0.01 // covers the readings and the checks that only production has
)

// Compare never fails: a comparison that is impossible is a doubt.
func Compare(in Input) *Check {
	c := &Check{Load: in.Share * float64(in.Copies), Speed: 1, CPURatio: 1, Rows: []Row{}, Doubts: []Doubt{}}
	switch {
	case !in.Production.To.Known():
		c.doubt(Lower, "the traffic is from a release before 0.8.0, which does not mirror TLS, tokens, publish requests and the sizes of groups")
	case !in.Shadow.To.Known():
		c.doubt(Unknown, "the shadow did not report its work, because it is overloaded")
	case in.Production.seconds() <= 0 || in.Shadow.seconds() <= 0 || c.Load <= 0:
		c.doubt(Unknown, "the measurement was too short to compare the shadow with production")
	default:
		c.compareWork(in)
		c.compareSetup(in)
		c.compareCPU(in)
	}
	return c
}

func (c *Check) doubt(d Direction, format string, args ...any) {
	c.Doubts = append(c.Doubts, Doubt{fmt.Sprintf(format, args...), d})
}

func delivered(w *teewire.Work) uint64 { return w.Delivered }
func requests(w *teewire.Work) uint64  { return w.Requests }

func (c *Check) compareWork(in Input) {
	conns := Row{"connections", float64(in.Production.To.Connections), float64(in.Shadow.To.Connections)}
	c.compare(conns, conns.Name, conns.Production*in.Share)
	seconds := min(in.Production.seconds(), in.Shadow.seconds())
	for _, kind := range []struct {
		name  string
		count func(*teewire.Work) uint64
	}{
		{"messages", delivered},
		{"publish requests", requests},
		{"stored messages", func(w *teewire.Work) uint64 { return w.Stored }},
		{"logins", func(w *teewire.Work) uint64 { return w.Logins }},
		{"TLS handshakes", func(w *teewire.Work) uint64 { return w.Handshakes }},
		{"tokens", func(w *teewire.Work) uint64 { return w.Tokens }},
	} {
		row := Row{kind.name + "/s", in.Production.rate(kind.count), in.Shadow.rate(kind.count)}
		c.compare(row, kind.name, row.Production*seconds*in.Share)
	}
}

// compare adds a row. events is how many of production's events the sample should have had.
func (c *Check) compare(row Row, name string, events float64) {
	if row.Production+row.Shadow == 0 {
		return
	}
	c.Rows = append(c.Rows, row)
	ratio := row.Shadow / (row.Production * c.Load)
	margin := max(tolerance, 3/math.Sqrt(events)) // three standard errors of a count
	switch {
	case ratio < 1-margin:
		c.doubt(Lower, "the shadow had %s fewer %s than production at the same load", percent(1-ratio), name)
	case ratio*min(c.Load, 1) > 1+margin: // even a small sample has all messages to groups
		c.doubt(Higher, "the shadow had %s more %s than production at the same load", percent(ratio-1), name)
	}
}

// compareSetup names the costs that the shadow cannot have.
func (c *Check) compareSetup(in Input) {
	production, shadow := &in.Production.To, &in.Shadow.To
	matters := func(count func(*teewire.Work) uint64) bool {
		return in.Production.rate(count) > max(0.05*in.Production.rate(delivered), 2)
	}
	if matters(func(w *teewire.Work) uint64 { return w.LinkMessages }) {
		c.doubt(Lower, "links to other nodes are not mirrored")
	}
	if matters(func(w *teewire.Work) uint64 { return w.WebhookEvents }) {
		c.doubt(Lower, "webhooks are not mirrored")
	}
	if in.AdminSocket && matters(requests) {
		c.doubt(Lower, "publish requests cost less through the shadow's admin socket than over TCP (give --to its private address)")
	}
	switch {
	case production.Stored == in.Production.From.Stored:
	case shadow.Replicas == 0:
		c.doubt(Lower, "the shadow has no store (start it with --inbox 1)")
	case shadow.Replicas < production.Replicas:
		c.doubt(Lower, "the replication of stored messages is not mirrored")
	}
	theirs, ours := production.CertificateKey, shadow.CertificateKey
	switch {
	case production.Handshakes == 0 || theirs == ours:
	case ours == "":
		c.doubt(Lower, "the shadow has no TLS listener (start it with --listen-tls and a certificate whose key is %s)", theirs)
	default:
		direction := []Direction{Lower, Unknown, Higher}[1+cmp.Compare(keykind.RSABits(ours), keykind.RSABits(theirs))]
		c.doubt(direction, "the key of the shadow's certificate is %s instead of %s", ours, theirs)
	}
}

func (c *Check) compareCPU(in Input) {
	production, shadow := &in.Production.To, &in.Shadow.To
	margin := tolerance
	if production.Machine != shadow.Machine && production.ReferenceSeconds > 0 && shadow.ReferenceSeconds > 0 {
		c.Speed = production.ReferenceSeconds / shadow.ReferenceSeconds
		margin = otherMachineTolerance
	}
	switch {
	case c.Speed > 1+margin:
		c.doubt(Lower, "the shadow's cores are about %s faster than production's", percent(c.Speed-1))
	case c.Speed < 1/(1+margin):
		c.doubt(Higher, "the shadow's cores are about %s slower than production's", percent(1-c.Speed))
	}
	used, needed := in.Shadow.cores(), in.Production.cores()/c.Speed
	c.Rows = append(c.Rows, Row{CPURow, 100 * in.Production.cores(), 100 * used})
	// At another load than 1x, the CPU time lies between production's and its multiple.
	least, most := needed*min(c.Load, 1), needed*max(c.Load, 1)
	switch {
	case used < least-max(margin*least, coresMin):
		c.CPURatio = used / least
		c.doubt(Lower, "the shadow used %s less CPU time than production for the same traffic", percent(1-c.CPURatio))
	case most > 0 && used > most+max(margin*most, coresMin):
		c.CPURatio = used / most
		c.doubt(Higher, "the shadow used %s more CPU time than production for the same traffic", percent(c.CPURatio-1))
	}
}

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }

// Warnings returns a sentence for each direction of the doubts. c may be nil.
func (c *Check) Warnings() (sentences []string) {
	if c == nil {
		return nil
	}
	add := func(d Direction, lead string) {
		var reasons []string
		for _, doubt := range c.Doubts {
			if doubt.Direction == d {
				reasons = append(reasons, doubt.Reason)
			}
		}
		if len(reasons) > 0 {
			sentences = append(sentences, lead+": "+strings.Join(reasons, "; ")+".")
		}
	}
	add(Lower, "Production may do worse")
	add(Higher, "Production may do better")
	add(Unknown, "Production may differ")
	return sentences
}
