package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

const (
	reconcileEvery = 2 * time.Second
	tokenBytesMin  = 32
)

// tokenFiles are the keys of the chart's Secret of API tokens.
var tokenFiles = []struct {
	name string
	role keeperapi.Role
}{{"nodes", keeperapi.RoleOperate}, {"admin", keeperapi.RoleAdmin}, {"backend", keeperapi.RolePublish}, {"metrics", keeperapi.RoleRead}}

// reconciler runs beside each keeper, and acts while that keeper leads.
type reconciler struct {
	keeper         *keeperapi.Client
	cluster        cluster
	keepers, nodes string // names of the StatefulSets
	gateways       string // name of the Deployment; may be empty
	tokens         string // directory
	log            *slog.Logger
}

func (r *reconciler) run(ctx context.Context) {
	reported := ""
	for {
		switch err := r.step(ctx); {
		case ctx.Err() != nil:
			return
		case err != nil && err.Error() != reported:
			reported = err.Error()
			r.log.Warn("cannot reconcile; retrying", "err", err)
		case err == nil && reported != "":
			reported = ""
			r.log.Info("reconciliation has recovered")
		}
		pause(ctx, reconcileEvery)
	}
}

func (r *reconciler) step(ctx context.Context) error {
	status, err := r.keeper.Status(ctx)
	if err != nil || status.LeaderID != status.ID {
		return err
	}
	return errors.Join(r.addTokens(ctx), r.removeKeepers(ctx, status.Members), r.forgetNodes(ctx))
}

// addTokens never removes a token: pods see a changed Secret at different times, so the old
// token must work until an operator removes it.
func (r *reconciler) addTokens(ctx context.Context) error {
	known, err := r.keeper.Tokens(ctx, keeperapi.Read{})
	if err != nil {
		return fmt.Errorf("list the tokens: %w", err)
	}
	var errs []error
	for _, file := range tokenFiles {
		errs = append(errs, r.addToken(ctx, file.name, file.role, known))
	}
	return errors.Join(errs...)
}

func (r *reconciler) addToken(ctx context.Context, file string, role keeperapi.Role, known []keeperapi.Token) error {
	secret, err := textfile.ReadToken(textfile.ReadRaw, filepath.Join(r.tokens, file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if len(secret) < tokenBytesMin {
		return fmt.Errorf("the token %q has %d bytes: use at least %d random characters", file, len(secret), tokenBytesMin)
	}
	hash := keeperapi.HashToken(secret)
	name := file + "-" + hash[:8]
	if slices.ContainsFunc(known, func(t keeperapi.Token) bool { return t.Name == name }) {
		return nil
	}
	request := keeperapi.TokenRequest{TokenSet: keeperapi.TokenSet{Name: name, Role: role, Hash: hash}, Ask: keeperapi.Ask{Why: "from the Kubernetes Secret"}}
	if _, err := r.keeper.SetToken(ctx, request); err != nil {
		return fmt.Errorf("add the token %s: %w", name, err)
	}
	r.log.Info("added a token", "name", name, "role", role)
	return nil
}

// removeKeepers reads the scale after the members were listed. In the other order, it could
// remove a keeper that a scale-up has just added.
func (r *reconciler) removeKeepers(ctx context.Context, members []keeperapi.Member) error {
	set, err := r.cluster.scale(ctx, r.keepers)
	if err != nil {
		return err
	}
	for _, m := range members {
		if !set.dropped(m.ID) {
			continue
		}
		if err := removeKeeper(ctx, r.keeper, m.ID); err != nil {
			return err
		}
		r.log.Info("removed a keeper after a scale-down", "id", m.ID)
	}
	return nil
}

func removeKeeper(ctx context.Context, keepers *keeperapi.Client, id string) error {
	err := keepers.RemoveMember(ctx, id)
	if refusal, ok := errors.AsType[*keeperapi.Error](err); err == nil || ok && refusal.Code == keeperapi.CodeNotFound {
		return nil
	}
	return fmt.Errorf("remove keeper %s: %w", id, err)
}

// forgetNodes keeps the nodes that a scale-down took away from being reported as down or stopped.
func (r *reconciler) forgetNodes(ctx context.Context) error {
	var absent []string
	nodes, err := r.keeper.Nodes(ctx, keeperapi.Read{})
	if err != nil {
		return fmt.Errorf("list the nodes: %w", err)
	}
	for _, n := range nodes {
		if n.Dead { // a node that has only lost its session may still serve clients
			absent = append(absent, n.ID)
		}
	}
	stopped, err := r.keeper.Stopped(ctx, keeperapi.Read{})
	if err != nil {
		return fmt.Errorf("list the stopped nodes: %w", err)
	}
	for _, n := range stopped {
		absent = append(absent, n.ID)
	}
	if len(absent) == 0 {
		return nil
	}
	set, err := r.cluster.scale(ctx, r.nodes)
	if err != nil {
		return err
	}
	for _, id := range absent {
		isGateway := r.gateways != "" && strings.HasPrefix(id, r.gateways+"-")
		if !isGateway && !set.dropped(id) {
			continue
		}
		if err := r.keeper.ForgetNode(ctx, id); err != nil {
			return fmt.Errorf("forget node %s: %w", id, err)
		}
		r.log.Info("forgot a node after a scale-down", "id", id)
	}
	return nil
}
