package app

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// FleetClients is Clients for a command that reads a whole fleet. Like a Survey, it asks the nodes of
// any keepers that are named, and the nodes that they listed last if they cannot list them now.
func (o *Options) FleetClients(ctx context.Context) ([]*pushdapi.Client, error) {
	if o.Named != nil {
		return o.Clients(ctx)
	}
	k, _, err := credentials(o.find.keepers, false, o.find.context, o.Getenv, o.config)
	if err != nil {
		return nil, err
	}
	if k.addrs == nil {
		return o.Clients(ctx)
	}
	known, err := o.fleetNodes()
	_, silent := errors.AsType[*unreachable](err)
	switch {
	case len(known) > 0:
		o.rememberNodes(k.addrs, known)
	case err == nil || silent || isLeaderless(err): // a keeper that has restarted without a leader may know no node
		if cached, listed := o.recallNodes(k.addrs); cached != nil {
			fmt.Fprintf(o.Err, "the keepers cannot list the nodes; using the node list cached at %s\n", listed.Local().Format(time.DateTime))
			o.find.all, o.find.err = cached, nil
		}
	}
	return o.everybody()
}

// NearestClients is Clients for a command that any node can serve. If this machine has no node, it asks those of the
// named keepers.
func (o *Options) NearestClients(ctx context.Context) ([]*pushdapi.Client, error) {
	if nodes, err := o.Clients(ctx); err == nil {
		return nodes, nil
	}
	return o.FleetClients(ctx)
}

// nodeCache returns the file with the addresses of the nodes that these keepers listed last, or ""
// if the user has no cache folder. The file lets pushctl status, message and others work while the keepers are down.
func (e *Env) nodeCache(keepers []string) string {
	dir := e.Getenv("XDG_CACHE_HOME")
	if home := e.Getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".cache")
	}
	if dir == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(keepers)), ",")))
	return filepath.Join(dir, "pushctl", "nodes-"+hex.EncodeToString(sum[:8])+".json")
}

// rememberNodes ignores errors: the cache is a fallback, and an unreadable one counts as none.
func (e *Env) rememberNodes(keepers []string, nodes []keeperapi.NodeInfo) {
	addresses := map[string]string{}
	for i := range nodes {
		addresses[nodes[i].ID] = nodes[i].Address
	}
	text, err := json.Marshal(addresses)
	if file := e.nodeCache(keepers); file != "" && err == nil && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = os.WriteFile(file, text, 0o600)
	}
}

// recallNodes returns the remembered nodes, or nil, and when they were listed.
func (e *Env) recallNodes(keepers []string) (nodes []keeperapi.NodeInfo, listed time.Time) {
	f, err := os.Open(e.nodeCache(keepers))
	if err != nil {
		return nil, listed
	}
	defer f.Close()
	var addresses map[string]string
	info, err := f.Stat()
	if err != nil || json.NewDecoder(f).Decode(&addresses) != nil {
		return nil, listed
	}
	for id, address := range addresses {
		nodes = append(nodes, keeperapi.NodeInfo{Node: keeperapi.Node{ID: id, Address: address}})
	}
	slices.SortFunc(nodes, func(a, b keeperapi.NodeInfo) int { return strings.Compare(a.ID, b.ID) })
	return nodes, info.ModTime()
}
