package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/dialaddr"
	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
	"github.com/urfave/cli/v2"
)

// given is what a command line says about whom to ask.
type given struct {
	context string
	nodes   []string
	keepers keepers
	listed  bool // the nodes are those that the current context lists
}

func givenBy(c *cli.Context) given {
	return given{context: c.String("context"), nodes: Several(c, "node"),
		keepers: keepers{addrs: Several(c, "keeper"), ca: c.String("keeper-ca"), tokenFile: c.String("token-file")}}
}

// finder knows where the nodes of a fleet are, and what to show them.
type finder struct {
	given
	ctx  context.Context // of the command
	ask  sync.Once
	all  []keeperapi.NodeInfo
	show pushdapi.Options // to them
	err  error            // why they are not known

	askHosts sync.Once
	hosts    []keeperapi.HostInfo
}

// deadPatience is how long a node may take that keepers have not heard of: it may
// live, but the others should not wait for it.
const deadPatience = time.Second

// everybody returns clients of all nodes that the keepers know.
func (o *Options) everybody() ([]*pushdapi.Client, error) {
	all, err := o.fleetNodes()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, Advise(errors.New("no node is registered with the keepers"), "  register a node   pushfleetd --keeper ADDR …     or query a node: pushctl --node ADDR …")
	}
	var cs []*pushdapi.Client
	for i := range all {
		cs = append(cs, o.found(&all[i]))
	}
	return cs, nil
}

// AllClients is Clients for a command that changes every node. Unless nodes are named, these are the nodes of the
// keepers. It never takes this machine's node for a larger fleet.
func (o *Options) AllClients(ctx context.Context) ([]*pushdapi.Client, error) {
	if o.Named != nil || o.all {
		return o.Clients(ctx)
	}
	return o.allNodes(ctx, o.Clients)
}

// allNodes returns the nodes of the named keepers. local finds this machine's node.
func (o *Options) allNodes(ctx context.Context, local func(context.Context) ([]*pushdapi.Client, error)) ([]*pushdapi.Client, error) {
	k, _, err := credentials(o.find.keepers, false, o.find.context, o.Getenv, o.config)
	if err != nil {
		return nil, err
	}
	if k.addrs == nil {
		nodes, err := local(ctx)
		if err != nil {
			return nil, err
		}
		return nodes, checkAlone(ctx, nodes[0])
	}
	if known, err := o.fleetNodes(); err == nil && len(known) == 1 { // a single node needs no --api
		if nodes, err := local(ctx); err == nil && NodeName(ctx, nodes[0]) == known[0].ID {
			return nodes, nil
		}
	}
	return o.everybody()
}

// checkAlone returns an error if a node has links to other nodes.
func checkAlone(ctx context.Context, node *pushdapi.Client) error {
	s, err := node.Stats(ctx)
	if err != nil {
		return err
	}
	if len(s.Links) > 0 {
		return Usagef("this machine's node is one of %d, and pushctl cannot find the others: add --keeper ADDR or --context NAME", len(s.Links)+1)
	}
	return nil
}

// fleetNodes asks the keepers that the command names, once.
func (o *Options) fleetNodes() ([]keeperapi.NodeInfo, error) {
	f := o.find
	f.ask.Do(func() { f.all, f.err = o.askForNodes() })
	return f.all, f.err
}

func (o *Options) askForNodes() ([]keeperapi.NodeInfo, error) {
	f := o.find
	k, err := chooseKeepers(f.keepers, f.context, o.Getenv, o.config)
	if err != nil {
		return nil, err
	}
	if f.show, err = o.shown(k); err != nil {
		return nil, err
	}
	fl, err := o.fleet(f.ctx, k)
	if err != nil {
		return nil, err
	}
	defer fl.Close()
	fl.Need = keeperapi.RoleRead
	all, err := fl.Nodes(f.ctx, keeperapi.Read{Stale: true})
	return all, fl.Advised(f.ctx, err)
}

// Gateways asks the keepers again, and returns the clients of the gateways that they list now, by name. It returns nil
// if the keepers do not respond, or have not chosen this command's nodes.
func (o *Options) Gateways() map[string]*pushdapi.Client {
	if o.Named != nil || o.find.all == nil {
		return nil
	}
	all, err := o.askForNodes()
	if err != nil {
		return nil
	}
	gateways := map[string]*pushdapi.Client{}
	for i := range all {
		if all[i].HostState == keeperapi.HostGateway {
			gateways[all[i].ID] = o.found(&all[i])
		}
	}
	return gateways
}

