package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/system/osfile"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// sockets are where a program of this machine has its sockets: root's, then
// those of the user, who started it in a login session or, as by cron or in a
// container, without one.
func sockets(getenv func(string) string, uid int, program string) []string {
	none := func(string) string { return "" }
	dirs := []string{settings.RuntimeDir(none, 0, program)}
	if dir := getenv("XDG_RUNTIME_DIR"); dir != "" {
		dirs = append(dirs, filepath.Join(dir, program))
	}
	if dir := settings.RuntimeDir(none, uid, program); uid != 0 && !isOthers(dir, uid) {
		dirs = append(dirs, dir)
	}
	return dirs
}

// isOthers tells a folder that somebody else has put where anybody may.
func isOthers(dir string, uid int) bool {
	info, err := os.Lstat(dir)
	if err != nil {
		return false
	}
	inode, ok := osfile.InodeOf(info)
	return ok && inode.UID != uid
}

// defaultNodes are the places where a node of this machine answers.
func defaultNodes(getenv func(string) string, uid int) (places []string) {
	for _, dir := range sockets(getenv, uid, "pushd") {
		places = append(places, filepath.Join(dir, "admin.sock"))
	}
	return append(places, "127.0.0.1:"+pushdapi.PrivatePort)
}

// chooseNodes says which nodes to ask: flags, then an explicit context, then
// PUSHCTL_NODE, then the current context; nil means the default places.
func chooseNodes(flags []string, contextName, fromEnv string, conf func() (*config, error)) ([]string, error) {
	if slices.Contains(flags, "") {
		return nil, Usagef("--node is empty: expected a socket path or host:port")
	}
	if len(flags) > 0 {
		return flags, nil
	}
	if contextName == "" && fromEnv != "" {
		return SplitList(fromEnv), nil
	}
	c, err := conf()
	if err != nil {
		return nil, err
	}
	if contextName == "" {
		contextName = c.Current
	}
	if contextName == "" {
		return nil, nil
	}
	return c.nodes(contextName)
}

// findNode returns the first of the default places where somebody listens. If
// none does, the error tells of the place that comes closest: one that exists
// and is not ours to open before one that is not there.
func findNode(ctx context.Context, places []string) (string, error) {
	failed := &SilentError{here: true}
	for _, p := range places {
		network, target, _ := pushdapi.Target(p)
		d := net.Dialer{Timeout: time.Second}
		conn, err := d.DialContext(ctx, network, target)
		if err == nil {
			conn.Close()
			return p, nil
		}
		failed.Asked++
		failed.Silent = append(failed.Silent, SilentNode{p, err})
	}
	for _, s := range failed.Silent {
		if errors.Is(s.Err, fs.ErrPermission) {
			return "", &SilentError{Asked: 1, Silent: []SilentNode{s}}
		}
	}
	return "", failed
}

// GateDefault is where clients connect to a node that is left as it is.
const GateDefault = "127.0.0.1:7400"

// GateOf is where clients of a node connect, as the node says, and whether by TLS:
// only so if it has to be, or if the node takes nothing else from this machine. It is GateDefault when the
// node does not answer, or does not say. The error tells what else to do when no
// client can connect there by itself.
func GateOf(ctx context.Context, node *pushdapi.Client, needTLS bool) (addr string, byTLS bool, err error) {
	s, err := node.Stats(ctx)
	if err != nil || len(s.Clients) == 0 {
		return GateDefault, false, nil
	}
	return GateOfStats(node, s, needTLS)
}

// GateOfStats is GateOf for a caller that already has the node's stats.
func GateOfStats(node *pushdapi.Client, s *pushdapi.Stats, needTLS bool) (addr string, byTLS bool, err error) {
	var plain, secure []netip.AddrPort
	for _, text := range s.Clients {
		a, err := netip.ParseAddrPort(text)
		switch {
		case err != nil, slices.Contains(s.ClientsProxy, text):
		case slices.Contains(s.ClientsTLS, text):
			secure = append(secure, a)
		default:
			plain = append(plain, a)
		}
	}
	switch {
	case !needTLS && len(plain) > 0 && (len(secure) == 0 || s.Shadow || IsLoopback(reach(node, plain[0]))):
		return reach(node, plain[0]), false, nil
	case len(secure) > 0:
		return reach(node, secure[0]), true, nil
	case len(plain) > 0:
		return "", false, errors.New("the node has no TLS listener for clients: remove --tls, or start the node with --listen-tls")
	}
	return "", false, fmt.Errorf("the node's client listener at %s accepts connections only through a proxy (PROXY protocol): give the proxy's address with --addr HOST:PORT", table.Safe(List(s.Clients, "and")))
}

