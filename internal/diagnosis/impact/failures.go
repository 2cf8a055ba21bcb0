package impact

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
	"github.com/pushfleet/pushfleet/internal/diagnosis/cohort"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

const (
	requestsMin    = 10   // failures without users that an incident needs
	routineRepeats = 2    // of a routine failure, for each user in 20 s
	strayPart      = 0.12 // of effect.shareMin: so many users are expected to have any failure
	openPart       = 0.75 // of effect.shareMin, down to which an incident continues
	namedPart      = 0.75 // of the refused users, which the list must have to tell whether they return
	zMin           = 4    // see chance.Threshold
	proofsMax      = 10   // successes that prove a recovery, however many users were hurt
)

// harm is the extent of some failures.
type harm struct {
	failed, of float64 // users, or requests of one part
	enough     bool    // there are too many for chance
	share      float64 // of the application's users, or of all requests
	app        string  // the application whose refused messages the other fields count, if it is not that of the token
}

func (h harm) exceeds(share float64) bool { return h.enough && h.failed > share*h.of }

// measure counts the users or requests that the failures of one kind, application and part have hurt in the last steps.
func (a *assessment) measure(e *effect, failures []*series, steps int) (h harm) {
	if e.requests != "" {
		return a.measureRequests(e, failures, min(steps, recentSteps))
	}
	h.failed = max(victims(failures), a.hiddenVictims(failures))
	if failures[0].Kind == pushdapi.ReportedMisdirected {
		h.failed = math.Round(h.failed * a.loginsPerSample())
	}
	population := a.population(e, failures[0].key)
	connected, usual := a.of(population).now(), math.Round(a.usualOf(population))
	if all := max(connected, usual); isState(failures[0].Kind) && all > 0 { // the sketch may overestimate
		h.failed = min(h.failed, all)
	}
	h.of = max(connected, min(usual, connected+h.failed), h.failed, 1) // users who keep reconnecting are often away
	h.enough = h.failed >= usersMin
	refused := e.beforeLogin && failures[0].Kind != pushdapi.RequestSlowLogin
	if refused || e.chronic { // these users need not be connected
		h.of = max(connected+h.failed, 1)
		if usual >= max(connected, h.failed) {
			h.of = min(h.of, max(usual, 1))
		}
	}
	h.share = h.failed / h.of
	return h
}

// victims counts the users whom some failures of one kind hurt. The sketches cover only the last 30 s, and the list of
// users has only the clients that name a user.
func victims(failures []*series) float64 {
	var recent pushdapi.Numbers
	var listed float64
	for _, s := range failures {
		listed += s.listed
		if !routine(s.key) && !isListed(s.Kind) || routine(s.key) && s.counts.last(quietSteps).sum() >= max(requestsMin, routineRepeats*pushdapi.SketchCount(s.users)) {
			recent = pushdapi.AddToSketch(recent, s.users...)
		}
	}
	return math.Round(max(listed, pushdapi.SketchCount(recent)))
}

// population returns the series of the users who can have a failure. A failure without an application concerns the
// users who have none, unless it can occur before a client has named its application.
func (a *assessment) population(e *effect, id key) key {
	own := key{Kind: kindUsers, App: id.App}
	if id.App == "" && (e.beforeLogin && id.Kind != pushdapi.RequestConnect && !e.stated || e.unproven || max(a.usualOf(own), a.of(own).now()) < usersMin) {
		return key{Kind: kindConnections}
	}
	return own
}

func (a *assessment) measureRequests(e *effect, failures []*series, steps int) (h harm) {
	id := failures[0].key
	for _, s := range failures {
		h.failed += s.counts.last(steps).sum()
	}
	total := func(part string) float64 {
		succeeded := a.successes(e.of, "", part).last(steps).sum()
		if e.of != id.Kind && id.Kind != pushdapi.RequestAPITLS || id.Reason == "store" { // these messages were accepted first
			return max(succeeded, h.failed, 1)
		}
		return max(succeeded+h.failed, 1)
	}
	h.of, h.share, h.enough = total(id.Part), h.failed/total(""), h.failed >= requestsMin
	switch {
	case id.Kind == pushdapi.RequestPublish && id.App != "":
		h.share = h.failed / (h.failed + a.of(key{Kind: kindPublished, App: id.App}).last(steps).sum())
	case id.Kind == pushdapi.RequestPublish && id.Part != unknownToken:
		h = a.worstApp(h, id.Part, steps)
	case id.Kind == pushdapi.RequestTest:
		// A firewall may always keep the nodes from the public address and from each other's API.
		h.share = h.failed / h.of
		h.enough = id.Part == pushdapi.TestRoute || id.Part == pushdapi.TestStore || a.usualOf(key{Kind: id.Kind, Part: id.Part}) >= passesMin
	case id.Kind == pushdapi.RequestAPITLS || id.Part == unknownToken: // scanners cause these too
		rejected := id.Part == unknownToken || id.Reason == "refused" || id.Reason == "left"
		h.enough = h.enough && rejected && a.successes(e.of, "", "").last(lastingSteps).sum() == 0
	}
	return h
}

