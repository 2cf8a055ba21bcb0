package trust

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// Remove locks a machine out. It may be repeated. The keeper of the machine leaves the cluster before
// the removal is committed, and Run makes the new secrets only afterwards, so they never reach that keeper.
func (s *Service) Remove(ctx context.Context, by Caller, body state.Removal, dryRun bool) (*keeperapi.Removal, error) {
	name, token := body.Node, body.Token
	t, members := s.cfg.State.Trust(), s.cfg.Member.Status().Members
	host, joined := t.Hosts[name]
	if err := s.check(state.Command{Op: state.OpRemove, Who: by.Who, Why: by.Why, Body: body}); err != nil {
		return nil, err
	}
	if others := slices.DeleteFunc(s.cfg.Sessions.Using(token), func(id string) bool { return id == name }); len(others) > 0 {
		return nil, refuse(keeperapi.CodeExists, "the node %s also uses the token %s: give the other nodes a new token first", others[0], token)
	}
	gatewayTokens := s.cfg.State.GatewayTokens(s.cfg.Now())
	member := slices.ContainsFunc(members, func(m keeperapi.Member) bool { return m.ID == name })
	if err := s.CheckMajority(name); err != nil {
		return nil, err
	}
	if host.Keeper && member && !dryRun {
		if err := s.cfg.Member.Remove(ctx, name); err != nil {
			return nil, err
		}
	}
	done := t.Refuses(name) != nil && token == "" && !s.cfg.State.HasToken(keeperapi.HostAdmin(name)) // a commit would only rotate the secret again
	if !dryRun && !done {
		if err := s.commit(ctx, by, state.OpRemove, body); err != nil {
			return nil, err
		}
	}
	out := &keeperapi.Removal{Node: name, Keeper: host.Keeper}
	warn := func(format string, args ...any) { out.Warnings = append(out.Warnings, fmt.Sprintf(format, args...)) }
	for _, g := range gatewayTokens {
		if by := g.Creator.Token; by != "" && (by == token || by == keeperapi.HostAdmin(name)) {
			warn("the join token %s ends with the token %s, which created it: put the output of pushctl invite --gateway into your launch template", g.ID, by)
		} else if g.ID == host.Gateway {
			warn("%s can join again with its join token: if others can read that, run pushctl invite revoke %s", name, g.ID)
		}
	}
	address := net.JoinHostPort(host.Address, keeperapi.Port)
	remaining := slices.DeleteFunc(t.Keepers(), func(keeper string) bool { return keeper == address })
	for _, g := range t.Roster.GatewayTokens {
		if s.cfg.State.CheckGatewayToken(g, s.cfg.Now()) == nil && slices.Contains(g.Keepers, address) && !g.Reaches(remaining) {
			warn("the join token %s names no other keeper than %s, so it stops working: put the output of pushctl invite --gateway into your launch template", g.ID(), name)
		}
	}
	if !joined && !t.IsRetired(name) && t.Removed[name].Hash == "" && token == "" {
		warn("if %s had an API token, that token can still access the keepers and get the new secret: revoke it with pushctl nodes remove %s --token NAME", name, name)
	}
	if !joined && member {
		warn("the keeper %s is still a member: run pushctl keeper remove %s, and replace the CA of --raft-tls-ca", name, name)
	}
	if host.Keeper && !s.cfg.State.Trust().CA.Due && (t.CA.Current.Imported || t.CA.Next != nil && t.CA.Next.Imported) {
		warn("the disk of %s has the key of your CA: run pushctl rotate ca --ca-cert FILE --ca-key FILE with a new CA", name)
	}
	if host.Keeper && !t.CA.Current.Imported {
		warn("if others can read the disk of %s, give your back ends the output of pushctl trust ca, and run pushctl backup", name)
	}
	if host.Keeper && s.backupPassphrase() != "" {
		warn("the disk of %s has the fleet's backup passphrase: erase that disk, or change /etc/pushd/backup-passphrase on the other hosts", name)
	}
	if joined && t.Settings.Founder == name && t.Settings.JWTKeys != "" {
		warn("if the private key for client tokens is still on %s, replace it", name)
	}
	if s.cfg.Sessions.ExternalNATS() {
		warn("the login of %s at the external NATS still works: revoke it there", name)
	}
	return out, nil
}

// CheckMajority returns the refusal with which Remove would protect the keepers' majority, or nil.
func (s *Service) CheckMajority(name string) error {
	if no := roles.CheckMajority(s.cfg.Member.Status().Members, name); no != nil && s.cfg.State.Trust().Hosts[name].Keeper {
		return no
	}
	return nil
}