// IsLoopback reports whether HOST:PORT is on this machine's loopback interface.
func IsLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// reach is how to reach an address of a node: all its interfaces by the one that we
// came by.
func reach(node *pushdapi.Client, a netip.AddrPort) string {
	if a.Addr().IsUnspecified() {
		return net.JoinHostPort(hostOf(node.Addr()), strconv.Itoa(int(a.Port())))
	}
	return a.String()
}

// hostOf is the host of a node's address, this one for a socket.
func hostOf(addr string) string {
	if network, target, _ := pushdapi.Target(addr); network == "tcp" {
		if host, _, err := net.SplitHostPort(target); err == nil {
			return host
		}
	}
	return "127.0.0.1"
}

// ConnRef is a connection as people name it: ID, or NODE/ID where several
// nodes are asked, since those that are no fleet number their connections
// alike.
type ConnRef struct{ node, Id string }

// ErrNoNodeName is the error of ParseConn for a text that begins with its only slash.
var ErrNoNodeName = errors.New("the node name before the slash is missing")

// ParseConn reads ID or NODE/ID. ID may be a socket ID.
func ParseConn(text string) (ConnRef, error) {
	i := strings.LastIndexByte(text, '/')
	r := ConnRef{text[:max(0, i)], text[i+1:]}
	if i == 0 {
		return r, fmt.Errorf("invalid connection %q: %w", text, ErrNoNodeName)
	}
	if pushdapi.IsSocketID(r.Id) {
		return r, nil
	}
	_, err := push.ParseHandle(r.Id)
	return r, err
}

// Among returns the nodes where the connection may be: all, or the one named.
func (r ConnRef) Among(ctx context.Context, nodes []*pushdapi.Client) ([]*pushdapi.Client, error) {
	if r.node == "" {
		return nodes, nil
	}
	for _, c := range nodes {
		if c.Name() == r.node { // as keepers know it
			return []*pushdapi.Client{c}, nil
		}
	}
	a := Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (string, error) {
		v, err := c.Version(ctx)
		if err != nil {
			return "", err
		}
		return v.Node, nil
	})
	var of []*pushdapi.Client
	for i, name := range a.Vals {
		if name == r.node {
			of = append(of, nodes[a.From[i]])
		}
	}
	switch {
	case len(of) > 0:
		return of, nil
	case len(a.Vals) == 0:
		return nil, a.Err()
	case len(a.Silent) > 0:
		return nil, &SilentError{Asked: a.Asked, Silent: a.Silent, said: fmt.Sprintf("none of the nodes that responded is named %s", table.Safe(r.node))}
	}
	slices.Sort(a.Vals)
	return nil, Usagef("node %s is not among the selected nodes (%s): check in pushctl nodes that it runs, or select others with --node or --context", table.Safe(r.node), table.Safe(strings.Join(slices.Compact(a.Vals), ", ")))
}

// Called returns the nodes of a name.
func Called(ctx context.Context, nodes []*pushdapi.Client, name string) ([]*pushdapi.Client, error) {
	return ConnRef{node: name}.Among(ctx, nodes)
}

// Located makes the commands to try about the connection's own node: a knob is
// turned there and not on the whole fleet, and when several nodes were asked its
// name stands before the connection's ID.
func Located(try []pushdapi.Hint, c *pushdapi.Conn, asked int) {
	if c.Node == "" {
		return
	}
	for i, h := range try {
		if strings.HasPrefix(h.Command, "pushctl knob set ") && !strings.Contains(h.Command, " --on ") {
			try[i].Command += " --on " + pushdapi.Quote("node="+c.Node)
			continue
		}
		if asked < 2 {
			continue
		}
		words := strings.Split(h.Command, " ")
		for k, w := range words {
			if w == c.Conn && words[1] != "trace" { // that takes a user
				words[k] = pushdapi.Quote(table.ConnID(c.Node, c.Conn))
			}
		}
		try[i].Command = strings.Join(words, " ")
	}
}

