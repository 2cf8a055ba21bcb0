package acme

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/converge"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
)

// host runs a node's real configuration, items and reconciler of settings. Its store is only a directory's identity.
type host struct {
	name, dir    string
	offer        keeperapi.StoreOffer
	closingHTTPS bool // the host has warned that the recorded settings close HTTPS, or was not asked

	upgradeFails atomic.Bool
	revision     atomic.Uint64 // of the last change that the host has received

	mu      sync.Mutex
	held    Items
	process *process // nil while the host is down
}

type process struct {
	cfg      config.Config
	registry *knob.Registry
	items    *distributed.Items
	settings *converge.Settings
	stop     chan struct{}
}

func (h *host) current() *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.process
}

// start begins a process, in place of the current one if there is one.
func (h *host) start() error {
	var said strings.Builder
	own := fmt.Sprintf("listen = [':7400']\nauth.mode = 'jwt'\nrequire_config = ['token_keys']\nadmin_socket = '/admin.sock'\nstate_dir = %q", h.dir)
	cfg, ok, _ := config.Command(nil, settings.World{Getenv: func(string) string { return "" }, Stdout: io.Discard, Stderr: &said,
		ReadFile: func(path string) ([]byte, error) {
			if path == config.FileDefault {
				return []byte(own), nil
			}
			return os.ReadFile(path)
		}}, nil)
	if !ok {
		return errors.New(said.String())
	}
	log := slog.New(slog.DiscardHandler)
	p := &process{cfg: cfg, registry: knob.NewRegistry(), stop: make(chan struct{})}
	p.items = distributed.New(distributed.Config{Registry: p.registry, Dir: h.dir, Required: cfg.RequiredItems(), Log: log})
	p.settings = converge.New(converge.Config{Node: &p.cfg, Log: log,
		Item:           func() ([]byte, uint64) { return p.items.Settings.Get(), h.revision.Load() },
		Delay:          func() time.Duration { return time.Second },
		CheckListeners: func(*config.Config) error { return nil },
		Upgrade: func() error {
			if h.upgradeFails.Load() {
				return errors.New("the successor has failed")
			}
			return h.start()
		}})
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, err := p.registry.SetMany(p.offer(h.held), "keepers", ""); err != nil {
		return err
	}
	p.items.MarkServing()
	h.process = p
	go p.settings.Run(p.stop) // ends with stop, or when a successor has taken over
	return nil
}

func (h *host) stop() {
	close(h.current().stop)
	synctest.Wait()
	h.process = nil
}

// offer gives the process the documents of a change, and returns the values of their knobs.
func (p *process) offer(items Items) map[string]string {
	values := map[string]string{}
	for name, content := range items {
		id := knob.NoDocument
		if content != nil {
			id = fmt.Sprintf("%s%.8x", keeperapi.DocumentPrefix, sha256.Sum256(content))
			p.items.Offer(keeperapi.Document{ID: id, Item: name, Content: content})
		}
		values[keeperapi.ConfigPrefix+name] = id
	}
	return values
}

// preflight is the node's answer before a commit.
func (p *process) preflight(items Items, now time.Time) (warnings []string, err error) {
	values := p.offer(items)
	if items[configitem.ACMEChallenge] != nil && !p.cfg.TLSOn() {
		return nil, errors.New("the node does not listen for TLS yet")
	}
	_, err = p.settings.Check(p.items, values)
	if err := errors.Join(err, p.items.Preflight(values, now)); err != nil {
		return nil, err
	}
	return append(p.settings.Warnings(p.items, values), p.items.CutOffs(values)...), nil
}

func (h *host) servesHTTPS() bool {
	return slices.ContainsFunc(h.current().cfg.ListenTLS, func(address string) bool { return strings.HasSuffix(address, ":443") })
}