// assessFailures opens and updates the incidents that failures show.
func (a *assessment) assessFailures() {
	groups := map[key][]*series{}
	for _, e := range a.open {
		for _, k := range e.Failures {
			e.GaveUp += a.at(k).forgotten
		}
	}
	for _, s := range a.sorted() {
		if s.Reason != "" && effectOf(s.Kind) != nil && !isAmbiguous(s.key) {
			id := key{Kind: s.Kind, App: s.App, Part: s.Part}
			groups[id] = append(groups[id], s)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(groups), compareKeys) {
		a.assessFailure(id, effectOf(id.Kind), groups[id])
	}
}

// assessFailure judges the failures of one kind, application and part. An open incident needs less to continue.
func (a *assessment) assessFailure(id key, e *effect, failures []*series) {
	open := a.entry(id)
	if open != nil {
		a.countProofs(open, e)
		open.Quiet = open.Quiet || a.covered >= quietSteps
	}
	var risen []*series
	steps := 0
	for _, s := range failures {
		if n := a.stepsOf(s, e, open != nil); n > 0 {
			risen, steps = append(risen, s), max(steps, n)
		}
	}
	if risen == nil || e.chronic && a.young {
		return
	}
	h := a.measure(e, risen, steps)
	if !isHarmful(e, h, open != nil) {
		a.noticeUntested(id, risen)
		return
	}
	if e.unproven {
		notice := entry{ID: id, Incident: pushdapi.Incident{Code: e.code, App: id.App, Since: a.ago(steps)}}
		describeFailure(&notice, e, h, risen, steps)
		a.notices = append(a.notices, notice.Incident)
		return
	}
	if open == nil {
		open = a.begin(id, e.code, steps)
	}
	open.Quiet = false
	for _, s := range risen {
		open.Failures = include(open.Failures, s.key)
	}
	if e.beforeLogin || id.Kind == pushdapi.RequestCommand || id.Kind == pushdapi.RequestTest { // such attempts may just stop
		open.Needed = max(open.Needed, min(proofsMax, max(1, h.failed/2)))
	}
	open.Named = open.Named || e.beforeLogin && a.listed(open) >= namedPart*h.failed
	describeFailure(open, e, h, risen, steps)
	open.Evidence += a.describeSamples(id)
	open.Common = cohort.Common(victimsOf(risen), a.tables)
	a.describeUnsent(open, h)
	a.await(open, e)
}

// stepsOf returns for how many steps a failure has lasted, or 0 if it does not count.
func (a *assessment) stepsOf(s *series, e *effect, isOpen bool) int {
	lasting := !isOpen && !e.sudden
	switch {
	case hasLevel(s.key):
		return rise(s.counts, a.usualOf(s.key), lasting)
	case isListed(s.Kind) && s.listed > 0, isState(s.Kind) && s.listed >= max(1, pushdapi.SketchCount(s.users)/2): // these users have failed several times
		return max(lastingSteps, span(s.counts, 0, false))
	case isListed(s.Kind), isState(s.Kind) && len(s.users) == 0:
		return 0
	case lasting && e.requests != "": // a trickle of failures must not make one burst look lasting
		return span(s.counts, s.counts.last(recentSteps).mean()/4, true)
	case lasting:
		return span(s.counts, pushdapi.SketchCount(s.users)/(2*recentSteps), true)
	case isState(s.Kind):
		return max(1, span(s.counts, 0, false))
	}
	return span(s.counts, 0, false)
}

// isHarmful reports whether failures hurt the share that their effect states. In a small application, that share must
// also be beyond chance.
func isHarmful(e *effect, h harm, isOpen bool) bool {
	if isOpen {
		return h.exceeds(openPart * e.shareMin)
	}
	now := chance.Share{Part: h.failed, Of: h.of}
	return h.exceeds(e.shareMin) && (e.requests != "" || now.Z(now.Past(strayPart*max(e.shareMin, commonShare))) >= zMin)
}

// victimsOf returns the cohorts of the users who have some failures.
func victimsOf(failures []*series) (all []cohort.Row) {
	for _, s := range failures {
		all = append(all, s.victims...)
	}
	return all
}

// joinRenamed ends each incident whose failures continue under another name, as when a restarted node no longer knows
// the name of a revoked token.
func (a *assessment) joinRenamed() {
	all := slices.Clone(a.open)
	a.open = slices.DeleteFunc(a.open, func(old *entry) bool {
		i := slices.IndexFunc(all, func(e *entry) bool {
			return old.Quiet && !e.Quiet && e.ID.Part == unknownToken && e.ID.Kind == old.ID.Kind && e.Since.After(old.Since)
		})
		if i >= 0 {
			all[i].Since = old.Since
			all[i].Awaited = include(all[i].Awaited, old.Awaited...)
		}
		return i >= 0
	})
}

// countProofs counts the successes since the last failure of an incident, and those in the step of that failure.
// The few failures that remain once it is quiet do not restart the count.
func (a *assessment) countProofs(open *entry, e *effect) {
	kind := open.ID.Kind
	if e.beforeLogin {
		kind = pushdapi.RequestConnect
	}
	successes := a.successes(kind, open.ID.App, open.ID.Part)
	for age := 1; age <= windowSteps && !open.Quiet; age++ {
		if slices.ContainsFunc(open.Failures, func(k key) bool { return a.of(k)[windowSteps-age] > 0 }) {
			open.Proven = successes.last(age).sum()
			return
		}
	}
	open.Proven += successes.now()
}

func describeFailure(open *entry, e *effect, h harm, risen []*series, steps int) {
	steps = min(steps, recentSteps)
	top := slices.MaxFunc(risen, func(a, b *series) int {
		byCount := cmp.Compare(a.counts.last(steps).sum(), b.counts.last(steps).sum())
		return cmp.Or(cmp.Compare(victims([]*series{a}), victims([]*series{b})), byCount)
	})
	e = e.narrowed(top.key)
	open.Share, open.Users, open.Next, open.Nodes = min(1, h.share), 0, e.next, nil
	if e.requests == "" {
		open.Users = int64(math.Round(h.failed))
		open.Message = fmt.Sprintf("about %s of %s %s", units.Count(open.Users), units.Plural(int64(math.Round(h.of)), "user"), e.text)
	} else {
		open.Message = fmt.Sprintf("%s of the %s %s", percent(h.failed/h.of), e.subject(open.ID.Kind, open.ID.Part), e.text)
	}
	for _, s := range risen {
		open.Nodes = append(open.Nodes, s.nodes...)
	}
	slices.Sort(open.Nodes)
	open.Nodes = slices.Compact(open.Nodes)

	open.Symptom = e.symptom || isSymptom(top.Reason)
	if top.Kind == pushdapi.RequestTest {
		open.Evidence, open.Nodes = top.detail+adviceFor(top.Kind, top.Reason), nil // the nodes that test are not at fault
		open.Cause = e.subject(top.Kind, top.Part) + " fail" + adviceFor(top.Kind, top.Reason)
		if isTestLogin(top.key) {
			open.Next += " " + pushdapi.TestURL(top.Part)
		}
		return
	}
	from := ""
	if top.source != "" {
		from = ", last from " + top.source
	}
	rate := perSecond(top.counts.last(steps).mean())
	if isListed(top.Kind) {
		open.Nodes = nil // the nodes that take the reports are not at fault
	}
	if (isState(top.Kind) || isListed(top.Kind)) && top.counts.last(quietSteps).sum() == 0 {
		rate = "no new failures, but these users have not been served since"
	}
	open.Cause = fmt.Sprintf("%s with the reason %q%s", e.counted, top.Reason, adviceFor(top.Kind, top.Reason))
	open.Evidence = fmt.Sprintf("%s with the reason %q (%s%s)%s", e.counted, top.Reason, rate, from, explain(top.Kind, top.Reason, top.detail))
}

func percent(share float64) string {
	return fmt.Sprintf("%d %%", int(math.Ceil(100*min(1, share)-0.001)))
}

// perSecond returns the rate of a count in one step. In a sentence, the dash of units.Rate would not read as 0.
func perSecond(count float64) string {
	if count == 0 {
		return "0/s"
	}
	return units.Rate(count / Step.Seconds())
}