// GoneHint points at the ring of closed connections when one is not found.
func GoneHint(err error) error {
	if IsNotFound(err) && !strings.Contains(err.Error(), "pushctl closed") {
		return Advise(err, "  if it has closed  pushctl closed")
	}
	return err
}

// Answers are what several nodes said, in the order they were named.
type Answers[T any] struct {
	Vals   []T
	From   []int // nodes[From[i]] said Vals[i]
	Asked  int
	Silent []SilentNode
}

// Ask puts a question to all nodes, or to what stands for them, at once.
func Ask[N interface{ Addr() string }, T any](ctx context.Context, nodes []N, f func(context.Context, N) (T, error)) *Answers[T] {
	vals, errs := make([]T, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, c := range nodes {
		wg.Go(func() { vals[i], errs[i] = f(ctx, c) })
	}
	wg.Wait()
	a := &Answers[T]{Asked: len(nodes)}
	for i, c := range nodes {
		if errs[i] != nil {
			a.Silent = append(a.Silent, SilentNode{place(c), errs[i]})
			continue
		}
		a.Vals = append(a.Vals, vals[i])
		a.From = append(a.From, i)
	}
	return a
}

// place is where a node is, behind its name if that is known and another word.
func place(c interface{ Addr() string }) string {
	if n, ok := c.(interface{ Name() string }); ok && n.Name() != "" && n.Name() != c.Addr() {
		return n.Name() + " " + c.Addr()
	}
	return c.Addr()
}

// Err is nil when all nodes answered. What all of them refuse as wrong is an
// error of the command line.
func (a *Answers[T]) Err() error {
	if len(a.Silent) == 0 {
		return nil
	}
	wrong := func(s SilentNode) bool {
		e, ok := errors.AsType[*pushdapi.Error](s.Err)
		return ok && e.Status == http.StatusBadRequest && e.Code != "http"
	}
	if len(a.Vals) == 0 && !slices.ContainsFunc(a.Silent, func(s SilentNode) bool { return !wrong(s) }) {
		return Misuse(a.Silent[0].Err)
	}
	return &SilentError{Asked: a.Asked, Silent: a.Silent}
}

// Known drops nodes that answered "not found" when another node knew: with
// several nodes asked for one connection, all but one say so.
func (a *Answers[T]) Known() error {
	var rest []SilentNode
	for _, s := range a.Silent {
		if !IsNotFound(s.Err) {
			rest = append(rest, s)
		}
	}
	if len(a.Vals) == 0 && len(rest) == 0 && len(a.Silent) > 0 {
		return a.Silent[0].Err
	}
	known := a.Silent
	a.Silent = rest
	err := a.Err()
	s, _ := err.(*SilentError)
	if s == nil {
		return err
	}
	if len(a.Vals) == 0 && len(known) > len(rest) {
		i := slices.IndexFunc(known, func(n SilentNode) bool { return IsNotFound(n.Err) })
		s.said = known[i].Err.Error()
	}
	return s
}

// IsNotFound tells what a node does not have.
func IsNotFound(err error) bool {
	e, ok := errors.AsType[*pushdapi.Error](err)
	return ok && e.Status == 404
}

// NodeName is what a node calls itself, or its address when it does not say.
func NodeName(ctx context.Context, c *pushdapi.Client) string {
	if c.Name() != "" {
		return c.Name()
	}
	if v, err := c.Version(ctx); err == nil && v.Node != "" {
		return v.Node
	}
	return c.Addr()
}

// First is the answer of the first node that gives one: any knows all.
func First[T any](ctx context.Context, nodes []*pushdapi.Client, ask func(context.Context, *pushdapi.Client) (T, error)) (v T, err error) {
	for _, node := range nodes {
		a := Ask(ctx, []*pushdapi.Client{node}, ask)
		if len(a.Vals) > 0 {
			return a.Vals[0], nil
		}
		err = a.Err()
	}
	return v, err
}
