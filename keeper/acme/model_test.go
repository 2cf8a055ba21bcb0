package acme

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

var seeds = flag.Uint64("seeds", 0, "the number of seeds for TestReconcilerModel")

var errInterrupted = errors.New("interrupted")

// model is what the operator has asked for, kept apart from the code under test. It runs the reconcilers of the
// domains, the settings and the store, and the nodes' checks. Certificates age on the fleet's clock, and the nodes
// run in the virtual time of the test.
type model struct {
	*fakeFleet
	ca     *fakeCA
	r      *rand.Rand
	record map[string]string // directories by name
	story  []string

	hosts    []*host
	joined   int
	stores   *keeperapi.Stores
	removed  map[string]bool
	unlocked bool // a removal was interrupted before it replaced the fleet's secret

	versions  []Items         // earlier settings and certificates
	installed map[string]bool // the names that the operator has given a certificate, and not removed since
	dropped   map[string]bool // the names that the operator has given up in this step
	warnings  []string        // of the last change
	recorded  bool            // the last change was committed
	cut       string          // "before" or "after" the commit, the next change is interrupted
}

func (x *model) say(format string, args ...any) {
	x.story = append(x.story, fmt.Sprintf(format, args...))
}

func (x *model) fail(format string, args ...any) {
	x.t.Helper()
	x.t.Fatalf("%s\n%s\nrecord %v, served %v\nsettings %s\nstatus %+v\nstore %+v", strings.Join(x.story, "\n"), fmt.Sprintf(format, args...),
		x.record, x.served(), x.item(configitem.Settings), x.m.Status(), x.stores.Of(""))
}

func (x *model) name() string { return fmt.Sprintf("%c.test", 'a'+x.r.IntN(4)) }

// operate runs an operator's command, which may be interrupted, and reports whether it has taken effect.
func (x *model) operate(what string, command func() error) bool {
	x.cut = []string{"before", "after", "", "", "", ""}[x.r.IntN(6)]
	x.recorded, x.warnings = false, nil
	err := command()
	x.cut = ""
	x.say("%s: %v, recorded: %v, warnings: %q", what, err, x.recorded, x.warnings)
	refusal, _ := errors.AsType[*keeperapi.Error](err)
	if err != nil && !errors.Is(err, errInterrupted) && !x.frozen && (refusal == nil || refusal.Code != keeperapi.CodePreflight) {
		x.fail("the command failed")
	}
	return err == nil || x.recorded
}

// changeDomain adds a name, changes its issuer or removes it.
func (x *model) changeDomain() {
	name, directory := x.name(), []string{longCA, shortCA}[x.r.IntN(2)]
	r := keeperapi.DomainsRequest{Add: []string{name}, Issuer: keeperapi.Issuer{Directory: directory}}
	if x.record[name] != "" && x.r.IntN(2) == 0 {
		r = keeperapi.DomainsRequest{Remove: []string{name}, Force: true}
	}
	switch {
	case !x.operate(fmt.Sprintf("add %v from %s, remove %v", r.Add, r.Issuer.Directory, r.Remove), func() error { return x.edit(r) }):
	case r.Add != nil:
		x.record[name] = directory
	default:
		delete(x.record, name)
		delete(x.installed, name)
		x.dropped[name] = true
	}
}

// changeItem changes the settings or the certificates, often by mistake. Only a warning excuses the loss of a name.
func (x *model) changeItem() {
	cors := fmt.Sprintf("https://%s", x.name())
	merged, _ := configitem.ParseValues(x.item(configitem.Settings))
	merged["cors.allow_origins"] = []string{cors}
	var what string
	var items Items
	switch x.r.IntN(8) {
	case 0, 1:
		what, items = "merge an origin", Items{configitem.Settings: merged.TOML()}
	case 2:
		what, items = "set an origin without --merge", Items{configitem.Settings: configitem.Values{"cors.allow_origins": []string{cors}}.TOML()}
	case 3:
		merged["listen_tls"] = []string{[]string{":443", ":8443"}[x.r.IntN(2)]}
		what, items = fmt.Sprint("serve HTTPS on ", merged["listen_tls"]), Items{configitem.Settings: merged.TOML()}
	case 4:
		what, items = "unset the settings", Items{configitem.Settings: nil}
	case 5:
		text, _ := bundle{{Certificate: x.ca.issue(longCA, "own.test")}}.encode()
		what, items = "set a certificate for own.test only", Items{configitem.Certificates: text}
	default:
		items = x.versions[x.r.IntN(len(x.versions))]
		what = fmt.Sprint("roll back ", slices.Collect(maps.Keys(items)))
	}
	if !x.operate(what, func() error { return x.set("operator", items) }) {
		return
	}
	for _, name := range append(slices.Collect(maps.Keys(x.record)), "own.test") { // a node may serve more than the item has
		x.dropped[name] = x.dropped[name] || strings.Contains(strings.Join(x.warnings, " "), name)
	}
	pairs, _ := tlsfile.ParseBundle(items[configitem.Certificates]) // settings have none
	for _, name := range tlsfile.DroppedNames(pairs, nil) {
		x.installed[name] = true
	}
}

// act does one random thing.
func (x *model) act() {
	ctx, interrupt := context.WithCancel(x.t.Context())
	defer interrupt()
	defer func() { x.ca.during = nil }()
	switch x.r.IntN(18) {
	case 0, 1, 2:
		x.changeDomain()
	case 3, 4, 5:
		x.changeItem()
	case 6, 7, 8, 9:
		x.changeHosts()
	case 10:
		name := x.name()
		x.ca.failing[name] = []error{nil, errors.New("no route"), &heldError{errors.New("rate limit"), day}}[x.r.IntN(3)]
		x.say("orders for %s end with %v", name, x.ca.failing[name])
	case 11:
		x.frozen = x.r.IntN(3) == 0
		x.say("frozen: %v", x.frozen)
	case 12:
		x.say("the leader dies during a step")
		x.ca.during = interrupt
		x.step(ctx)
		x.elect()
		x.m.ca = x.ca
	case 13:
		x.say("a command during a step")
		x.ca.during = x.changeDomain
		x.step(ctx)
	default:
		x.say("a step")
		x.step(ctx)
	}
}