// found is the client of a node that keepers know.
func (o *Options) found(n *keeperapi.NodeInfo) *pushdapi.Client {
	show := o.find.show
	show.Name = n.ID
	if n.DeadForMS > 0 {
		show.AliveTimeout = min(show.Timeout, deadPatience)
	}
	if !strings.Contains(n.Address, "://") {
		show.Closed = errNoAPI
		return pushdapi.New(n.ID, show)
	}
	if name := n.Labels[keeperapi.LabelAPIName]; name != "" {
		show.TLS = cmp.Or(show.TLS, &tls.Config{}).Clone()
		show.TLS.ServerName = name
	}
	return pushdapi.New(n.Address, show)
}

var errNoAPI = errors.New("the node cannot be reached from other hosts: start pushd with --api, or run pushctl on the node's host")

// shown is what nodes are shown, and how they are checked.
func (o *Options) shown(k keepers) (pushdapi.Options, error) {
	// The node's log and tee status tell which of several it was.
	show := pushdapi.Options{Timeout: o.Timeout, CheckRelease: true, UserAgent: fmt.Sprintf("pushctl[%d]", os.Getpid())}
	var noToken, noCA error
	show.Token, noToken = k.secret()
	show.TLS, noCA = trust(k.ca, true)
	return show, cmp.Or(noToken, noCA)
}

// Client asks the node at an address, or the one that keepers know by that name.
func (o *Options) Client(addr string) *pushdapi.Client {
	addr = dialaddr.Normalize(hostname.ToASCII(addr))
	f := o.find
	if f == nil {
		return pushdapi.New(addr, pushdapi.Options{Timeout: o.Timeout, CheckRelease: true})
	}
	secure := strings.HasPrefix(addr, "https:")
	// The token of the current context is not for nodes that are named otherwise,
	// unless they are of its fleet.
	elsewhere := f.context == "" && !f.listed
	if name := isName(addr) && !f.listed; name || secure && elsewhere {
		n, err := o.known(addr)
		if n != nil {
			return o.found(n)
		}
		if name && err != nil { // it may be a host, too
			if _, no := net.DefaultResolver.LookupHost(f.ctx, addr); no != nil {
				return closed(addr, err)
			}
		}
	}
	k, _, err := credentials(f.keepers, elsewhere, f.context, o.Getenv, o.config)
	show, missing := o.shown(k)
	if err = cmp.Or(err, missing); err != nil && secure {
		return closed(addr, err)
	}
	return pushdapi.New(addr, show) // a node that is asked in the clear needs none of it
}

// known returns the node that keepers know by a name or the address of its API, nil
// for none.
func (o *Options) known(addr string) (*keeperapi.NodeInfo, error) {
	k, err := chooseKeepers(o.find.keepers, o.find.context, o.Getenv, o.config)
	if err != nil || k.addrs == nil {
		return nil, nil // there is nobody to ask
	}
	all, err := o.fleetNodes()
	i := slices.IndexFunc(all, func(n keeperapi.NodeInfo) bool {
		return strings.Contains(n.Address, "://") && (n.ID == addr || n.Address == addr)
	})
	switch {
	case i >= 0:
		return &all[i], nil
	case err != nil:
		return nil, err
	}
	return o.knownShadow(k, addr), nil
}

// knownShadow is like known for a joined shadow, which is a host of the fleet but not one of its nodes.
func (o *Options) knownShadow(k keepers, addr string) *keeperapi.NodeInfo {
	f := o.find
	f.askHosts.Do(func() {
		fleet, err := o.fleet(f.ctx, k)
		if err != nil {
			return
		}
		defer fleet.Close()
		trust, err := fleet.Trust(f.ctx)
		if err == nil {
			f.hosts = trust.Hosts
		}
	})
	for _, h := range f.hosts {
		url := "https://" + net.JoinHostPort(h.Address, keeperapi.NodeAPIPort)
		if h.Shadow && (h.Name == addr || url == addr) {
			return &keeperapi.NodeInfo{Node: keeperapi.Node{ID: h.Name, Address: url}}
		}
	}
	return nil
}

// closed is a node that cannot be asked, for a reason that is not its own.
func closed(addr string, why error) *pushdapi.Client {
	return pushdapi.New(addr, pushdapi.Options{Closed: errors.New(why.Error())})
}

// isName tells what can be a node's name from what is surely an address.
func isName(s string) bool {
	_, err := netip.ParseAddr(s)
	return err != nil && s != "localhost" && !strings.ContainsAny(s, "/:@")
}

// Member returns a client of the node that the keepers know by that name, or nil if they know no
// API address for it.
func (o *Options) Member(name string) *pushdapi.Client {
	if n, _ := o.known(name); n != nil {
		return o.found(n)
	}
	return nil
}
