package cohort

import "github.com/pushfleet/pushfleet/internal/diagnosis/chance"

const (
	// Laptops that close together silence up to a quarter of all users, and more of a cohort.
	fleetExcess   = 1.0 / 3
	partExcess    = 0.5
	networkExcess = 2.0 / 3 // of the users who usually answer
	// congestedExcess is for a node or proxy on which a third of the troubled users are unserved. Sleep explains only
	// silence, and a congested path shows only a part of its victims at any moment.
	congestedExcess = 0.2
	// zMin is high, because hundreds of cohorts are tested all day.
	zMin = 6
	// networkMin is the least number of troubled users in a network. Fewer may be one office that goes home.
	networkMin = 20

	learnSteps = 120 // in which the usual shares move most of the way to the current ones
	sizeSteps  = 12  // the same for the usual number of users
)

// Silence returns the threshold for the share of silent users among all users of some nodes.
func Silence() chance.Threshold { return chance.Threshold{Excess: fleetExcess, Z: zMin} }

// Past is what is usual for a cohort.
type Past struct {
	ID
	Users    float64 `json:"users"`
	Polling  float64 `json:"polling,omitempty"` // the part of Users with long polls
	Troubled float64 `json:"troubled"`          // the share of silent and unserved users
	Silent   float64 `json:"silent"`            // the part of that share that is silent
	Steps    int     `json:"steps"`             // that it was learned from, up to learnSteps
	Strikes  int     `json:"strikes,omitempty"` // steps in a row in which the cohort was in trouble

	Excess float64 `json:"-"` // see State.Hurt
}

// comparison has a cohort and its two references.
type comparison struct {
	Row
	others Row
	past   Past
}

// now returns the share of troubled users, apart from some. Silent clients stay when the others leave or are drained,
// so a cohort that shrinks is measured against its usual size.
func (c *comparison) now(apart float64) chance.Share {
	return c.share(c.troubled()-apart+c.vanished(apart), max(c.Users, c.past.Users))
}

// vanished estimates the polling users who are cut off. They leave no silent connection behind, so those who are missing
// are assumed to fare like the users of the other transports.
func (c *comparison) vanished(apart float64) float64 {
	missing := min(c.past.Polling-c.Polling, c.past.Users-c.Users)
	others := chance.Share{Part: c.Silent - apart, Of: c.past.Users - c.past.Polling}
	if missing <= 0 || others.Of < missing/2 { // too few to judge by
		return 0
	}
	return missing * others.Ratio()
}

func (c *comparison) elsewhere() chance.Share {
	return c.others.share(c.others.troubled(), c.others.Users)
}

// score is highest for the cohort that has the most of an outage's victims, and the fewest other users.
func (c *comparison) score() float64 { return c.now(0).Z(c.now(0).Past(c.past.Troubled)) }

// risen reports whether the cohort exceeds its past by a fraction of the threshold.
func (c *comparison) risen(fraction float64) bool {
	t := c.threshold()
	return c.now(0).Exceeds(c.now(0).Past(c.past.Troubled), chance.Threshold{Excess: fraction * t.Excess, Z: t.Z / 2})
}

func (c *comparison) threshold() chance.Threshold {
	switch _, isProxy := c.proxy(); {
	case c.Kind == Fleet:
		return Silence()
	case (c.Kind == Node || isProxy) && 3*c.Unserved > c.troubled():
		return chance.Threshold{Excess: congestedExcess, Z: zMin}
	case c.Kind == Network:
		return chance.Threshold{Excess: networkExcess * (1 - c.past.Troubled), Z: zMin}
	}
	return chance.Threshold{Excess: partExcess, Z: zMin}
}

// inTrouble reports whether the cohort exceeds both references, even without some of its troubled users.
func (c *comparison) inTrouble(apart float64) bool {
	now := c.now(apart)
	if c.Kind == Network && now.Part < networkMin {
		return false
	}
	return now.Exceeds(now.Past(c.past.Troubled), c.threshold()) && (c.Kind == Fleet || now.Exceeds(c.elsewhere(), c.threshold()))
}

// excess returns how many more users are in trouble than usual.
func (c *comparison) excess() float64 {
	return max(0, c.troubled()-c.past.Troubled*max(c.Users, c.past.Users))
}

// turnsOver reports whether the cohort's silent clients have been replaced by clients that answer, as with a phone app
// that is suspended after each use. In an outage, the silent clients are missing from the served ones.
func (c *comparison) turnsOver() bool {
	fewerServed := c.past.Users*(1-c.past.Troubled) - c.served()
	return c.Kind != Node && c.Silent > c.Unserved && c.Answering >= max(2, c.Silent/10) && fewerServed < c.excess()/4
}

// present returns the past that makes the current state usual.
func (c *comparison) present() Past {
	return Past{ID: c.ID, Users: c.Users, Troubled: c.share(c.troubled(), c.Users).Ratio(), Silent: c.share(c.Silent, c.Users).Ratio()}
}

// learn moves the past towards the present. It does so slowly during a rise, which may be the start of an outage.
func (c *comparison) learn() {
	p := &c.past
	shareWeight, sizeWeight := 1.0/learnSteps, 1.0/learnSteps
	if !c.risen(0.2) {
		p.Steps = min(p.Steps+1, learnSteps)
		shareWeight = 1 / float64(p.Steps)
		sizeWeight = max(shareWeight, 1.0/sizeSteps)
	}
	if c.Users > 0 {
		users := max(c.Users, p.Users)
		p.Troubled += shareWeight * (c.troubled()/users - p.Troubled)
		p.Silent += shareWeight * (c.Silent/users - p.Silent)
	}
	p.Polling += sizeWeight * (c.Polling - p.Polling)
	p.Users += sizeWeight * (c.Users - p.Users)
}