// runHosts lets the nodes work. The store's reconciler and each node take one step a second.
func (x *model) runHosts(d time.Duration) {
	for range d / time.Second {
		x.stores = storeplan.Reconcile(x.stores, x.observeStore())
		for _, h := range x.running() {
			x.takeRole(h)
			x.deliver(h)
		}
		time.Sleep(time.Second)
		synctest.Wait()
	}
}

// round lets time pass, acts, and checks that no name is lost that the operator has not given up.
func (x *model) round() {
	if x.r.IntN(4) == 0 {
		d := time.Duration(x.r.Int64N(int64([]time.Duration{time.Hour, 3 * day, 40 * day}[x.r.IntN(3)])))
		x.say("%s pass", d)
		x.pass(d)
	}
	wanted := maps.Clone(x.record)
	wanted["own.test"] = longCA
	before, onHosts := x.served(), map[*host][]string{}
	for _, h := range x.running() {
		onHosts[h] = h.served(x.now())
	}
	x.dropped = map[string]bool{}
	x.act()
	x.runHosts(time.Duration(x.r.IntN(3)) * time.Second)
	after := x.served()
	for name := range before {
		if wanted[name] != "" && !x.dropped[name] && after[name] == "" {
			x.fail("%s has lost its certificate", name)
		}
	}
	for _, h := range x.running() {
		for _, name := range onHosts[h] {
			excused := x.dropped[name] || h.closingHTTPS && !h.servesHTTPS()
			if wanted[name] != "" && !excused && !slices.Contains(h.served(x.now()), name) {
				x.fail("%s no longer serves %s, and no warning has said so", h.name, name)
			}
		}
	}
}

// checkDomains requires that the status has the record, and shows each difference from it.
func (x *model) checkDomains() {
	reported, served := map[string]string{}, x.served()
	s := x.m.Status()
	if s == nil {
		s = &keeperapi.ACMEStatus{}
	}
	for _, n := range s.Names[:len(s.Domains)] {
		reported[n.Name] = n.Directory
		if served[n.Name] != n.Directory && !n.Busy && n.Error == "" {
			x.fail("%s differs from the record, and the status does not say so", n.Name)
		}
	}
	if !maps.Equal(reported, x.record) {
		x.fail("the status has another record")
	}
}

// keptForOperator returns the names on certificates that must stay, because the operator has installed them for a name
// outside the record.
func (x *model) keptForOperator() map[string]bool {
	kept := map[string]bool{}
	pairs, _ := tlsfile.ParseBundle(x.item(configitem.Certificates))
	for i := range pairs {
		names := tlsfile.DroppedNames(pairs[i:i+1], nil)
		if slices.ContainsFunc(names, func(name string) bool { return x.record[name] == "" && x.installed[name] }) {
			for _, name := range names {
				kept[name] = true
			}
		}
	}
	return kept
}

// checkRecovery ends all faults, and requires that the fleet then matches the record.
func (x *model) checkRecovery() {
	x.say("all faults end")
	x.frozen = false
	clear(x.ca.failing)
	x.recoverHosts()
	x.pass(day)
	x.settle()
	x.runHosts(2 * time.Second)
	served, kept := x.served(), x.keptForOperator()
	maps.DeleteFunc(served, func(name, _ string) bool { return x.record[name] == "" && (x.installed[name] || kept[name]) })
	if !maps.Equal(served, x.record) || x.item(configitem.ACMEChallenge) != nil {
		x.fail("the fleet has not reached the record")
	}
	x.checkHosts(true)
	orders := x.ca.orders
	x.elect()
	x.m.ca = x.ca
	x.settle()
	if x.ca.orders != orders {
		x.fail("a new leader has ordered again")
	}
}

func runModel(t *testing.T, seed uint64) {
	f := newFleet(t)
	x := &model{fakeFleet: f, ca: newFakeCA(f), r: rand.New(rand.NewPCG(seed, 0)), record: map[string]string{}, removed: map[string]bool{},
		installed: map[string]bool{"own.test": true}, versions: []Items{{configitem.Settings: nil}}}
	x.say("seed %d", seed)
	const https = `listen_tls = [":443"]`
	switch seed % 3 {
	case 1:
		x.ca.preload("operator", []string{"own.test"})
		x.set("operator", Items{configitem.Settings: []byte(https)})
	case 2: // as release 0.4.0 leaves a fleet
		x.ca.preload(Author, []string{"a.test", "b.test"}, []string{"own.test"})
		x.record = map[string]string{"a.test": longCA, "b.test": longCA}
		x.set("operator", Items{configitem.Settings: []byte(https), configitem.ACME: fmt.Appendf(nil, "domains = ['a.test', 'b.test']\ndirectory = %q", longCA)})
	}
	f.through = x.throughHosts
	defer x.stopHosts()
	for range 1 + seed%4 {
		x.join()
	}
	x.recoverHosts()
	for range 60 {
		x.round()
		x.checkDomains()
		x.checkHosts(false)
	}
	x.checkRecovery()
}

func TestReconcilerModel(t *testing.T) {
	for seed := range cmp.Or(*seeds, testsize.Pick[uint64](12, 3)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runModel(t, seed) })
		})
	}
}
