package outcome

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// A node asks some clients to report their login through their back end. The hello gives them a text with the hashes of
// the fleet and the user, which the node that gets the report compares with its own fleet and the back end's user.

// Each sample is a request to the application's back end, so a node asks for only so many.
const (
	sampleBurst = 200
	sampleEvery = 200 * time.Millisecond
)

// sampleBudget is the time up to which the samples so far have used their allowance.
type sampleBudget struct{ usedUntil time.Duration }

func (b *sampleBudget) take(now time.Duration) bool {
	next := max(b.usedUntil, now) + sampleEvery
	if next > now+sampleBurst*sampleEvery {
		return false
	}
	b.usedUntil = next
	return true
}

// AskForSample counts the login of a client with a reportUrl. It returns the text for its report, or "" for no report.
func (m *Meter) AskForSample(user string) string {
	m.mu.Lock()
	m.countSample(pushdapi.SampleOffered)
	asks := m.samples.take(m.now)
	if asks {
		m.countSample(pushdapi.SampleAsked)
	}
	m.mu.Unlock()
	if !asks {
		return ""
	}
	return strings.Join(m.fleetTags(), "-") + "." + tag(user)
}

func (m *Meter) countSample(part string) {
	m.fail(pushdapi.SeriesKey{Kind: pushdapi.RequestSample, Part: part}, Client{}, hashes{})
}

// opened records that a user's client has connected, which ends its reports. If the sample shows that the client is in
// the wrong place, it returns the reason instead.
func (m *Meter) opened(app, user, sample string) (wrong string) {
	if user == "" {
		return ""
	}
	fleet, name, sampled := strings.Cut(sample, ".")
	if sampled && m.isOtherFleet(fleet) {
		return pushdapi.WrongFleet
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if sampled {
		m.countSample(pushdapi.SampleArrived)
	}
	if sampled && name != tag(user) {
		return pushdapi.WrongUser
	}
	m.attempts.Add(app, lockout.Attempt{User: service.Hash(user), Confirmed: true})
	return ""
}

func (m *Meter) fleetTags() (tags []string) {
	if m.Fleet == nil {
		return nil
	}
	for _, name := range m.Fleet() {
		tags = append(tags, tag(name))
	}
	return tags
}

// isOtherFleet is false if either node does not know its fleet.
func (m *Meter) isOtherFleet(tags string) bool {
	own := m.fleetTags()
	return tags != "" && own != nil && !slices.ContainsFunc(own, func(tag string) bool { return strings.Contains(tags, tag) })
}

func tag(name string) string { return fmt.Sprintf("%08x", service.Hash(name)) }