// served returns the names for which a client gets a valid certificate on port 443.
func (h *host) served(now time.Time) (names []string) {
	for _, c := range h.current().items.Certificates.Get() {
		if h.servesHTTPS() && !now.After(c.Leaf.NotAfter) {
			names = append(names, c.Leaf.DNSNames...)
		}
	}
	return names
}

func (x *model) running() []*host {
	return slices.DeleteFunc(slices.Clone(x.hosts), func(h *host) bool { return h.current() == nil })
}

// throughHosts is fakeFleet.through.
func (x *model) throughHosts(items Items, record func() error) error {
	synctest.Wait()
	warned := map[*host][]string{}
	for _, h := range x.running() {
		warnings, err := h.current().preflight(items, x.now())
		if err != nil {
			return &keeperapi.Error{Code: keeperapi.CodePreflight, Message: h.name + ": " + err.Error()}
		}
		warned[h] = warnings
	}
	if x.cut == "before" {
		return errInterrupted
	}
	if err := record(); err != nil {
		return err
	}
	x.recorded = true
	for _, h := range x.hosts {
		warnings, asked := warned[h]
		x.warnings = append(x.warnings, warnings...)
		if _, changes := items[configitem.Settings]; changes {
			h.closingHTTPS = !asked || slices.ContainsFunc(warnings, func(w string) bool { return strings.HasPrefix(w, "HTTPS closes on [::]:443") })
		}
		x.deliver(h)
	}
	for _, name := range []string{configitem.Certificates, configitem.Settings} {
		if content, changes := items[name]; changes {
			x.versions = append(x.versions, Items{name: content})
		}
	}
	if x.cut == "after" {
		return errInterrupted
	}
	return nil
}

// deliver gives a running host the recorded items that it does not refuse. It returns the refusals, which a node reports.
func (x *model) deliver(h *host) (refused error) {
	p := h.current()
	if p == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(x.items)) {
		content := x.item(name)
		if slices.Equal(content, h.held[name]) {
			continue
		}
		values := p.offer(Items{name: content})
		err := p.items.CheckChange(keeperapi.ConfigPrefix+name, values[keeperapi.ConfigPrefix+name], x.now())
		if err != nil {
			refused = errors.Join(refused, err)
			continue
		}
		if _, err := p.registry.SetMany(values, "keepers", ""); err != nil {
			x.fail("%s cannot apply the item %s: %v", h.name, name, err)
		}
		h.mu.Lock()
		h.held[name] = content
		h.mu.Unlock()
		h.revision.Add(1)
	}
	return refused
}

func (x *model) start(h *host) {
	if err := h.start(); err != nil {
		x.fail("%s cannot start: %v", h.name, err)
	}
	synctest.Wait()
	x.deliver(h)
}

func (x *model) join() {
	x.joined++
	h := &host{name: fmt.Sprint("gw-", x.joined), dir: x.t.TempDir(), held: Items{}}
	h.offer = keeperapi.StoreOffer{Dir: "dir-" + h.name, Inbox: 3, Joined: true}
	h.revision.Store(1)
	x.hosts = append(x.hosts, h)
	x.say("%s joins", h.name)
	x.start(h)
}

func (x *model) stopHosts() {
	synctest.Wait()
	for _, h := range x.running() {
		h.stop()
	}
}

// changeHosts adds, removes, stops or starts a host, or breaks its upgrades. One host always runs.
func (x *model) changeHosts() {
	h := x.hosts[x.r.IntN(len(x.hosts))]
	up := h.current() != nil
	last := up && len(x.running()) == 1
	switch choice := x.r.IntN(7); {
	case choice < 2 && len(x.hosts) < 4:
		x.join()
	case choice < 5 && !last:
		x.remove(h)
	case !up:
		x.say("%s starts", h.name)
		x.start(h)
	case choice == 5 && !last:
		x.say("%s stops", h.name)
		h.stop()
	default:
		h.upgradeFails.Store(x.r.IntN(2) == 0)
		x.say("upgrades of %s fail: %v", h.name, h.upgradeFails.Load())
	}
}

