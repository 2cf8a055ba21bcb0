// Package verdict compares two settings or builds pair by pair, with a sequential test. It does no I/O.
// DESIGN.md explains the method.
package verdict

// Arm is what the shadow ran with in a second.
type Arm uint8

// The arms.
const (
	Control   Arm = iota // A: as production runs
	Treatment            // B: what is tried
)

// Phase is what an experiment was doing in a second.
type Phase uint8

// The phases.
const (
	PhaseAA Phase = iota // both alike: what does this pair of machines call a difference?
	PhaseAB              // arms in turns, or side by side
)

// Result is what became of one metric, or of all.
type Result string

// The results of a metric.
const (
	Better     Result = "better"
	Worse      Result = "worse"
	Equal      Result = "equal"       // the whole interval is smaller than matters
	NoEvidence Result = "no evidence" // of a difference; it may be there and too small to be seen
)

// The results of an experiment.
const (
	Pass         Result = "pass"
	Fail         Result = "fail"
	Inconclusive Result = "inconclusive"
)

// TooFewWindows is the Why of an effect that needs more time.
const TooFewWindows = "measured in too few windows"

// Metric is something that is measured each second on each side.
type Metric struct {
	Name   string  `json:"name"` // stable word, such as cpu_per_message
	Title  string  `json:"title"`
	Unit   string  `json:"unit"`   // seconds, bytes, messages, ratio, …
	Better int     `json:"better"` // -1 when less is better, +1 when more is
	Min    float64 `json:"min"`    // smallest relative change that matters, such as 0.02; absolute if Absolute
	// Floor is the smallest change that matters in the metric's unit, beside Min:
	// a tenth of a microsecond is nothing, however large a share it is.
	Floor float64 `json:"floor,omitempty"`
	// Lag is how many seconds a value looks back: those behind a switch say
	// nothing yet, beside what settling takes.
	Lag float64 `json:"lag_seconds,omitempty"`
	// Unlike is the share by which two identical processes can differ for a whole run.
	Unlike float64 `json:"unlike,omitempty"`
	// Slack is added to Unlike. It is an amount of Point.Num that does not grow with the load.
	Slack float64 `json:"-"`
	// Gauge marks a metric without a denominator.
	Gauge bool `json:"-"`
	// Level marks a metric that builds up from the start, and counts once the queues have settled.
	Level bool `json:"-"`
	// Exact marks a metric that follows from the traffic and the knobs, and not from the speed of the machine.
	Exact bool `json:"-"`
	// Messages marks a count of the clients' messages. Side by side, its exact totals are compared. A pass must rule
	// out that it is worse.
	Messages bool `json:"messages,omitempty"`
	// Stalls is the number of windows in which a stall of the machine may explain a difference in Messages.
	Stalls int `json:"-"`
	// PerOffered marks a cost per offered message. Side by side, both arms have the control's denominator.
	PerOffered bool `json:"-"`
	// Absolute compares differences instead of ratios: for what is often zero.
	Absolute bool `json:"absolute,omitempty"`
	// Weight is the metric's share of Alpha against that of the others: of two
	// that change alike the heavier is found sooner. 0 is 1.
	Weight float64 `json:"weight,omitempty"`
	// Watch metrics are shown and never decide.
	Watch bool `json:"watch,omitempty"`
}

// Point is one second. A metric is Num/Den summed over a window (such as CPU
// seconds over messages), or the mean of Num for a Gauge. NaN in
// Num: not known.
type Point struct {
	At  float64 // seconds since the first window began
	Num float64
	Den float64
}

// Series is one metric on the nodes of an experiment, in order of time. With one shadow, Control is the same as Shadow.
type Series struct {
	Metric
	Production []Point
	Shadow     []Point
	Control    []Point
}

// Span is an interval in seconds of the experiment.
type Span struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
	Why  string  `json:"why"`
}

// Pair is a window of each arm. Side by side, both windows are the same.
type Pair struct {
	Phase              Phase
	Control, Treatment Span
}

// Method is how the arms are compared.
type Method string

// The methods.
const (
	Alternating Method = "alternating"  // one shadow switches between the arms in random order
	SideBySide  Method = "side_by_side" // two shadows get the same traffic from a common start
	// QueuesOnly is SideBySide with shadows on different machines, on which only Exact metrics are comparable.
	QueuesOnly Method = "queues_only"
)

// Input is all that a verdict needs.
type Input struct {
	Method    Method
	Series    []Series
	Queued    Series // messages in all queues
	Pairs     []Pair // that are complete, in order
	Exclude   []Span // do not count: torn, stalled
	QueueKnob bool   // the treatment changes how queues fill

	Unexercised string  // why the traffic cannot show that the treatment is harmless; empty if it can
	Cause       string  // why the tried shadow's clients may be worse off
	HeldBack    bool    // the messages that its clients lack still wait on the node
	Unshared    float64 // share of the connections that were replayed on only one of two shadows
	RefusesMore bool    // the tried shadow has refused publishes that the control accepted
	LostConns   float64 // share of the connections that an alternating shadow has refused or closed
}

// Effect is the judgement of one metric. Changes are relative (0.05 is 5 %),
// or in the metric's unit when it is Absolute.
type Effect struct {
	Metric     Metric  `json:"metric"`
	Result     Result  `json:"result"`
	Control    float64 `json:"control"` // in the metric's unit
	Treatment  float64 `json:"treatment"`
	Production float64 `json:"production"`
	Change     float64 `json:"change"` // from Control to Treatment
	Low        float64 `json:"low"`    // the intervals of all metrics hold together with probability 1-Alpha
	High       float64 `json:"high"`
	P          float64 `json:"p"`          // valid at any time, and adjusted over all metrics
	Noise      float64 `json:"noise"`      // two standard errors of the A/A difference: what this pair calls one; 0: not known
	Detectable float64 `json:"detectable"` // smallest change that would have been found 9 times of 10; 0: none, however large
	Windows    int     `json:"windows"`    // that count, of each arm
	Why        string  `json:"why,omitempty"`
	Threshold  float64 `json:"threshold,omitempty"` // smallest change that matters

	// Exact totals have no interval. They are shares of Owed messages, and differ by Difference messages.
	Owed       float64 `json:"owed,omitempty"`
	Difference float64 `json:"difference,omitempty"`
}

// Verdict is the judgement of an experiment.
type Verdict struct {
	Result   Result   `json:"result"`
	Why      string   `json:"why"` // one sentence
	Effects  []Effect `json:"effects"`
	AA       []Effect `json:"aa"`       // the same of the A/A phase
	AAClean  bool     `json:"aa_clean"` // there was an A/A phase, and it showed no difference
	Excluded float64  `json:"excluded_seconds"`
	TradeOff bool     `json:"trade_off,omitempty"` // Result is Fail because of a cost, but another metric is better
	Settled  bool     `json:"settled,omitempty"`   // the queues have stopped growing
	Certain  bool     `json:"certain,omitempty"`   // the experiment can stop

	Harm        bool `json:"harm,omitempty"`        // Result is Fail, because clients are served worse
	Unexercised bool `json:"unexercised,omitempty"` // a shadow cannot exercise a tried knob
}
