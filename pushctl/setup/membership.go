package setup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// checkMembership returns nil if the host is unused, is known to the token's fleet, or is marked as replaced. It
// marks a stopped host if its fleet has continued without it, or with replace if the token's fleet does not know it.
func (h *host) checkMembership(ctx context.Context, o *app.Options, t joinToken, replace bool) error {
	if h.installed == nil || h.identity(pushd).CheckReplaced(ctx) != nil {
		return nil
	}
	ours, at := h.lineage(), app.List(t.keepers, "or")
	theirs, err := chainOf(ctx, t)
	related := pki.ShareKey(ours, theirs) && t.shadow == h.installed.Shadow
	if related {
		if err = h.authenticate(ctx, o, t, ours); err == nil {
			return h.checkKnown(t, theirs, replace)
		}
	}
	switch no, refused := errors.AsType[*keeperapi.Error](err); {
	case err != nil && (!refused || no.Code != keeperapi.CodeToken && no.Code != keeperapi.CodeRemoved):
		return fmt.Errorf("this host is already set up as %s, and cannot confirm that the fleet at %s knows it, so nothing was changed: %s; if the token is from another fleet or from before a restore, discard it, and otherwise check that those keepers are running", h.Name, at, app.KeeperCause(err))
	case h.joinedWith(t) && !t.gateway:
		return fmt.Errorf("the fleet at %s no longer knows this host, and the token was already used: create a new one with pushctl invite", at)
	case replace:
	case !related:
		return fmt.Errorf("this host is already set up as %s, for another fleet or role, so nothing was changed: use the token on another host, or %s", h.Name, replaceAdvice)
	case no.Code == keeperapi.CodeToken && theirs[1].NotBefore.Before(ours[0].NotBefore): // a restore makes a new CA
		return fmt.Errorf("this host belongs to a restored fleet, and the token is from the older fleet at %s, so nothing was changed: stop the old hosts, and join them with tokens from the restored fleet; to go back to the older fleet instead, %s", at, replaceAdvice)
	case h.isRunning():
		return fmt.Errorf("the fleet at %s was restored without this host or has removed it, but the host is running, so nothing was changed: if that is the fleet to keep, stop pushd and keeper here, and repeat this command", at)
	}
	return h.markReplaced()
}

// checkKnown refuses a join that would leave a listed host as it is, although the host has to start anew.
func (h *host) checkKnown(t joinToken, theirs []*x509.Certificate, replace bool) error {
	advice := "so nothing was changed: stop pushd and keeper here, run pushctl nodes remove " + h.Name + " in the fleet, and join with a new token"
	roots, err := os.ReadFile(h.identity(pushd).Path(identity.CAFile))
	switch {
	case err != nil:
		return err
	case replace && !h.joinedWith(t):
		return errors.New("--replace cannot replace a host that the fleet still lists, " + advice)
	case !pki.ShareKey(pki.Lineage(string(roots), ""), theirs):
		return errors.New("the fleet lists this host, but has continued with a CA that the host does not trust, " + advice)
	}
	return nil
}

// lineage returns the host's current CA, and then the earlier ones; nothing if its files are unreadable.
func (h *host) lineage() []*x509.Certificate {
	roots, _ := os.ReadFile(h.identity(pushd).Path(identity.CAFile))
	chain, _ := os.ReadFile(h.identity(pushd).Path(identity.CertFile))
	return pki.Lineage(string(roots), string(chain))
}

// chainOf returns the certificate of one of the token's keepers, followed by at least its CA.
func chainOf(ctx context.Context, t joinToken) (_ []*x509.Certificate, err error) {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialMax}, Config: pki.Pinned(t.pin)}
	for _, address := range t.keepers {
		var c net.Conn
		if c, err = dialer.DialContext(ctx, "tcp", address); err == nil {
			defer c.Close()
			return c.(*tls.Conn).ConnectionState().PeerCertificates, nil
		}
	}
	return nil, err
}

// authenticate presents the host's token in a renewal, which works for shadows and without a leader. A request
// without a revision changes nothing. The keeper must match both the join token and the host's lineage.
func (h *host) authenticate(ctx context.Context, o *app.Options, t joinToken, lineage []*x509.Certificate) error {
	token, err := os.ReadFile(h.identity(pushd).Path(identity.TokenFile))
	if err != nil {
		return err
	}
	secure := pki.Pinned(t.pin)
	secure.InsecureSkipVerify, secure.ServerName, secure.RootCAs = false, pki.KeeperName, x509.NewCertPool()
	for _, c := range lineage {
		secure.RootCAs.AddCert(c)
	}
	client := keeperapi.NewClient(t.keepers, keeperapi.ClientOptions{TLS: secure, Timeout: max(o.Timeout, enrollMax), UserAgent: "pushctl"})
	defer client.Close()
	_, err = client.Renew(ctx, keeperapi.RenewRequest{Token: strings.TrimSpace(string(token)), Part: keeperapi.PartNode, Due: true})
	return err
}
