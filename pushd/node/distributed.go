package node

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/agent"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
)

// declareConfig declares the configuration that keepers distribute. Applications take effect before the
// rest of the node is built, because the last known good values may include their knobs.
func (n *Node) declareConfig() agent.Documents {
	n.config = distributed.New(distributed.Config{Registry: n.knobs.registry, Dir: filepath.Join(n.cfg.StateDir, "config"),
		Required: n.cfg.Keeper.Require, TLSHosts: n.cfg.TLSHosts(),
		CheckApps: func(names []string) error { return n.knobs.queue.Apps.Fits(n.withOwnApps(names)) }})
	n.config.OnChange(n.applyConfig)
	return n.config.Disk
}

func (n *Node) withOwnApps(names []string) []string {
	own := n.cfg.AppNames()
	return append(own, slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return slices.Contains(own, name) })...)
}

// applyConfig hands all items to the parts of the node that exist. Each part ignores an unchanged item.
func (n *Node) applyConfig() {
	c := n.config
	if c == nil {
		return
	}
	n.knobs.queue.Apps.Replace(n.withOwnApps(c.AppNames()))
	if n.shared == nil {
		return
	}
	if !n.cfg.Shadow { // which lets nothing out
		n.applyWebhooks()
		n.replacePusherApps(c.Pusher.Get())
	}
	n.shared.Allow.Set(c.Allow.Get())
	n.shared.Deny.Set(c.Deny.Get())
	if n.tokens != nil {
		n.tokens.Replace(c.TokenKeys.Get(), c.TokenSecret.Get())
	}
	if n.shared.TLS != nil {
		roots := c.ClientCA.Get()
		if n.cfg.Auth == config.AuthNone {
			roots = nil
		}
		n.shared.TLS.Replace(c.Certificates.Get(), roots)
	}
}

func (n *Node) applyWebhooks() {
	targets := maps.Clone(n.backEnds)
	if t := n.config.Webhook.Get(); t.URL != "" {
		targets[""] = t
	}
	maps.Copy(targets, n.config.Apps.Get())
	maps.DeleteFunc(targets, func(_ string, t events.Target) bool { return t.URL == "" })
	n.events.Replace(targets)
}

// preflight checks a change that the keepers are about to commit.
func (n *Node) preflight(values map[string]string, limited []string) error {
	if err := n.config.Preflight(values, time.Now()); err != nil {
		return err
	}
	return n.vetKnobs(values, limited)
}

// configProblem returns nil unless a required item is missing.
func (n *Node) configProblem() *pushdapi.Problem {
	if n.config == nil {
		return nil
	}
	missing := n.config.Missing()
	if len(missing) == 0 {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemConfigMissing, NotReady: true,
		Message: fmt.Sprintf("the node has not received %s from the keepers: run pushctl config set %s FILE", strings.Join(missing, " and "), missing[0])}
}