func (x *model) remove(h *host) {
	effect, refusal := storeplan.Removal(x.stores, x.observeStore(), h.name, "")
	x.say("remove %s: %q, %v", h.name, effect, refusal)
	if refusal != nil {
		return
	}
	x.removed[h.name] = true
	x.unlocked = x.r.IntN(3) == 0
	if h.current() != nil {
		h.stop()
	}
	x.hosts = slices.DeleteFunc(x.hosts, func(other *host) bool { return other == h })
}

func (x *model) observeStore() *storeplan.Fleet {
	f := &storeplan.Fleet{Removed: x.removed, Locked: !x.unlocked, Hosts: len(x.hosts), NewID: func() string { return fmt.Sprint("id", x.r.Uint64()) }}
	for _, h := range x.running() {
		f.Nodes = append(f.Nodes, storeplan.Node{Name: h.name, StoreOffer: h.offer})
	}
	return f
}

// takeRole is the model of pushd/control/membership.
func (x *model) takeRole(h *host) {
	store, o := x.stores.Of(""), &h.offer
	running := func(names []string) int {
		return len(slices.DeleteFunc(x.running(), func(h *host) bool { return !slices.Contains(names, h.name) }))
	}
	switch role := storeplan.RoleOf(store, h.name, *o); {
	case role.Start != "" && role.Spare:
		o.Dir, o.Data = role.Start, keeperapi.DataReplica
	case role.Start != "":
		o.Dir, o.Data = role.Start, keeperapi.DataSingle
	case role.Shrink:
		o.Data = keeperapi.DataSingle
	case role.Copies == 1 && running(store.Joining) == 2:
		o.Data = keeperapi.DataGrowing
	case role.Copies == 3 && o.Data == keeperapi.DataGrowing && running(store.Names()) == 3:
		o.Data = keeperapi.DataReplica
	case role.Copies == 3 && o.Data == keeperapi.DataReplica && running(store.Names()) >= 2:
		o.Complete = x.stores.Revision
	}
}

func (x *model) recoverHosts() {
	x.unlocked = false
	retry := time.Duration(0)
	for _, h := range x.hosts {
		h.upgradeFails.Store(false)
		if h.current() == nil {
			x.start(h)
		}
		if h.current().settings.Problem() != nil {
			retry = time.Minute
		}
	}
	x.runHosts(retry + 10*time.Second)
}

// checkHosts requires that each running host matches the record, or else that the difference is reported. After a
// recovery, there must be no difference.
func (x *model) checkHosts(recovered bool) {
	for _, h := range x.running() {
		refused := x.deliver(h)
		p, load := h.current(), map[string]float64{}
		recorded, err := p.cfg.FleetSettings.Reload(x.item(configitem.Settings))
		p.settings.AddProgress(load)
		reported := load[pushdapi.LoadSettingsApplied] < float64(h.revision.Load())
		if err != nil || !p.cfg.SameFleetSettings(&recorded) && (recovered || !reported) {
			x.fail("%s runs with other settings than the recorded ones: %v", h.name, err)
		}
		if recovered && (refused != nil || p.settings.Problem() != nil) {
			x.fail("%s still reports a difference: %v, %v", h.name, refused, p.settings.Problem())
		}
	}
	store, pending := x.stores.Of(""), storeplan.Pending(x.stores, x.observeStore())
	if store.Generation != 1 || store.Copies == 0 {
		x.fail("the fleet has lost its store")
	}
	matches := len(store.Replicas) == 3 || len(x.running()) < 3
	for _, name := range store.Names() {
		matches = matches && !x.removed[name]
	}
	if recovered && (!matches || len(pending) > 0) {
		x.fail("the store has not reached its replicas: %q", pending)
	}
	waitsForHost := len(x.running()) < len(x.hosts)
	if !matches && len(pending) == 0 && len(store.Joining) == 0 && !waitsForHost {
		x.fail("the store lacks a replica or has a removed one, and nothing is pending")
	}
}
