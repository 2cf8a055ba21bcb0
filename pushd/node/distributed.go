package node

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/redact"
	"github.com/pushfleet/pushfleet/internal/textfile"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
)

// openConfig declares the configuration items and reads their files. Applications take effect before the
// rest of the node is built, because the last known good values may include their knobs.
func (n *Node) openConfig() error {
	registry := n.knobs.registry
	if n.cfg.Keeper.Off() || n.cfg.JoinedShadow() {
		registry = knob.NewRegistry() // nobody can set an item, so the node does not list their knobs
	}
	n.config = distributed.New(distributed.Config{Registry: registry, Dir: filepath.Join(n.cfg.StateDir, "config"),
		Required: n.cfg.RequiredItems(), TLSHosts: n.cfg.TLSHosts(), Files: n.cfg.ItemFiles(), ReadFile: textfile.ReadRaw, Log: n.log,
		CheckApps: func(names []string) error { return n.knobs.queue.Apps.Fits(n.withOwnApps(names)) }})
	n.config.OnChange(n.applyConfig)
	return n.config.Open()
}

// useConfig connects the items to the parts of the node, which must all exist.
func (n *Node) useConfig() {
	c := n.config
	n.applyConfig()
	if !n.cfg.Shadow {
		c.Pusher.Use(n.usePusherApps)
	}
	if n.tokens != nil {
		c.TokenKeys.Use(func(keys []auth.Key) { n.tokens.UseKeys(keys, c.TokenKeys.FromKeepers()) })
		c.TokenSecret.Use(n.tokens.UseSecret)
	}
	if n.shared.TLS != nil {
		c.Certificates.Use(n.shared.TLS.UseCertificates)
	}
	if n.shared.TLS != nil && n.cfg.Auth != config.AuthNone && n.cfg.Auth != config.AuthPusher {
		c.ClientCA.Use(func(text []byte) {
			roots, _ := tlsfile.Roots("", text) // nil without a text
			n.shared.TLS.UseClientCAs(roots)
		})
	}
	c.MarkServing()
}

func (n *Node) newTLSServer() (*tlsconn.Server, error) {
	c := n.config
	keys := n.tickets.Keys
	if file := n.cfg.TLS.TicketSecret; file != "" {
		derived, err := tlsfile.OpenTickets(file, n.log)
		if err != nil {
			return nil, err
		}
		keys = func(now time.Time) [][32]byte { return derived.Current(now).Keys() }
	}
	return tlsconn.NewServer(tlsconn.ServerConfig{Knobs: n.knobs.tls, TicketKeys: keys, Refresh: c.ReloadTLS, Log: n.log,
		Failing: func() error { return cmp.Or(slices.Concat(c.ClientCA.Failing(), c.Certificates.Failing())...) }}), nil
}

func (n *Node) withOwnApps(names []string) []string {
	own := n.cfg.AppNames()
	return append(own, slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return slices.Contains(own, name) })...)
}

// applyConfig hands the items that have no files to the parts of the node that exist. Each part ignores an unchanged item.
func (n *Node) applyConfig() {
	c := n.config
	n.knobs.queue.Apps.Replace(n.withOwnApps(c.AppNames()))
	if n.shared == nil {
		return
	}
	if !n.cfg.Shadow { // which lets nothing out
		n.applyWebhooks()
	}
	n.shared.Allow.Set(c.Allow.Get())
	n.shared.Deny.Set(c.Deny.Get())
	if n.shared.TLS != nil {
		n.shared.TLS.SetChallenges(c.Challenges.Get())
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
	if err := cmp.Or(n.vetSettings(values), n.vetChallenge(values)); err != nil {
		return err
	}
	return n.vetKnobs(values, limited)
}

// warnings describes the effects of a change that an operator may not expect.
func (n *Node) warnings(values map[string]string) []string {
	return append(n.converge.Warnings(n.config, values), n.config.CutOffs(values)...)
}

// nameProblem returns nil unless clients are locked out by a certificate for other names. A fleet with domains
// serves only those, so a removed domain is no problem.
func (n *Node) nameProblem() *pushdapi.Problem {
	name, handshakes := n.shared.TLS.UncoveredName()
	if name == "" {
		return nil
	}
	if domains := n.config.Domains.Get(); domains != nil && domains.Find(name) == nil {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemCertificateName, Message: fmt.Sprintf(
		"no certificate covers %.253q, so the last %d clients could not connect; install a certificate for that name, or run pushctl config rollback certificates", name, handshakes)}
}

// fileProblem returns nil unless a file of an item is refused. It omits certificates and keys, whose released codes
// come from the node's stats.
func (n *Node) fileProblem() *pushdapi.Problem {
	err := n.config.Refused(configitem.Certificates, configitem.ClientCA, configitem.TokenKeys, configitem.TokenSecret)
	if err == nil {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemFileRefused,
		Message: "cannot load a changed file, so its previous content stays in use: " + redact.Text(err.Error())}
}

// configProblem returns nil unless a required item is missing.
func (n *Node) configProblem() *pushdapi.Problem {
	missing := n.config.Missing()
	if len(missing) == 0 {
		return nil
	}
	action := "run pushctl config set " + missing[0] + " FILE"
	acme, _ := n.config.After(configitem.ACME, nil)
	ordered := acme != nil && missing[0] == configitem.Certificates
	if ordered {
		action = "wait until they have obtained a certificate, or see pushctl domain list"
	}
	// A fleet that is adding TLS must stay ready for its present clients, and a load balancer must let the CA through.
	usable := !slices.Contains(n.cfg.Keeper.Require, missing[0]) && (ordered || n.cfg.ServesPlaintext())
	return &pushdapi.Problem{Code: pushdapi.ProblemConfigMissing, NotReady: !usable,
		Message: fmt.Sprintf("the node has not received %s from the keepers: %s", strings.Join(missing, " and "), action)}
}
